package vfs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/fs/trash/origin"
	"dfs/net/fault"
)

// The ledger has the locks on which programs count. The op that opens the next daemon's session gives it the locks that
// the log has (state.OpenSession). InheritLocks compares the two. The log may have more, because of calls that the
// crash has ended; these locks are given up. If it has fewer, the mount must end.

// Flags of ledger.Lock and ledger.Locker.
const (
	wholeFile ledger.Flags = 1 << iota
	exclusive
)

// record brings the ledger and k.dirs up to date with the locks of an owner. A crash in between leaves the old and the
// new locks. The caller holds mu.
func (k *locks) record(ino meta.Ino, x *lockOwner) {
	k.dirs.set(ino, k.anyHoldsLocked(ino, isExclusive))
	if k.ledger == nil {
		return
	}
	held, old := x.table.Held, x.records
	if x.converting {
		held = nil
	}
	x.records = make(map[lock.Lock]*ledger.Record, len(held))
	for _, l := range held {
		r, there := old[l]
		if delete(old, l); !there {
			r = k.ledger.Add(ledger.Entry{Kind: ledger.Lock, Flags: wholeFile.If(l.Whole) | exclusive.If(l.Write),
				PID: l.PID, Ino: uint64(ino), ID: l.Owner.ID, Count: l.From, End: l.End})
		}
		x.records[l] = r
	}
	for _, r := range old {
		k.ledger.Remove(r)
	}
}

// unrecord removes an owner from the ledger.
func (k *locks) unrecord(x *lockOwner) {
	for _, r := range x.records {
		k.ledger.Remove(r)
	}
	for _, r := range x.through {
		k.ledger.Remove(r)
	}
}

// UnlockFailed makes a handle fail, because its program got an error for an unlock between two daemons. SQLite ignores
// that error. It would go on with a lock that blocks its checkpoints, or count on one that is gone.
func (f *FS) UnlockFailed(id Handle) { f.files.failHandles([]Handle{id}) }

// holderOf returns the holder in a record of ledger.Lock or ledger.Locker.
func holderOf(e ledger.Entry) holder { return holder{meta.Ino(e.Ino), ownerOf{e.ID, e.Has(wholeFile)}} }

// recorded returns the owners in the ledger that still have an open handle.
func (lk *locker) recorded() map[holder]*lockOwner {
	owners := map[holder]*lockOwner{}
	for r, e := range lk.fs.o.Ledger.All(ledger.Locker) {
		if lk.fs.files.handles[Handle(e.Count)] == nil {
			lk.fs.o.Ledger.Remove(r)
			continue
		}
		if owners[holderOf(e)] == nil {
			owners[holderOf(e)] = &lockOwner{logged: true, writable: e.Count < firstOrphan,
				through: map[Handle]*ledger.Record{}, records: map[lock.Lock]*ledger.Record{}}
		}
		owners[holderOf(e)].through[Handle(e.Count)] = r
	}
	for r, e := range lk.fs.o.Ledger.All(ledger.Lock) {
		l := lock.Lock{Owner: lock.Owner{ID: e.ID}, PID: e.PID, Whole: e.Has(wholeFile), Write: e.Has(exclusive),
			From: e.Count, End: e.End}
		if x := owners[holderOf(e)]; x != nil {
			x.take(l)
			x.records[l] = r
		} else {
			lk.fs.o.Ledger.Remove(r)
		}
	}
	for h, x := range owners {
		if !x.holds {
			lk.unrecord(x)
			delete(owners, h)
		}
	}
	return owners
}

// InheritsLocks reports whether programs count on locks that the last daemon has granted.
func (f *FS) InheritsLocks() bool {
	f.inherited.mu.Lock()
	defer f.inherited.mu.Unlock()
	return len(f.inherited.locks) > 0
}

// LacksLocks reports whether programs on this mount count on locks of the last daemon that are not among logged.
func (f *FS) LacksLocks(logged map[meta.Ino][]lock.Lock) bool {
	f.inherited.mu.Lock()
	defer f.inherited.mu.Unlock()
	for h, x := range f.inherited.locks {
		if !x.orphaned() && !covered(x.table.Held, logged[h.ino], false) {
			return true
		}
	}
	return false
}

// InheritLocks continues the locks of the last daemon, unless LacksLocks. logged has the locks with which this daemon's
// first session has begun. It reports whether locks from an ended mount are lost.
func (f *FS) InheritLocks(logged map[meta.Ino][]lock.Lock) (lost bool) {
	f.inherited.mu.Lock()
	defer f.inherited.mu.Unlock()
	owners := f.inherited.locks
	f.inherited.locks = nil
	for h, x := range owners {
		for id := range x.through {
			if open, err := f.files.handle(id); err == nil && slices.ContainsFunc(x.table.Held, isExclusive) {
				f.fences.prepare(id, open)
			}
		}
		if !covered(x.table.Held, logged[h.ino], true) {
			f.fences.raise(h.ino, x, 0)
		}
		if x.orphaned() && !covered(x.table.Held, logged[h.ino], true) {
			lost = true
			f.locks.unrecord(x)
			delete(owners, h)
			continue
		}
		if !covered(x.table.Held, logged[h.ino], true) { // a call that has failed made a lock shared; see cancel
			f.files.failHandles(slices.Collect(maps.Keys(x.through)))
		}
		if slices.ContainsFunc(x.table.Held, meta.MayBePresence) {
			f.locks.rememberData(h.ino)
		}
		f.locks.adopt(h, x)
		f.inheritRelocks(h.ino, x)
		if f.files.anyBroken(f.locks.handlesOf(h.ino, h.ownerOf)) {
			f.locks.fenceHolders(h.ino)
			if data, err := f.locks.mappedData(h.ino); len(data) > 0 || err != nil {
				f.locks.brokenMaps.Store(h.ino, nil)
			}
		}
	}
	f.fences.confirm(f.fences.now())
	for ino, held := range logged {
		for _, l := range held {
			if l.Owner.ID == lock.Reservation {
				f.reserved.inherit(lockKind{ino, l.Whole}, owners)
				continue
			}
			var wanted []lock.Lock
			if x := owners[holder{ino, ownerOf{l.Owner.ID, l.Whole}}]; x != nil {
				wanted = x.table.Held
			}
			for _, l := range without(l, wanted) {
				f.locks.queueUnlock(meta.Unlock{Ino: ino, Owner: l.Owner.ID, Whole: l.Whole, From: l.From, End: l.End})
			}
		}
	}
	return lost
}

