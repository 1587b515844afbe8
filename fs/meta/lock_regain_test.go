package meta

import (
	"errors"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
)

func TestRegainIsAtomicAndCanBeRepeated(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Homes})
	f, g := d.createFile("f"), d.createFile("g")
	a, b := d.openSession(10, 1), d.openSession(20, 2)
	held := []lock.Lock{{Owner: lock.Owner{ID: 1}, Write: true, End: 10}}
	b.requireQueued(false)(b.lock(g, 1, 5, 6, false))

	op := RegainLocks{Since: d.lastChange().Index, Files: []FileLocks{{f, held}, {g, held}}}
	if _, err := a.apply(op); !errors.Is(err, fault.Locked) || len(d.locks(f).Held) > 0 {
		t.Fatalf("beside an older lock: %v, %+v", err, d.locks(f))
	}

	b.unlock(g, 1, 5, 6)
	if _, err := a.apply(RegainLocks{Since: op.Since - 1, Files: op.Files}); !errors.Is(err, fault.Locked) {
		t.Fatalf("after a newer lock: %v", err)
	}

	for range 2 {
		if _, err := a.apply(op); err != nil || len(d.locks(f).Held) != 1 || d.locks(g).Held[0].Owner.Session != 10 {
			t.Fatalf("%v, %+v, %+v", err, d.locks(f), d.locks(g))
		}
	}
}

func TestRegainReplacesAReservationBeforeItsWaiters(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Homes})
	f := d.createFile("f")
	a, b := d.openSession(10, 1), d.openSession(20, 2)
	rangeLock := func(owner, from, end uint64) lock.Lock {
		return lock.Lock{Owner: lock.Owner{ID: owner}, Write: true, From: from, End: end}
	}

	_, reserveErr := a.apply(Lock{Ino: f, ID: 1, Lock: rangeLock(lock.Reservation, 0, lock.EndOfAll)})
	_, queueErr := b.apply(Lock{Ino: f, ID: 1, Lock: rangeLock(1, 25, 26), Wait: true})
	held := []lock.Lock{rangeLock(1, 0, 10), rangeLock(2, 20, 30)}
	_, err := a.apply(RegainLocks{Since: d.lastChange().Index, Files: []FileLocks{{f, held}}})
	if table := d.locks(f); errors.Join(reserveErr, queueErr, err) != nil || len(table.Held) != 2 ||
		len(table.Waits) != 1 {
		t.Fatalf("%v, %+v", errors.Join(reserveErr, queueErr, err), table)
	}
}
