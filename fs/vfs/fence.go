package vfs

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/fs/trash/origin"
	"dfs/fs/vfs/loss"
)

// A program may lock one file to protect a whole directory, and never use that descriptor again. So a handle that loses
// an exclusive lock gets a fence, which lasts until the handle ends. fence_process.go says which processes it covers,
// and fence_rule.go which of their changes it refuses.

// fences has the fences of a mount.
type fences struct {
	fs    *FS
	armed atomic.Bool // there are stakes or fences

	mu        sync.Mutex // taken last; it also guards the maps of each fence
	stakes    map[Handle]stake
	all       []*fence // replaced for each change
	confirmed moment   // the log still had the locks then
}

// stake is kept for a handle from its first request for an exclusive lock. By the time that the lock is lost, another
// machine may have removed the file, and the opening thread may have ended.
type stake struct {
	dir    meta.Ino      // 0: the file had no name
	opener uint32        // the process
	asked  time.Duration // the last request, on the clock Options.Boot
}

// moment is a log index, and a time of this machine.
type moment struct {
	index uint64
	time  meta.Time
}

type fence struct {
	stake
	handle Handle
	ino    meta.Ino
	locker uint32 // the process
	since  moment // later changes may be those of the lock's next holder

	logged   sync.Once   // the first refusal
	named    atomic.Bool // by AnnounceFenced
	record   *ledger.Record
	notes    map[noteKey]note  // nil when the fence has ended
	verdicts map[uint32]uint32 // see fences.keeperOf
	judged   time.Time         // when verdicts was last emptied
}

// Kinds of notes, which are the flags of ledger.FenceNote.
const (
	notedStake    ledger.Flags = iota + 1 // has the stake; only in the ledger
	notedSession                          // a session of this mount
	notedCreated                          // a file that a covered process has created exclusively
	notedChanged                          // an inode that it has changed last; the value is its ctime afterwards
	notedRelocked                         // a descendant that has taken the lock anew; the value is that time
)

type noteKey struct {
	kind ledger.Flags
	id   uint64
}

type note struct {
	value  uint64
	record *ledger.Record
}

// notesMax limits the notes of a fence. Beyond it, the changes of its processes count as those of others.
const notesMax = 1 << 17

func (fc *fences) list() []*fence {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	return fc.all
}

func (fc *fences) now() moment {
	return moment{time: fc.fs.now(), index: fc.fs.o.Applied()}
}

// confirm records that the session of the locks has lasted beyond m.
func (fc *fences) confirm(m moment) {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	fc.confirmed = moment{max(fc.confirmed.index, m.index), max(fc.confirmed.time, m.time)}
}

// prepare is called before a handle gets an exclusive lock.
func (fc *fences) prepare(id Handle, h *handle) {
	fc.mu.Lock()
	s, known := fc.stakes[id]
	fc.mu.Unlock()
	if !known {
		s.dir, s.opener = fc.fs.dirOf(h.n.ino), processOf(h.mode.PID)
	}
	s.asked = fc.fs.o.Boot()
	fc.mu.Lock()
	defer fc.mu.Unlock()
	fc.stakes[id] = s
	fc.armed.Store(true)
}

func (fc *fences) stakeOf(id Handle) stake {
	fc.mu.Lock()
	defer fc.mu.Unlock()
	return fc.stakes[id]
}

// raise gives fences to the handles of an owner that has an exclusive lock on ino. The lock has lasted at least until
// the given index. The caller holds locks.mu, unless locks.files lacks the owner.
func (fc *fences) raise(ino meta.Ino, owner *lockOwner, index uint64) (raised []*fence) {
	i := slices.IndexFunc(owner.table.Held, func(l lock.Lock) bool { return l.Write && l.PID != 0 })
	if i < 0 {
		return nil
	}
	fc.mu.Lock()
	defer fc.mu.Unlock()
	for id := range owner.through {
		s, there := fc.stakes[id]
		if !there || slices.ContainsFunc(fc.all, func(x *fence) bool { return x.handle == id }) {
			continue
		}
		x := &fence{stake: s, handle: id, ino: ino, locker: owner.table.Held[i].PID,
			since: moment{max(index, fc.confirmed.index), fc.confirmed.time}}
		x.enter(fc.fs.o.Ledger)
		fc.all, raised = append(slices.Clone(fc.all), x), append(raised, x)
	}
	return raised
}

