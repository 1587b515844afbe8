package vfs

import (
	"cmp"
	"time"

	"dfs/fs/trash/origin"
)

// Processes answers questions about the processes of this machine. mount.Processes describes the methods.
type Processes interface {
	HasOpen(thread uint32, ino uint64) (open, known bool)
	Started(process uint32) time.Duration
}

const (
	verdictsFor  = time.Second // a fence remembers for so long which threads it covers
	ancestorsMax = 32
)

// processOf returns the process of a thread. A thread that cannot be seen counts as a process.
func processOf(thread uint32) uint32 {
	if thread == 0 {
		return 0
	}
	return cmp.Or(origin.Describe(thread).ID, thread)
}

// covers is keepsOpen with a cache. Its answer is good enough to permit a change, but not to refuse one.
func (fc *fences) covers(x *fence, thread uint32, calling bool) bool {
	fc.mu.Lock()
	if time.Since(x.judged) > verdictsFor {
		x.verdicts, x.judged = map[uint32]bool{}, time.Now()
	}
	covered, cached := x.verdicts[thread]
	fc.mu.Unlock()
	if !cached {
		covered = fc.keepsOpen(x, thread, calling)
		fc.mu.Lock()
		defer fc.mu.Unlock()
		x.verdicts[thread] = covered
	}
	return covered
}

// keepsOpen reports whether the process of a thread has a descriptor of the handle of x. calling says that the thread
// waits for a change, and so is not in execve.
func (fc *fences) keepsOpen(x *fence, thread uint32, calling bool) bool {
	if _, err := fc.fs.files.handle(x.handle); err != nil || thread == 0 {
		return false
	}
	process, system := processOf(thread), fc.fs.o.Processes
	holder := process == x.locker || process == x.opener
	if system == nil {
		return holder
	}
	holder = holder && !(calling && system.Started(process) > x.asked) // or the number was reused
	open, known := system.HasOpen(thread, uint64(x.ino))
	switch {
	case !known:
		return holder
	case !open || x.handle >= firstOrphan: // the descriptor of an orphan belongs to another mount
		return false
	}
	return holder || fc.inherits(x, process)
}

// inherits reports whether a process that has the file of x open has got it from the holder of the lock, like the
// command of flock(1). The kernel does not tell the handle of a descriptor, so the nearest ancestor decides that has
// opened the file.
func (fc *fences) inherits(x *fence, process uint32) bool {
	others, alone := map[uint32]bool{}, true
	for id, h := range fc.fs.files.handlesOf(x.ino) {
		if id != x.handle {
			fc.mu.Lock()
			opener := fc.stakes[id].opener
			fc.mu.Unlock()
			others[cmp.Or(opener, processOf(h.mode.PID))], alone = true, false
		}
	}
	for i := 0; !alone && i < ancestorsMax && process != 0 && !others[process]; i++ {
		if process = origin.Describe(process).Parent; process != 0 && process == x.opener {
			return true
		}
	}
	return alone || !others[process] && !fc.fs.locks.any(x.ino) // a daemon has no ancestors, but may be the next holder
}
