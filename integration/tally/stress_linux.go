package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"

	"dfs/net/clock"
	"dfs/net/procstat"
)

// The longest times of a stress. Each actual time is drawn at random.
const (
	spellMax   = 4 * time.Second // of load on one processor, and of the rest after it
	pauseMax   = time.Second     // longer than a lease
	betweenMax = 20 * time.Second
)

// stress imitates a crowded host until ctx ends: it loads the processors in spells, and sometimes pauses all tests and
// their daemons.
func stress(ctx context.Context) error {
	var load sync.WaitGroup
	defer load.Wait()
	for range runtime.NumCPU() {
		load.Go(func() {
			for clock.Sleep(ctx, rand.N(spellMax)) {
				for end := time.Now().Add(rand.N(spellMax)); time.Now().Before(end) && ctx.Err() == nil; {
				}
			}
		})
	}
	for clock.Sleep(ctx, rand.N(betweenMax)) {
		resume := pauseDescendants(os.Getpid())
		clock.Sleep(ctx, rand.N(pauseMax))
		resume()
	}
	return nil
}

// pauseDescendants stops the descendants of a process. Those that a test has stopped must stay so. Therefore parents
// stop first and continue last, and cannot signal their children in between.
func pauseDescendants(root int) (resume func()) {
	children := childrenByParent()
	var paused []int
	for queue := children[root]; len(queue) > 0; queue = append(queue[1:], children[queue[0]]...) {
		pid := queue[0]
		if p := readProcess(pid); p.stopped || p.stopping || p.traced || inFreezer(pid) ||
			syscall.Kill(pid, syscall.SIGSTOP) != nil {
			continue
		}
		paused = append(paused, pid)
		// The wait is limited, because a process cannot stop while it waits for a paused mount.
		for tries := 20; tries > 0 && len(children[pid]) > 0 && !readProcess(pid).stopped; tries-- {
			time.Sleep(time.Millisecond)
		}
	}
	return func() {
		for i := len(paused) - 1; i >= 0; i-- {
			_ = syscall.Kill(paused[i], syscall.SIGCONT) // it may have been killed
		}
	}
}

// inFreezer reports whether a process is frozen by its control group. A signal would make it use processor time.
func inFreezer(pid int) bool {
	waitsIn, _ := os.ReadFile(fmt.Sprintf("/proc/%d/wchan", pid))
	return string(waitsIn) == "do_freezer_trap"
}

func childrenByParent() map[int][]int {
	children := map[int][]int{}
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			parent := readProcess(pid).parent
			children[parent] = append(children[parent], pid)
		}
	}
	return children
}

// processStatus has facts from proc_pid_status(5). It is zero for a process that has ended.
type processStatus struct {
	parent                    int
	stopped, stopping, traced bool
}

func readProcess(pid int) processStatus {
	status := procstat.ReadStatus(pid)
	return processStatus{
		parent:   int(status.ID("PPid")),
		stopped:  status.HasState(procstat.Stopped),
		stopping: status.IsPending(syscall.SIGSTOP),
		traced:   status.ID("TracerPid") != 0,
	}
}
