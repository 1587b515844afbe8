package locking

import (
	"cmp"
	"iter"
	"time"

	"dfs/fs/meta"
	"dfs/fs/trash/origin"
)

// ProcessInspector answers questions about the processes of this machine. mount.ProcessInspector describes the methods.
type ProcessInspector interface {
	HasOpen(thread uint32, ino uint64) (open, known bool)
	Started(process uint32) time.Duration
}

const (
	verdictsFor  = time.Second // a fence remembers for so long which threads it covers
	ancestorsMax = 256
)

// processOf returns the process of a thread. A thread that cannot be seen counts as a process.
func processOf(thread uint32) uint32 {
	if thread == 0 {
		return 0
	}
	return cmp.Or(origin.Describe(thread).ID, thread)
}

// lineage yields the process of a thread and then its ancestors, as far as they can be seen.
func lineage(thread uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for i, next := 0, thread; i < ancestorsMax && next != 0; i++ {
			p := origin.Describe(next)
			if p.ID == 0 || !yield(p.ID) {
				return
			}
			next = p.Parent
		}
	}
}

// covers reports whether x covers a thread. It uses a cache, so its answer is good enough to permit a change, but not
// to refuse one.
func (set *fenceSet) covers(x *fence, thread uint32) bool {
	return set.coveringProcess(x, thread, true) != 0
}

// coveringProcess returns the process because of which x covers a thread, or 0. That is the nearest among the thread's
// process and its ancestors that keeps the handle of x open, unless a nearer one has taken the lock anew.
func (set *fenceSet) coveringProcess(x *fence, thread uint32, cached bool) (keeper uint32) {
	var asked []uint32
	for thread != 0 && len(asked) < ancestorsMax {
		if known, there := set.cachedCover(x, thread); there && cached {
			keeper = known
			break
		}

		asked = append(asked, thread)
		p := origin.Describe(thread)
		process := cmp.Or(p.ID, thread)
		if at, there := set.lookupNote(x, notedRelocked, uint64(process)); there &&
			set.wasRunningAt(process, time.Duration(at)) {
			break
		}

		if set.keepsOpen(x, thread, process) {
			keeper = process
			break
		}
		thread = p.Parent
	}

	set.mu.Lock()
	defer set.mu.Unlock()
	for _, thread := range asked {
		x.verdicts[thread] = keeper
	}
	return keeper
}

// cachedCover returns a recent result of coveringProcess.
func (set *fenceSet) cachedCover(x *fence, thread uint32) (keeper uint32, there bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if time.Since(x.judged) > verdictsFor {
		x.verdicts = map[uint32]uint32{}
		x.judged = time.Now()
	}
	keeper, there = x.verdicts[thread]
	return keeper, there
}

// noteRelock is called when a process has an exclusive lock on ino through a handle. It and the handle's opener then no
// longer count on the lost lock of an ancestor.
func (set *fenceSet) noteRelock(ino meta.Ino, id Handle, locker uint32) {
	for _, x := range set.list() {
		if x.ino != ino || x.handle == id {
			continue
		}
		for _, process := range []uint32{locker, set.candidateOf(id).opener} {
			if !set.openedOrLocked(x, process) && set.coveringProcess(x, process, false) != 0 {
				set.setNote(x, notedRelocked, uint64(process), uint64(set.mount.Boot()))
				set.mu.Lock()
				clear(x.verdicts)
				set.mu.Unlock()
			}
		}
	}
}

// wasRunningAt reports whether a process had its number already at a time of the clock Mount.Boot.
func (set *fenceSet) wasRunningAt(process uint32, at time.Duration) bool {
	return set.manager.o.Processes == nil || set.manager.o.Processes.Started(process) <= at
}

// openedOrLocked reports whether a process has opened or locked the handle of x.
func (set *fenceSet) openedOrLocked(x *fence, process uint32) bool {
	return (process == x.locker || process == x.opener) && set.wasRunningAt(process, x.asked)
}

// keepsOpen reports whether a thread of a process has a descriptor of the handle of x.
func (set *fenceSet) keepsOpen(x *fence, thread, process uint32) bool {
	if _, err := set.mount.OpenFile(x.handle); err != nil {
		return false
	}
	holder := set.openedOrLocked(x, process)
	system := set.manager.o.Processes
	if system == nil {
		return holder
	}

	open, known := system.HasOpen(thread, uint64(x.ino))
	switch {
	case !known:
		return holder
	case !open || x.handle >= firstOrphan: // the descriptor of an orphan belongs to another mount
		return false
	}
	return holder || set.inheritedFile(x, process)
}

// inheritedFile reports whether a process that has the file of x open has got it from the holder of the lock, like the
// command of flock(1). The kernel does not tell the handle of a descriptor, so the nearest ancestor decides that has
// opened the file.
func (set *fenceSet) inheritedFile(x *fence, process uint32) bool {
	others := map[uint32]bool{}
	alone := true
	for id, h := range set.mount.OpenFilesOf(x.ino) {
		if id != x.handle {
			others[cmp.Or(set.candidateOf(id).opener, processOf(h.Opener))] = true
			alone = false
		}
	}

	for i := 0; !alone && i < ancestorsMax && process != 0 && !others[process]; i++ {
		if process = origin.Describe(process).Parent; process != 0 && process == x.opener {
			return true
		}
	}
	// A daemon has no ancestors, but may be the next holder.
	return alone || (!others[process] && !set.manager.hasLocks(x.ino))
}
