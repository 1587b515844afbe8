package harness

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// CPUs returns the numbers of the CPUs that this process may use.
func CPUs(t testing.TB) (cpus []int) {
	t.Helper()
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		t.Fatal(err)
	}
	for i := range len(set) * 64 {
		if set.IsSet(i) {
			cpus = append(cpus, i)
		}
	}
	return cpus
}

func singleCPUSet(cpu int) *unix.CPUSet {
	var set unix.CPUSet
	set.Set(cpu)
	return &set
}

// PinToCPU restricts the peer's sidecar, and the tasks that it starts from now on, to one CPU, as if the machine had no
// other.
func (p *Peer) PinToCPU(cpu int) {
	p.cluster.t.Helper()
	pid := p.Sidecar()
	for pinned := 0; ; { // repeat: threads that started meanwhile have the old set
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			p.cluster.t.Fatal(err)
		}
		for _, thread := range threads {
			if tid, err := strconv.Atoi(thread.Name()); err == nil {
				_ = unix.SchedSetaffinity(tid, singleCPUSet(cpu)) // the thread may have ended
			}
		}
		if len(threads) == pinned {
			return
		}
		pinned = len(threads)
	}
}

// HogCPU keeps a CPU busy until the test ends.
func HogCPU(t testing.TB, cpu int) {
	t.Helper()
	cmd := exec.Command("sh", "-c", "while :; do :; done")
	err := onThread(func() error {
		if err := unix.SchedSetaffinity(0, singleCPUSet(cpu)); err != nil {
			return err
		}
		return cmd.Start()
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
}
