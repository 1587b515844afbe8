package locking

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/ledger"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/procstat"
)

// A program may lock one file to protect a whole directory, and never use that descriptor again. It would not notice
// the loss of that lock. So a handle that loses an exclusive lock gets a fence, which refuses the program's changes
// around the file until the handle ends. fence_process.go says which processes a fence covers, and fence_rule.go which
// of their changes it refuses.

// fenceSet has the fences of a mount.
type fenceSet struct {
	manager *Manager
	mount   *MountDependencies
	inUse   atomic.Bool // there are candidates or fences

	mu            sync.Mutex // no other mutex is taken under it; it also guards the maps of each fence
	candidates    map[Handle]fenceCandidate
	activeFences  []*lostLockFence // replaced for each change, so that readers need no copy
	lastConfirmed timedLogIndex    // the last moment at which the log certainly had the locks
}

// fenceCandidate has what a fence will need if a handle loses its exclusive lock. It is recorded at the first request
// for such a lock, because by the time of the loss another machine may have removed the file, and the opening thread
// may have ended.
type fenceCandidate struct {
	lockedDir   meta.Ino      // directory of the locked file; 0: the file had no name
	openerPID   uint32        // the process that has opened the handle
	requestedAt time.Duration // the last request, on the clock MountDependencies.Boot
}

// timedLogIndex is one moment, as a log index and as a time of this machine.
type timedLogIndex struct {
	index uint64
	time  meta.Time
}

// lostLockFence is the fence of one handle that has lost an exclusive lock on the file ino.
type lostLockFence struct {
	fenceCandidate
	handle        Handle
	ino           meta.Ino
	lockerPID     uint32        // the process that has taken the lock
	lockHeldUntil timedLogIndex // later changes may be those of the lock's next holder

	reportOnce     sync.Once   // reports the first refusal
	reported       atomic.Bool // ReportFenced has listed its processes
	record         *ledger.Record
	facts          map[factKey]fenceFact // nil when the fence has ended
	coverCache     map[uint32]uint32     // see fenceSet.coveringProcess
	cacheClearedAt time.Time             // when coverCache was last emptied
}

// A fact is something that a fence has learned since the loss. Facts are also in the ledger, as ledger.FenceNote
// records whose flags are one of these kinds.
const (
	factCandidate ledger.RecordFlags = iota + 1 // has the fenceCandidate; only in the ledger
	factSession                                 // a session of this mount
	factCreated                                 // a file that a covered process has created exclusively
	factChanged                                 // an inode that it has changed last; the value is its ctime afterwards
	factRelocked                                // a descendant that has taken the lock anew; the value is that time
)

// factKey identifies a fact by its kind, and by the inode, session or process that it is about.
type factKey struct {
	kind ledger.RecordFlags
	id   uint64
}

// fenceFact is the value of a fact, and its record in the ledger.
type fenceFact struct {
	value  uint64
	record *ledger.Record
}

// factsMax limits the facts of a fence. Beyond it, the changes of its processes count as those of others.
const factsMax = 1 << 17

// list returns the fences. The caller must not change the slice.
func (set *fenceSet) list() []*lostLockFence {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.activeFences
}

// now returns the present moment.
func (set *fenceSet) now() timedLogIndex {
	return timedLogIndex{time: meta.Time(set.mount.Now().UnixNano()), index: set.mount.AppliedIndex()}
}

// confirm records that the session of the locks has lasted at least until the moment m.
func (set *fenceSet) confirm(m timedLogIndex) {
	set.mu.Lock()
	defer set.mu.Unlock()
	set.lastConfirmed = timedLogIndex{max(set.lastConfirmed.index, m.index), max(set.lastConfirmed.time, m.time)}
}

// addCandidate records the fenceCandidate of a handle, or renews its time. Call it before each request for an exclusive
// lock.
func (set *fenceSet) addCandidate(id Handle, h *OpenFile) {
	set.mu.Lock()
	candidate, known := set.candidates[id]
	set.mu.Unlock()
	if !known {
		candidate.lockedDir = set.manager.firstDirOf(h.Ino)
		candidate.openerPID = procstat.ProcessOf(h.Opener)
	}

	candidate.requestedAt = set.mount.Boot()
	set.mu.Lock()
	defer set.mu.Unlock()
	set.candidates[id] = candidate
	set.inUse.Store(true)
}

// candidateOf returns the candidate of a handle, which is zero if it has never asked for an exclusive lock.
func (set *fenceSet) candidateOf(id Handle) fenceCandidate {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.candidates[id]
}

