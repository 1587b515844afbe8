package locking

import (
	"cmp"
	"time"

	"dfs/fs/meta"
	"dfs/net/procstat"
)

// ProcessInspector answers questions about the processes of this machine. procstat.Inspector describes the methods.
type ProcessInspector interface {
	HasOpen(thread uint32, ino uint64) (open, known bool)
	HasFlock(process uint32, ino uint64) bool
	ProvesUnlocked(ino uint64, openCount func() int) bool
	StartTime(process uint32) time.Duration
}

// coverCacheTTL is the time for which a fence remembers which threads it covers.
const coverCacheTTL = time.Second

// covers reports whether f applies to the changes of a thread. It uses a cache, so its answer is good enough to permit
// a change, but not to refuse one.
func (set *fenceSet) covers(f *lostLockFence, thread uint32) bool {
	return set.coveringProcess(f, thread, true) != 0
}

// coveringProcess returns the process because of which f covers a thread, or 0. That is the nearest among the thread's
// process and its ancestors that keeps the handle of f open, unless a nearer one has taken the lock anew.
func (set *fenceSet) coveringProcess(f *lostLockFence, thread uint32, useCache bool) (coveringPID uint32) {
	if known, found := set.cachedCover(f, thread); found && useCache {
		return known
	}

	var visited []uint32
	for thread, p := range procstat.Ancestry(thread, procstat.Describe) {
		visited = append(visited, thread)
		process := cmp.Or(p.ID, thread)
		if relockedAt, found := set.lookupFact(f, factRelocked, uint64(process)); found &&
			set.wasRunningAt(process, time.Duration(relockedAt)) {
			break
		}

		if set.keepsOpen(f, thread, process) {
			coveringPID = process
			break
		}
		if known, found := set.cachedCover(f, p.Parent); found && useCache {
			coveringPID = known
			break
		}
	}

	// All threads on the way up have the same answer.
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, thread := range visited {
		f.coverCache[thread] = coveringPID
	}
	return coveringPID
}

// cachedCover returns a result of coveringProcess that is at most coverCacheTTL old.
func (set *fenceSet) cachedCover(f *lostLockFence, thread uint32) (covering uint32, found bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if time.Since(f.cacheClearedAt) > coverCacheTTL {
		f.coverCache = map[uint32]uint32{}
		f.cacheClearedAt = time.Now()
	}
	covering, found = f.coverCache[thread]
	return covering, found
}

// noteRelock records that the process locker has got an exclusive lock on ino through the handle id. That frees it and
// the handle's opener from the fences of their ancestors on this file, because they no longer count on the lost lock. A
// process that has lost the lock itself stays fenced.
func (set *fenceSet) noteRelock(ino meta.Ino, id Handle, locker uint32) {
	for _, f := range set.list() {
		if f.ino != ino || f.handle == id {
			continue
		}
		for _, process := range []uint32{locker, set.candidateOf(id).openerPID} {
			if !set.openedOrLocked(f, process) && set.coveringProcess(f, process, false) != 0 {
				set.setFact(f, factRelocked, uint64(process), uint64(set.mount.Boot()))
				set.mu.Lock()
				clear(f.coverCache)
				set.mu.Unlock()
			}
		}
	}
}

// wasRunningAt reports whether a process had started by the time at, on the clock MountDependencies.Boot. That tells it
// from a later process with the same number.
func (set *fenceSet) wasRunningAt(process uint32, at time.Duration) bool {
	return set.manager.opts.Processes == nil || set.manager.opts.Processes.StartTime(process) <= at
}

// openedOrLocked reports whether a process has opened or locked the handle of f.
func (set *fenceSet) openedOrLocked(f *lostLockFence, process uint32) bool {
	return (process == f.lockerPID || process == f.openerPID) && set.wasRunningAt(process, f.requestedAt)
}

// keepsOpen reports whether a thread of a process has a descriptor of the handle of f. If its descriptors cannot be
// seen, only the processes that have opened or locked the handle count.
func (set *fenceSet) keepsOpen(f *lostLockFence, thread, process uint32) bool {
	if _, err := set.mount.OpenFile(f.handle); err != nil {
		return false
	}
	isHolder := set.openedOrLocked(f, process)
	inspector := set.manager.opts.Processes
	if inspector == nil {
		return isHolder
	}

	open, known := inspector.HasOpen(thread, uint64(f.ino))
	switch {
	case !known:
		return isHolder
	case !open || f.handle >= firstOrphanHandle: // the descriptor of an orphan belongs to another mount
		return false
	}
	return isHolder || set.isHeir(f, process)
}

// isHeir reports whether a process that has the file of f open has inherited it from the holder of the lock,
// like the command of flock(1). The kernel does not tell the handle of a descriptor. So if the file has several
// handles, the nearest ancestor that has opened one of them decides.
func (set *fenceSet) isHeir(f *lostLockFence, process uint32) bool {
	otherOpeners := map[uint32]bool{}
	for id, h := range set.mount.OpenFilesOf(f.ino) {
		if id != f.handle {
			otherOpeners[cmp.Or(set.candidateOf(id).openerPID, procstat.ProcessOf(h.Opener))] = true
		}
	}

	if len(otherOpeners) == 0 {
		return true
	}

	for id, p := range procstat.Ancestry(process, procstat.Describe) {
		if otherOpeners[id] {
			return false
		}
		if p.Parent != 0 && p.Parent == f.openerPID {
			return true
		}
	}
	// No such ancestor was found, as for a process that has detached itself. It counts as an heir unless another
	// opener is unknown or the file is locked again, because it may then be the next holder.
	return !otherOpeners[0] && !set.manager.hasLocks(f.ino)
}