// inheritRelocks calls fences.relocked for the intact exclusive locks of an owner, because 0.6.0 has no such notes.
func (f *FS) inheritRelocks(ino meta.Ino, x *lockOwner) {
	i := slices.IndexFunc(x.table.Held, isExclusive)
	for id := range x.through {
		if h, err := f.files.handle(id); i >= 0 && err == nil && !h.loss.Failed() {
			f.fences.relocked(ino, id, x.table.Held[i].PID)
		}
	}
}

// without returns the parts of l that lie in none of the ranges of others.
func without(l lock.Lock, others []lock.Lock) []lock.Lock {
	t := lock.Table{Held: []lock.Lock{l}}
	for _, o := range others {
		t.Release(l.Owner, l.Whole, o.From, o.End)
	}
	return t.Held
}

// covered reports whether a session's logged locks include the wanted ones. Unless exact is set, a shared lock counts
// for an exclusive one.
func covered(wanted, logged []lock.Lock, exact bool) bool {
	return !slices.ContainsFunc(wanted, func(w lock.Lock) bool {
		return len(without(w, slices.DeleteFunc(slices.Clone(logged), func(l lock.Lock) bool {
			foreign := l.Owner.ID != w.Owner.ID && l.Owner.ID != lock.Reservation
			return foreign || l.Whole != w.Whole || exact && w.Write && !l.Write
		}))) > 0
	})
}

func (k *locks) adopt(h holder, x *lockOwner) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.files[h.ino] == nil {
		k.files[h.ino] = map[ownerOf]*lockOwner{}
	}
	k.files[h.ino][h.ownerOf] = x
	if !h.whole {
		k.rangeLocked[h.ino] = struct{}{}
	}
	k.record(h.ino, x)
}

// inherit restores a reservation. Run replaces it.
func (rs *reservations) inherit(k lockKind, owners map[holder]*lockOwner) {
	r := &reservation{session: rs.fs.session.Load(), leaving: true}
	for h, x := range owners {
		if h.ino == k.ino && h.whole == k.whole {
			for _, l := range x.table.Held {
				if ok, _ := r.Take(l); !ok { // the ledger lacks a call that made another owner's lock shared
					rs.fs.files.failHandles(slices.Collect(maps.Keys(x.through)))
				}
			}
		}
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.all[k] = r
}

// CanPassLocks returns the reason why the next daemon could not inherit the locks of this mount's programs, or nil.
func (f *FS) CanPassLocks() error {
	const op = "file locks"
	k, n := &f.locks, 0
	k.mu.Lock()
	for _, owners := range k.files {
		for _, x := range owners {
			n += len(x.table.Held)
		}
	}
	k.mu.Unlock()
	switch {
	case n == 0:
		return nil
	case f.o.Past == nil || !f.o.Past.CanRegain():
		return fault.New(op, fault.Unsupported, "programs can keep them only when all peers run this version")
	case n > meta.InheritMax:
		return fault.New(op, fault.Unsupported, "programs have %d, and can keep %d", n, meta.InheritMax)
	case k.unconfirmed.Load() != nil || f.o.CutOff() != nil:
		return fault.New(op, fault.CutOff, "programs cannot keep them while this peer is cut off, so first close %s",
			f.lockingPrograms())
	}
	return nil
}

// lockingPrograms names some of the programs that hold locks.
func (f *FS) lockingPrograms() string {
	const shown = 8
	lockers := map[uint32][]Handle{}
	f.locks.mu.Lock()
	for _, owners := range f.locks.files {
		for _, x := range owners {
			if len(x.table.Held) > 0 {
				lockers[x.table.Held[0].PID] = slices.Collect(maps.Keys(x.through))
			}
		}
	}
	f.locks.mu.Unlock()
	var names []string
	for locker, handles := range lockers {
		p := origin.Describe(locker)
		for _, id := range handles {
			if h, err := f.files.handle(id); err == nil && p.ID == 0 { // flock(1) ends, and its shell keeps the lock
				p = origin.Describe(h.mode.PID)
			}
		}
		if p.ID != 0 {
			names = append(names, fmt.Sprintf("%q (process %d)", p.Name, p.ID))
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > shown {
		names = append(names[:shown], "and others")
	}
	return cmp.Or(strings.Join(names, ", "), "the programs that use the drive")
}

// LockWaits returns the number of requests that are queued for a lock.
func (f *FS) LockWaits() int { return int(f.locks.queued.Load()) }

// GrantNoMore makes these requests wait on even if the log grants them, because the kernel may keep old pages from now
// on. The next daemon gives such locks up.
func (f *FS) GrantNoMore() { f.locks.retired.Store(true) }
