package meta

import (
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Limits of locks, as the number of locks held and requests waiting. Beyond them the error is fault.TooManyLocks. They
// are part of the format.
const (
	FileLocksMax    = 1024
	SessionLocksMax = 8192
)

// deadlockSearchMax is the most owners that the search for a deadlock visits. After that it gives up, and the request
// waits.
const deadlockSearchMax = 1000

// Lock locks a part of a file, or all of it, for an owner in the proposal's session; Lock.Owner.Session is ignored.
// With Wait, a request that cannot be granted is queued, and Result.More is true. The wait ends when Change.Woken lists
// the request, or when an Unlock cancels it. ID distinguishes the waiting requests of a session, and must not be 0.
//
// Errors: fault.Locked (with Wait only for a mapped database), fault.Deadlock (of range locks, with Wait),
// fault.TooManyLocks, fault.Stale, fault.Invalid.
type Lock struct {
	Ino  Ino
	Lock lock.Lock
	Wait bool
	ID   uint64
}

func (Lock) kind() *opDescriptor { return lockOp }

var lockOp = registerOp(opSpec[Lock]{
	number:    17,
	name:      "lock",
	OpTraits:  OpTraits{Bookkeeping, FitsAlways, Proposed},
	sender:    users,
	readerMay: func(o Lock, _ state.ProposalContext) bool { return !o.Lock.Write },
	fields: func(f *wire.FieldCodec, o *Lock) {
		wire.Uints(f, &o.Ino)
		o.Lock.Fields(f)
		wire.Bools(f, &o.Wait)
		wire.Uints(f, &o.ID)
	},
	apply: (*opApplier).lock,
})

// GrantedLockWait identifies a request for a lock that waited and was granted.
type GrantedLockWait struct{ Session, ID uint64 }

func (a *opApplier) lock(op Lock) (Result, error) {
	l := op.Lock
	l.Owner.Session = a.proposal.Session
	if !l.Valid() || op.ID == 0 {
		return Result{}, fault.New("lock", fault.Invalid, "bytes [%d, %d), request %d", l.From, l.End, op.ID)
	}

	// The inode is loaded only to check that it exists.
	if _, err := a.requireReadOnlyInode(op.Ino); err != nil {
		return Result{}, err
	}
	table, err := a.loadLockTable(op.Ino)
	if err != nil {
		return Result{}, err
	}

	if err := table.checkRivalLocks(l); err != nil {
		return Result{}, err
	}

	if !op.Wait {
		ok, woken := table.TryLock(l)
		if !ok {
			return Result{}, fault.New("lock", fault.Locked, "inode %d", op.Ino)
		}
		table.lastLocker = a.proposal.Session
		return Result{}, table.save(woken)
	}

	w := lock.Waiter{Lock: l, ID: op.ID}
	w.Polite, err = a.holdsNothing(l.Owner)
	if err != nil {
		return Result{}, err
	}
	if deadlock, err := a.wouldDeadlock(&table.Table, l); err != nil || deadlock {
		if err == nil {
			err = fault.New("lock", fault.Deadlock, "inode %d", op.Ino)
		}
		return Result{}, err
	}

	// LockOrQueue first releases a whole lock that the owner holds. So it may wake others even if this request waits.
	ok, woken := table.LockOrQueue(w)
	if ok {
		table.lastLocker = a.proposal.Session
	}
	return Result{More: !ok}, table.save(woken)
}

// holdsNothing reports whether an owner holds no lock on any file. Only such an owner must respect the queue, because
// no request there can wait for it.
func (a *opApplier) holdsNothing(o lock.Owner) (bool, error) {
	held := false
	err := scan(a.tx, ownerPrefix(o), nil, func(_, v []byte) (more bool, err error) {
		n, err := decodeOwnerCount(v)
		held = n.held > 0
		return !held, err
	})
	return !held, err
}

// wouldDeadlock reports whether waiting for l would close a cycle: an owner whose lock in t blocks l waits, perhaps
// through others, for the owner of l. Unlike on other systems, open file description locks take part in this search,
// because a FUSE daemon cannot distinguish them.
func (a *opApplier) wouldDeadlock(t *lock.Table, l lock.Lock) (bool, error) {
	if l.Whole {
		return false, nil
	}

	seen := map[lock.Owner]bool{}
	pending := t.Blockers(l)
	for len(pending) > 0 && len(seen) < deadlockSearchMax {
		o := pending[len(pending)-1].Owner
		pending = pending[:len(pending)-1]
		if o == l.Owner {
			return true, nil
		}
		if seen[o] {
			continue
		}
		seen[o] = true

		inos, err := awaitedInodes(a.tx, o)
		if err != nil {
			return false, err
		}
		for _, ino := range inos {
			other, err := readLocks(a.tx, ino)
			if err != nil {
				return false, err
			}
			for _, w := range other.Waits {
				if w.Owner == o && !w.Whole {
					pending = append(pending, other.Blockers(w.Lock)...)
				}
			}
		}
	}
	return false, nil
}

// awaitedInodes returns the inodes on which an owner has waiting requests.
func awaitedInodes(r stateReader, o lock.Owner) (inos []Ino, err error) {
	err = scan(r, ownerPrefix(o), nil, func(k, v []byte) (more bool, err error) {
		n, err := decodeOwnerCount(v)
		if n.waits > 0 {
			inos = append(inos, Ino(uint64At(k, 18)))
		}
		return true, err
	})
	return inos, err
}
