package meta

import (
	"errors"
	"math"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/net/fault"
)

func TestPresenceLocksOfTwoSessionsConflict(t *testing.T) {
	shared := func(from, end uint64) lock.Lock { return lock.Lock{Owner: lock.Owner{ID: 1}, From: from, End: end} }
	reservation := lock.Lock{Owner: lock.Owner{ID: lock.Reservation}, End: lock.EndOfAll}
	for _, formatLevel := range []uint32{level.Homes, level.Programs} {
		d := newDrive(t, 3)
		d.applyFact(state.RaiseFormatLevel{Level: formatLevel})
		a, b := d.openSession(10, 1), d.openSession(20, 2)

		for _, tc := range []struct {
			name         string
			held, wanted lock.Lock
			conflict     bool
		}{
			{"db-shm", shared(128, 129), shared(128, 129), true},
			{"merged-shm", shared(127, 129), shared(128, 129), true},
			{"reserved-shm", reservation, shared(128, 129), true},
			{"all-reserved-shm", reservation, shared(0, lock.EndOfAll), true},
			{"lock.mdb", shared(0, 1), shared(0, 1), true},
			{"beside-shm", shared(128, 129), shared(127, 128), false},
			{"whole-shm", shared(0, lock.EndOfAll), shared(0, lock.EndOfAll), false},
			{"empty-lock", shared(0, 1), shared(0, 1), false},
			{"db", shared(128, 129), shared(128, 129), false},
		} {
			f := d.createFile(tc.name)
			neighbour := tc.wanted
			neighbour.Owner.ID = 2
			for _, l := range []lock.Lock{tc.held, neighbour} {
				if _, err := a.apply(Lock{Ino: f, ID: 1, Lock: l}); err != nil {
					t.Fatalf("%s: %v", tc.name, err)
				}
			}
			a.unlock(f, 2, 0, lock.EndOfAll)

			var want error
			if tc.conflict && formatLevel == level.Programs {
				want = fault.Locked
			}
			for _, op := range []Op{
				Lock{Ino: f, ID: 1, Lock: tc.wanted},
				Lock{Ino: f, ID: 1, Lock: tc.wanted, Wait: true},
				RegainLocks{Since: math.MaxUint64, Files: []FileLocks{{f, []lock.Lock{tc.wanted}}}},
			} {
				if _, err := b.apply(op); !errors.Is(err, want) {
					t.Errorf("level %d, %s, %+v: %v, want %v", formatLevel, tc.name, op, err, want)
				}
			}
		}
	}
}
