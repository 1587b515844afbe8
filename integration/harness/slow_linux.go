package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	cpuGroups = "/sys/fs/cgroup/cpu" // the processor controller of cgroup v1
	cpuPeriod = 100 * time.Millisecond
)

// Throttle gives the peer's processes 1/parts of a core, until the returned function is called or the test
// ends. Without the controller of cgroup v1 it stops them for the rest of the time, see Stutter.
func (p *Peer) Throttle(parts int) (stop func()) {
	t := p.cluster.t
	t.Helper()
	group := filepath.Join(cpuGroups, fmt.Sprintf("dfs-test-%d-%d", os.Getpid(), p.Daemon()))
	if _, err := os.Stat(filepath.Join(cpuGroups, "cpu.cfs_quota_us")); err != nil || os.Mkdir(group, 0o755) != nil {
		return p.Stutter(parts, cpuPeriod)
	}

	writeValue := func(group, file string, n int64) error {
		return os.WriteFile(filepath.Join(group, file), []byte(strconv.FormatInt(n, 10)), 0)
	}
	stop = sync.OnceFunc(func() {
		pids, _ := os.ReadFile(filepath.Join(group, "cgroup.procs"))
		for pid := range strings.FieldsSeq(string(pids)) {
			_ = os.WriteFile(filepath.Join(cpuGroups, "cgroup.procs"), []byte(pid), 0) // it may have ended
		}
		if err := os.Remove(group); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)

	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	check(writeValue(group, "cpu.cfs_period_us", cpuPeriod.Microseconds()))
	check(writeValue(group, "cpu.cfs_quota_us", cpuPeriod.Microseconds()/int64(parts)))
	for _, pid := range p.processes() {
		if pid != 0 {
			check(writeValue(group, "cgroup.procs", int64(pid)))
		}
	}
	return stop
}

// Stutter lets the peer's processes run for 1/parts of each period, and stops them for the rest. It ends
// when the returned function is called or the test ends. Peers run at different moments of the period. The first
// pause has begun when Stutter returns.
func (p *Peer) Stutter(parts int, period time.Duration) (stop func()) {
	pids := p.processes()
	signalAll := func(s syscall.Signal) {
		for _, pid := range pids {
			if pid != 0 {
				_ = syscall.Kill(pid, s) // the test notices a process that has ended
			}
		}
	}

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	signalAll(syscall.SIGSTOP)
	wg.Go(func() {
		runTime := period / time.Duration(parts)
		<-time.After(period * time.Duration(p.number) / time.Duration(len(p.cluster.peers)))
		for signalAll(syscall.SIGCONT); ctx.Err() == nil; signalAll(syscall.SIGCONT) {
			<-time.After(runTime)
			signalAll(syscall.SIGSTOP)
			<-time.After(period - runTime)
		}
	})

	stop = func() {
		cancel()
		wg.Wait()
	}
	p.cluster.t.Cleanup(stop)
	return stop
}
