//go:build linux

package fuse

import (
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/net/testenv"
)

// parentModel is a directory with the kernel's cache of its attributes. Threads stat it and change names in it.
type parentModel struct {
	dirReplyTracker
	now                     time.Time
	state                   int // counts the changes
	answered                int // the last change that the kernel has the reply to
	locked                  bool
	version                 int // like fuse_inode.attr_version
	modeCached, timesCached bool
	shown                   int // the state that the cached times show
	skips, checks           int
	stale                   bool
}

// getattr asks for the attributes. Other threads run at each call of pause.
func (m *parentModel) getattr(thread uint32, pause func()) {
	version := m.version
	pause()
	to := requestStamp{thread, m.now}
	pause()
	state := m.state
	pause()
	valid := m.noteReply(to, m.now)
	pause()
	if m.version == version {
		m.version++
		m.modeCached = valid
		m.timesCached = valid
		m.shown = state
	}
}

// runSyscall is one system call.
func (m *parentModel) runSyscall(thread uint32, change bool, pause func()) {
	if !change {
		if !m.timesCached {
			m.getattr(thread, pause)
			return
		}
		m.checks++
		if m.shown < m.answered {
			m.stale = true
		}
		return
	}

	for m.locked {
		pause()
	}
	m.locked = true
	if !m.modeCached {
		m.getattr(thread, pause)
	}

	pause()
	m.state++
	pause()
	if m.noteChange(thread, m.now) {
		pause()
		m.version++
		m.modeCached = false
		m.timesCached = false
	} else {
		m.skips++
	}

	pause()
	m.timesCached = false
	m.answered = m.state
	m.locked = false
}

// runThreads runs the threads in a random order.
func (m *parentModel) runThreads(seed uint64, threads int) {
	rng := rand.New(rand.NewPCG(seed, 0))
	var next []func() (struct{}, bool)
	for i := range threads {
		resume, stop := iter.Pull(func(yield func(struct{}) bool) {
			for range 30 {
				m.runSyscall(uint32(i+1), rng.IntN(2) == 0, func() { yield(struct{}{}) })
				yield(struct{}{})
			}
		})
		defer stop()
		next = append(next, resume)
	}

	for len(next) > 0 {
		i := rng.IntN(len(next))
		for range 1 + rng.IntN(8) {
			m.now = m.now.Add(time.Microsecond)
			if _, more := next[i](); !more {
				next = slices.Delete(next, i, i+1)
				break
			}
		}
	}
}

func TestSkippedParentNotifyLeavesNoStaleTimes(t *testing.T) {
	for threads := 1; threads <= 4; threads++ {
		skips := 0
		checks := 0
		for seed := range testenv.Seeds(t, 200) {
			var m parentModel
			m.runThreads(seed, threads)
			if m.stale {
				t.Fatalf("%d threads, seed %d: stat shows the times from before a change", threads, seed)
			}
			if threads == 1 && m.skips != m.state {
				t.Fatalf("seed %d: a single thread needed %d notifies", seed, m.state-m.skips)
			}
			skips += m.skips
			checks += m.checks
		}
		if skips == 0 || checks == 0 {
			t.Errorf("%d threads: %d changes without a notify, %d answers from the cache", threads, skips, checks)
		}
	}
}
