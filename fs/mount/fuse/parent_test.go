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
	now                        time.Time
	changes                    int // so far
	lastAnswered               int // the last change that the kernel has the reply to
	locked                     bool
	version                    int // like fuse_inode.attr_version
	modeCached, timesCached    bool
	cachedChanges              int // the number of changes that the cached times reflect
	skippedNotifies, cacheHits int
	stale                      bool
}

// getattr asks for the attributes. Other threads run at each call of pause.
func (m *parentModel) getattr(thread uint32, pause func()) {
	version := m.version
	pause()
	stamp := requestStamp{thread, m.now}
	pause()
	changes := m.changes
	pause()
	valid := m.noteReply(stamp, m.now)
	pause()
	if m.version == version {
		m.version++
		m.modeCached = valid
		m.timesCached = valid
		m.cachedChanges = changes
	}
}

// runSyscall simulates a stat or a change of a name.
func (m *parentModel) runSyscall(thread uint32, changesName bool, pause func()) {
	if !changesName {
		if !m.timesCached {
			m.getattr(thread, pause)
			return
		}
		m.cacheHits++
		if m.cachedChanges < m.lastAnswered {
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
	m.changes++
	pause()
	if m.noteChange(thread, m.now) {
		pause()
		m.version++
		m.modeCached = false
		m.timesCached = false
	} else {
		m.skippedNotifies++
	}

	pause()
	m.timesCached = false
	m.lastAnswered = m.changes
	m.locked = false
}

// runThreads runs the threads in a random order.
func (m *parentModel) runThreads(seed uint64, threads int) {
	rng := rand.New(rand.NewPCG(seed, 0))
	var runnable []func() (struct{}, bool)
	for i := range threads {
		resume, stop := iter.Pull(func(yield func(struct{}) bool) {
			for range 30 {
				m.runSyscall(uint32(i+1), rng.IntN(2) == 0, func() { yield(struct{}{}) })
				yield(struct{}{})
			}
		})
		defer stop()
		runnable = append(runnable, resume)
	}

	for len(runnable) > 0 {
		i := rng.IntN(len(runnable))
		for range 1 + rng.IntN(8) {
			m.now = m.now.Add(time.Microsecond)
			if _, more := runnable[i](); !more {
				runnable = slices.Delete(runnable, i, i+1)
				break
			}
		}
	}
}

func TestSkippedParentNotifyLeavesNoStaleTimes(t *testing.T) {
	for threads := 1; threads <= 4; threads++ {
		skippedNotifies := 0
		cacheHits := 0
		for seed := range testenv.Seeds(t, 200) {
			var m parentModel
			m.runThreads(seed, threads)
			if m.stale {
				t.Fatalf("%d threads, seed %d: stat shows the times from before a change", threads, seed)
			}
			if threads == 1 && m.skippedNotifies != m.changes {
				t.Fatalf("seed %d: a single thread needed %d notifies", seed, m.changes-m.skippedNotifies)
			}
			skippedNotifies += m.skippedNotifies
			cacheHits += m.cacheHits
		}
		if skippedNotifies == 0 || cacheHits == 0 {
			t.Errorf("%d threads: %d changes without a notify, %d answers from the cache",
				threads, skippedNotifies, cacheHits)
		}
	}
}
