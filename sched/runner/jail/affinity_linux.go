package jail

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Programs size their pools of threads by their affinity, so a sandbox with Spec.CPUs gets one. It is no limit: the
// program may widen it.

// cpuUses counts the sandboxes of this process that have each CPU in their affinity. Safe for concurrent use.
type cpuUses struct {
	mu    sync.Mutex
	byCPU map[int]int
}

var pinnedCPUs = cpuUses{byCPU: map[int]int{}}

// processor is a CPU, and the core that it may share with others.
type processor struct{ cpu, core int }

// allowedProcessors returns the CPUs that this process may use, or none if they are unknown.
func allowedProcessors() (allowed []processor) {
	var set unix.CPUSet
	if unix.SchedGetaffinity(os.Getpid(), &set) != nil {
		return nil
	}
	for cpu := 0; len(allowed) < set.Count(); cpu++ {
		if set.IsSet(cpu) {
			allowed = append(allowed, processor{cpu, coreOf(cpu)})
		}
	}
	return allowed
}

// coreOf names a core by its first CPU. Without a topology, each CPU is a core.
func coreOf(cpu int) int {
	siblings, _ := os.ReadFile(fmt.Sprintf("/sys/devices/system/cpu/cpu%d/topology/thread_siblings_list", cpu))
	core := cpu
	_, _ = fmt.Sscanf(string(siblings), "%d", &core)
	return core
}

// take chooses up to count of the allowed CPUs, until release. Ties go by chance, because several runners may share
// a machine.
func (u *cpuUses) take(count int, allowed []processor) (cpus []int) {
	u.mu.Lock()
	defer u.mu.Unlock()

	free := slices.Clone(allowed)
	rand.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	ownByCore := map[int]int{}
	usesByCore := map[int]int{}
	for _, p := range free {
		usesByCore[p.core] += u.byCPU[p.cpu]
	}
	cost := func(p processor) []int { return []int{u.byCPU[p.cpu], ownByCore[p.core], usesByCore[p.core]} }

	for range min(count, len(free)) {
		best := slices.MinFunc(free, func(a, b processor) int { return slices.Compare(cost(a), cost(b)) })
		free = slices.DeleteFunc(free, func(p processor) bool { return p == best })
		u.byCPU[best.cpu]++
		ownByCore[best.core]++
		cpus = append(cpus, best.cpu)
	}
	return cpus
}

func (u *cpuUses) release(cpus []int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, cpu := range cpus {
		u.byCPU[cpu]--
	}
}

// setAffinity binds the process to the CPUs, if there are any. After an error it keeps those of the runner.
func (s *syscallScript) setAffinity(cpus []int) {
	if len(cpus) == 0 {
		return
	}

	var set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	mask := bytesOf(set)
	s.call(unix.SYS_SCHED_SETAFFINITY, 0, len(mask), s.putBytes(mask)).tolerate()
}
