package disks

import (
	"errors"

	"dfs/net/clock"
)

// BeginReclaim returns nil unless some disks have come back with copies that the peer may have given up meanwhile. They
// delete nothing, because the deletes of these copies may still be on their way. The caller enters the copies that are
// needed in the maps again, and then calls finish. After a restart, a disk that has not caught up awaits a reclaim
// again.
func (s *Store) BeginReclaim() (finish func()) {
	var returnedDisks []*diskWithOpenStore
	for _, d := range s.layout.Load().usable {
		if s.awaitsReclaim(d) {
			returnedDisks = append(returnedDisks, d)
		}
	}
	if len(returnedDisks) == 0 {
		return nil
	}
	return func() {
		for _, d := range returnedDisks {
			d.reclaimDone.Store(true)
		}
		clock.Wake(s.wakeMover)
	}
}

func (s *Store) awaitsReclaim(d *diskWithOpenStore) bool {
	return s.opts.Reclaims && d.missedDeletes.needsCatchUp.Load() && !d.reclaimDone.Load()
}

// RecordAbsentDisks makes the disks that are out of use await a reclaim when they are back, even after a restart
// that comes before their first missed delete.
func (s *Store) RecordAbsentDisks() (err error) {
	for _, m := range s.layout.Load().unusable {
		err = errors.Join(err, m.missedDeletes.add(nil))
	}
	return err
}
