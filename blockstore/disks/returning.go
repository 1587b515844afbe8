package disks

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"dfs/blockstore/disk"
	"dfs/net/clock"
)

// Returning returns nil unless some disks have come back with copies that the peer may have given up meanwhile. They
// delete nothing, because the deletes of these copies may still be on their way. The caller enters the copies that are
// needed in the maps again, and then calls end. After a restart, a disk that has not caught up is returning again.
func (s *Store) Returning() (end func()) {
	var back []*opened
	for _, d := range s.now.Load().usable {
		if s.returning(d) {
			back = append(back, d)
		}
	}
	if len(back) == 0 {
		return nil
	}
	return func() {
		for _, d := range back {
			d.reclaimed.Store(true)
		}
		clock.Wake(s.chores)
	}
}

// ReturnsFromLoss reports whether a Returning disk had failed, or was away for longer than its grace time.
func (s *Store) ReturnsFromLoss() bool {
	return slices.ContainsFunc(s.now.Load().usable, func(d *opened) bool {
		return s.returning(d) && (d.wasLost || d.missed.notedLost())
	})
}

// NoteLost lets ReturnsFromLoss know after a restart which disks are beyond their grace time now.
func (s *Store) NoteLost() (err error) {
	for _, m := range s.now.Load().out {
		s.mu.Lock()
		lost := s.repairAtLocked(m).IsZero() && (m.state == Failed || m.state != OK && !s.rebuildsLocked(m))
		s.mu.Unlock()
		if lost && !m.missed.notedLost() {
			err = errors.Join(err, m.missed.add(nil), disk.Replace(m.missed.dir, lostFile, nil))
		}
	}
	return err
}

func (m *missed) notedLost() bool {
	_, err := os.Stat(filepath.Join(m.dir, lostFile))
	return !errors.Is(err, fs.ErrNotExist)
}

func (s *Store) returning(d *opened) bool {
	return s.o.Reclaims && d.missed.due.Load() && !d.reclaimed.Load()
}

// NoteAbsent makes the disks that are out of use count as Returning when they are back, even after a restart that comes
// before their first missed delete.
func (s *Store) NoteAbsent() (err error) {
	for _, m := range s.now.Load().out {
		err = errors.Join(err, m.missed.add(nil))
	}
	return err
}
