package meta

import (
	"errors"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
)

func TestReserveReplacesOnlyKnownLocksOfItsSession(t *testing.T) {
	d := newDrive(t, 3)
	d.fact(state.RaiseFormatLevel{Level: level.Programs})
	a, b := d.join(10, 1), d.join(20, 2)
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
		f := d.file(tc.name)
		at := func(off uint64) Lock {
			return Lock{Ino: f, ID: 1, Wait: true, Lock: lock.Lock{Write: true, From: off, End: off + 1}}
		}
		_, err := a.op(at(tc.own))
		if err == nil && tc.other != 0 {
			_, err = b.op(at(tc.other))
		}
		if err != nil {
			t.Fatal(err)
		}
		_, err = a.op(SwapLocksForReservation{Ino: f, Held: d.locks(f).Held[tc.forgotten:]})
		if held := d.locks(f).Held; !errors.Is(err, tc.want) || (held[0].Owner.ID == lock.Reservation) != (err == nil) {
			t.Errorf("%s: %v, %+v", tc.name, err, held)
		}
	}
}
