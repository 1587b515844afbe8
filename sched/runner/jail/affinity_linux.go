package jail

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// Programs size their pools of threads by their affinity, so a sandbox with Spec.CPUs gets one. It is no limit: the
// program may widen it.

// cpuUses counts the running sandboxes of this process that have each CPU in their affinity. Safe for concurrent use.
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

// takeIfUnused is like take for exactly these CPUs. It takes none if one of them is in use.
func (u *cpuUses) takeIfUnused(cpus []int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if slices.ContainsFunc(cpus, func(cpu int) bool { return u.byCPU[cpu] > 0 }) {
		return false
	}

	for _, cpu := range cpus {
		u.byCPU[cpu]++
	}
	return true
}

func (u *cpuUses) release(cpus []int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, cpu := range cpus {
		u.byCPU[cpu]--
	}
}

// cpuAffinity is the share of one sandbox in pinnedCPUs. A frozen sandbox has none, because tasks that take turns meet
// other neighbours in each turn. Safe for concurrent use.
type cpuAffinity struct {
	mu      sync.Mutex
	cpus    []int
	isTaken bool
}

// choose takes count CPUs, and returns them.
func (a *cpuAffinity) choose(count int) []int {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cpus = pinnedCPUs.take(count, allowedProcessors())
	a.isTaken = true
	return a.cpus
}

// release gives the CPUs back until resume.
func (a *cpuAffinity) release() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.releaseLocked()
}

func (a *cpuAffinity) releaseLocked() {
	if a.isTaken {
		pinnedCPUs.release(a.cpus)
	}
	a.isTaken = false
}

// resume takes CPUs again, the former ones if they are unused. It returns the former and the present ones.
func (a *cpuAffinity) resume() (from, to []int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	from = a.cpus
	if !a.isTaken && !pinnedCPUs.takeIfUnused(from) {
		a.cpus = pinnedCPUs.take(len(from), allowedProcessors())
	}
	a.isTaken = true
	return from, a.cpus
}

// close gives the CPUs back for good.
func (a *cpuAffinity) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.releaseLocked()
	a.cpus = nil
}

// moveThreads moves the threads of frozen processes from some CPUs to others. A thread that is bound to a part of the
// former gets the same part of the latter. A thread that has widened its affinity stays.
func moveThreads(pids, from, to []int) {
	for _, pid := range pids {
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // the process may have ended
		for _, thread := range threads {
			var present, moved unix.CPUSet
			tid, err := strconv.Atoi(thread.Name())
			if err != nil || unix.SchedGetaffinity(tid, &present) != nil || present.Count() > len(from) {
				continue
			}

			isPart := present.Count() < len(from)
			for i, cpu := range to {
				if !isPart || present.IsSet(from[i]) {
					moved.Set(cpu)
				}
			}
			_ = unix.SchedSetaffinity(tid, &moved) // after an error, it keeps its CPUs
		}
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
