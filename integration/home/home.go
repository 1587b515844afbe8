//go:build linux

// Package home runs the machines of a home in one process, on the fake clock of testing/synctest. Each machine runs the
// real daemon (cmd/dfsd/node) with the shipped defaults, on real files. Only its network (net/memnet), its clock, its
// kernel and the behaviour of its disks (disktest.Driver) are imitated.
//
//	Home     the machines, their network, and the history that a failure prints
//	Machine  starts, stops, crashes, sleeps and loses power; its disks vanish and rot
//	Mount    the system calls of programs, through a kernel that caches names and attributes
//
// TestRandomHomesKeepInvariants plays random days in random homes. DESIGN.md says how to extend it, and what it cannot
// show.
package home

import (
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfsd/node"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
	"dfs/net/memnet"
)

// Home is a set of machines with one drive. One goroutine directs the machines; any number may use their mounts.
type Home struct {
	Configure func(*node.Config) // becomes that of each new Machine

	history
	t        *testing.T
	dir      string
	network  memnet.Network
	machines []*Machine
	daemons  sync.Map // the last *daemon that has mounted the drive, by cluster.PeerID
}

// Run calls test with an empty home, on a fake clock. If the test fails, it prints the history.
func Run(t *testing.T, test func(*Home)) {
	h := &Home{dir: scratchDir(t)}
	defer h.watchClock(t.Name())()
	clocktest.RunFor(t, 2*365*clock.Day, func(t *testing.T) {
		h.t = t
		defer h.shutDown()
		var director sync.WaitGroup // a goroutine of its own, which Failf can end
		director.Go(func() { test(h) })
		director.Wait()
	})
}

func (h *Home) shutDown() {
	h.Logf("the end")
	var halting sync.WaitGroup
	for _, m := range h.machines {
		halting.Go(func() { m.halt(); m.disks.MakeDurable() })
	}
	halting.Wait()

	if h.t.Failed() || *printHistory {
		h.print(h.t.Output())
	}
	time.Sleep(10 * time.Minute) // the last goroutines of gossip end by timers
}

// Failf fails the test, and ends the calling goroutine.
func (h *Home) Failf(format string, args ...any) {
	h.t.Helper()
	h.Logf("FAILURE: "+format, args...)
	h.t.Errorf(format, args...)
	runtime.Goexit()
}

// Failed reports whether any goroutine has failed the test.
func (h *Home) Failed() bool { return h.t.Failed() }

// Must fails the test if there is an error.
func (h *Home) Must(err error) {
	h.t.Helper()
	if err != nil {
		h.Failf("%v", err)
	}
}

// AwaitTimeout is the time limit of everything that must happen. It is longer than the grace time of a vanished peer.
const AwaitTimeout = 15 * time.Minute

// Await repeats try until it succeeds.
func (h *Home) Await(what string, try func() error) {
	h.t.Helper()
	for start := time.Now(); ; time.Sleep(100*time.Millisecond + time.Since(start)/8) {
		switch err := try(); {
		case err == nil:
			return
		case h.Failed():
			runtime.Goexit()
		case time.Since(start) > AwaitTimeout:
			h.Failf("waited in vain until %s: %v", what, err)
		}
	}
}

// scratchDir returns a directory for the disks. It prefers memory, where a sync takes no real time.
func scratchDir(t *testing.T) string {
	const memoryDir, neededBytes = "/dev/shm", 4 << 30
	var stat unix.Statfs_t
	if unix.Statfs(memoryDir, &stat) == nil && stat.Bavail*uint64(stat.Bsize) >= neededBytes {
		if dir, err := os.MkdirTemp(memoryDir, "dfs-home-"); err == nil {
			t.Cleanup(func() { os.RemoveAll(dir) })
			return dir
		}
	}
	return t.TempDir()
}