// fenceHolders raises the fences for the exclusive locks on ino, whose handles fail now.
func (lk *locker) fenceHolders(ino meta.Ino) {
	index := lk.fs.fences.now().index
	lk.mu.Lock()
	defer lk.mu.Unlock()
	for _, x := range lk.files[ino] {
		lk.fs.fences.raise(ino, x, index)
	}
}

// failOwner makes the handles of an owner fail, which has lost a lock although the session lives.
func (lk *locker) failOwner(h holder) {
	lk.mu.Lock()
	if x := lk.files[h.ino][h.ownerOf]; x != nil {
		lk.fs.fences.raise(h.ino, x, 0)
	}
	lk.mu.Unlock()
	lk.fs.files.failHandles(lk.handlesOf(h.ino, h.ownerOf))
}

// stopWriters applies new fences to the bytes that their processes have written before the loss was known.
func (fc *fences) stopWriters(raised []*fence) {
	f := fc.fs
	for _, h := range f.files.writers() {
		for _, x := range raised {
			if !fc.covers(x, cmp.Or(h.writer.Load(), h.mode.PID)) {
				continue
			}
			removed := f.namelessInLog(h.n.ino) || f.dirOf(h.n.ino) == 0
			if removed && h.n.known.Load() != nil { // nobody would read the bytes
				f.losses.Record(h.n.ino, loss.ForGood, nil)
			} else if j, err := fc.judge(x, edit{ino: h.n.ino}); err != nil || j.refused {
				f.files.withNode(h.n.ino, divertUnclosed)
			} else {
				fc.noteChanged(x, j.below)
			}
		}
	}
}

// divertUnclosed sends the changes of n to a conflict copy, unless a close has confirmed them all. The file may be a
// document that only lies beside the locked one. The caller holds n.mu.
func divertUnclosed(n *node) {
	if n.file.AtRisk() {
		n.file.MarkOvertaken()
	}
}

// release forgets a handle that has ended.
func (fc *fences) release(id Handle) {
	if !fc.armed.Load() {
		return
	}
	fc.mu.Lock()
	defer fc.mu.Unlock()
	delete(fc.stakes, id)
	if i := slices.IndexFunc(fc.all, func(x *fence) bool { return x.handle == id }); i >= 0 {
		x := fc.all[i]
		fc.fs.o.Ledger.Remove(x.record)
		for _, n := range x.notes {
			fc.fs.o.Ledger.Remove(n.record)
		}
		x.notes, fc.all = nil, slices.Delete(slices.Clone(fc.all), i, i+1)
	}
	fc.armed.Store(len(fc.stakes)+len(fc.all) > 0)
}

// AnnounceFenced returns the running processes that have lost an exclusive lock through a handle that is still open.
// The caller must name them in an event.
func (f *FS) AnnounceFenced() (all []origin.Process) {
	for _, x := range f.fences.list() {
		x.named.Store(true)
		for _, id := range []uint32{x.locker, x.opener} {
			if id != 0 && !processEnded(int(id)) {
				if p := (origin.Process{ID: id, Name: origin.Describe(id).Name}); !slices.Contains(all, p) {
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// reportRefusal tells people why a process and its descendants get errors. A fence that a failed flush has raised has
// had no event yet.
func (fc *fences) reportRefusal(x *fence, process uint32) {
	o := &fc.fs.o
	o.Log.Warn("changes refused: a process has lost its lock, and must close that file", "process", process,
		"ino", x.ino)
	if named := x.named.Load() && (process == x.locker || process == x.opener); !named && o.FenceRefused != nil {
		o.FenceRefused(origin.Process{ID: process, Name: origin.Describe(process).Name}, x.ino)
	}
}
