package meta

import (
	"errors"
	"math"
	"slices"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
)

func TestReserveReplacesOnlyKnownLocksOfItsSession(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Programs})
	a, b := d.openSession(10, 1), d.openSession(20, 2)
	for _, tc := range []struct {
		name       string
		own, other uint64 // the locked bytes; 0: none
		forgotten  int
		want       error
	}{
		{"alone", 5, 0, 0, nil},
		{"open-shm", 128, 0, 0, nil},
		{"closed-shm", 5, 0, 0, fault.Locked},
		{"forgotten", 5, 0, 1, fault.Locked},
		{"shared", 5, 6, 0, fault.Locked},
		{"awaited", 5, 5, 0, fault.Locked},
	} {
		f := d.createFile(tc.name)
		lockByte := func(off uint64) Lock {
			return Lock{Ino: f, ID: 1, Wait: true, Lock: lock.Lock{Write: true, From: off, End: off + 1}}
		}

		_, err := a.apply(lockByte(tc.own))
		if err == nil && tc.other != 0 {
			_, err = b.apply(lockByte(tc.other))
		}
		if err != nil {
			t.Fatal(err)
		}

		_, err = a.apply(SwapLocksForReservation{Ino: f, Held: d.locks(f).Held[tc.forgotten:]})
		if held := d.locks(f).Held; !errors.Is(err, tc.want) || (held[0].Owner.ID == lock.Reservation) != (err == nil) {
			t.Errorf("%s: %v, %+v", tc.name, err, held)
		}
	}
}

func TestReserveFileSucceedsOnlyWithoutConflictingLocks(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.WayBack})
	a, b := d.openSession(10, 1), d.openSession(20, 2)
	shared := &lock.Lock{End: 5}
	exclusive := &lock.Lock{End: 5, Write: true}
	for _, tc := range []struct {
		name       string
		own, other *lock.Lock
		write      bool
		forgotten  int
		want       error
	}{
		{"unlocked", nil, nil, true, 0, nil},
		{"own", exclusive, nil, true, 0, nil},
		{"both read", shared, shared, false, 0, nil},
		{"another reads", nil, shared, true, 0, fault.Locked},
		{"another writes", nil, exclusive, false, 0, fault.Locked},
		{"another waits", shared, exclusive, false, 0, fault.Locked},
		{"too weak", exclusive, nil, false, 0, fault.Locked},
		{"forgotten", shared, nil, true, 1, fault.Locked},
		{"empty-lock", nil, nil, false, 0, fault.Locked},
	} {
		f := d.createFile(tc.name)
		for i, l := range []*lock.Lock{tc.own, tc.other} {
			if l == nil {
				continue
			}
			if _, err := []*sessionProposer{a, b}[i].apply(Lock{Ino: f, ID: 1, Wait: true, Lock: *l}); err != nil {
				t.Fatal(err)
			}
		}

		before := d.locks(f)
		own := before.HeldIn(10, false)
		_, err := a.apply(ReserveFile{Ino: f, Write: tc.write, Held: own[tc.forgotten:]})
		after := d.locks(f)
		reserved := after.Holds(lock.Owner{Session: 10, ID: lock.Reservation}, false)
		if !errors.Is(err, tc.want) || reserved != (err == nil) {
			t.Errorf("%s: %v, %+v", tc.name, err, after)
		}
		if err != nil || len(own) == 0 {
			continue
		}

		_, err = a.apply(RegainLocks{Since: math.MaxUint64, Files: []FileLocks{{f, own}}})
		if after := d.locks(f); err != nil || !slices.Equal(after.Held, before.Held) {
			t.Errorf("%s, regained: %v, %+v", tc.name, err, after)
		}
	}
}