// addFences raises fences for the handles of an owner that has an exclusive lock on ino, and returns the new ones. The
// lock has lasted at least until the given index. The caller holds lockRegistry.mu, unless lockRegistry.ownersByFile
// lacks the owner.
func (set *fenceSet) addFences(ino meta.Ino, owner *ownerState, index uint64) (newFences []*lostLockFence) {
	i := slices.IndexFunc(owner.table.Held, func(l lock.Lock) bool { return l.Write && l.PID != 0 })
	if i < 0 {
		return nil
	}

	set.mu.Lock()
	defer set.mu.Unlock()
	for id := range owner.handles {
		candidate, found := set.candidates[id]
		if !found || slices.ContainsFunc(set.activeFences, func(f *lostLockFence) bool { return f.handle == id }) {
			continue
		}

		fence := &lostLockFence{
			fenceCandidate: candidate,
			handle:         id,
			ino:            ino,
			lockerPID:      owner.table.Held[i].PID,
			lockHeldUntil:  timedLogIndex{max(index, set.lastConfirmed.index), set.lastConfirmed.time},
		}
		fence.writeToLedger(set.mount.Ledger)
		set.activeFences = append(slices.Clone(set.activeFences), fence)
		newFences = append(newFences, fence)
	}
	return newFences
}

// fenceHolders raises fences for all exclusive locks on ino. Call it when the file's handles are about to fail.
func (m *Manager) fenceHolders(ino meta.Ino) {
	index := m.fences.now().index
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, owner := range m.ownersByFile[ino] {
		m.fences.addFences(ino, owner, index)
	}
}

// failOwner fences an owner and makes its handles fail. It is for an owner that has lost a lock although the session
// lives.
func (m *Manager) failOwner(h holderKey) {
	m.mu.Lock()
	if owner := m.ownersByFile[h.ino][h.ownerKey]; owner != nil {
		m.fences.addFences(h.ino, owner, 0)
	}
	m.mu.Unlock()
	m.buffers.FailHandles(m.handlesOf(h.ino, h.ownerKey))
}

// stopWriters applies new fences to the bytes that their processes have written before the loss was known. Unclosed
// bytes of a protected file go into a conflict copy, and the handles of a removed file fail.
func (set *fenceSet) stopWriters(newFences []*lostLockFence) {
	m := set.manager
	for _, h := range m.mount.Writers() {
		for _, f := range newFences {
			if !set.covers(f, cmp.Or(h.writerPID.Load(), h.Opener)) {
				continue
			}

			removed := m.mount.NamelessInLog(h.Ino) || m.firstDirOf(h.Ino) == 0
			if removed && m.mount.Status(h.Ino).HadName { // nobody would read the bytes
				m.buffers.FailFile(h.Ino)
			} else if verdict, err := set.evaluate(f, fencedChange{ino: h.Ino}); err != nil || verdict.refused {
				m.buffers.DivertUnclosed(h.Ino) // the file may be a document that only lies beside the locked one
			} else {
				set.noteChanged(f, verdict.unprotectedInos)
			}
		}
	}
}

// Unfence forgets the candidate and the fence of a handle that has ended.
func (m *Manager) Unfence(id Handle) {
	set := &m.fences
	if !set.inUse.Load() {
		return
	}

	set.mu.Lock()
	defer set.mu.Unlock()
	delete(set.candidates, id)
	if i := slices.IndexFunc(set.activeFences, func(f *lostLockFence) bool { return f.handle == id }); i >= 0 {
		fence := set.activeFences[i]
		set.mount.Ledger.Remove(fence.record)
		for _, fact := range fence.facts {
			set.mount.Ledger.Remove(fact.record)
		}
		fence.facts = nil
		set.activeFences = slices.Delete(slices.Clone(set.activeFences), i, i+1)
	}

	set.inUse.Store(len(set.candidates)+len(set.activeFences) > 0)
}

// ReportFenced returns the running processes that have lost an exclusive lock through a handle that is still open.
// The caller must name them in an event.
func (m *Manager) ReportFenced() (processes []procstat.Process) {
	for _, f := range m.fences.list() {
		f.reported.Store(true)
		for _, id := range []uint32{f.lockerPID, f.openerPID} {
			if id != 0 && !procstat.HasEnded(id) {
				if p := (procstat.Process{ID: id, Name: procstat.Describe(id).Name}); !slices.Contains(processes, p) {
					processes = append(processes, p)
				}
			}
		}
	}
	return processes
}

// reportRefusal logs why a process and its descendants get errors. It also calls Options.FenceRefused, unless
// ReportFenced has named the process already. That has not happened if a failed flush has raised the fence.
func (set *fenceSet) reportRefusal(f *lostLockFence, process uint32) {
	opts := &set.manager.opts
	set.mount.Log.Warn("changes refused: a process has lost its lock, and must close that file", "process", process,
		"ino", f.ino)
	if named := f.reported.Load() && (process == f.lockerPID || process == f.openerPID); !named &&
		opts.FenceRefused != nil {
		opts.FenceRefused(procstat.Process{ID: process, Name: procstat.Describe(process).Name}, f.ino)
	}
}
