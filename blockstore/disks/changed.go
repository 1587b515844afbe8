package disks

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"dfs/blockstore/disk"
	"dfs/net/clock"
)

// These files are in the state directory of a disk.
const (
	changedFile = "lost"        // exists if the disk may have changed, and no scrub has been ordered for that yet
	mediumFile  = "medium.json" // the disk.MediumID of its last opening
)

// scrubNeededMarker says that a disk may have changed. It outlasts a restart, unless the data directory is full or has
// failed.
type scrubNeededMarker struct {
	mu      clock.Mutex
	unsaved bool
}

// set notes a change of the disk with the state directory stateDir.
func (m *scrubNeededMarker) set(stateDir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := os.Stat(filepath.Join(stateDir, changedFile)); err == nil {
		return nil
	}
	err := disk.MkdirAll(stateDir)
	if err == nil {
		err = disk.Replace(stateDir, changedFile, nil)
	}
	m.unsaved = err != nil
	return err
}

func (m *scrubNeededMarker) isSet(stateDir string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, err := os.Stat(filepath.Join(stateDir, changedFile))
	return m.unsaved || !errors.Is(err, fs.ErrNotExist)
}

// markChanged records a reason for detectChange, and reports whether that is durable. The disk must open all the same.
func (s *Store) markChanged(m *memberDisk) bool {
	err := m.changeMark.set(s.stateDir(m.id))
	if err != nil {
		s.log.Warn("cannot note that a disk needs a scrub", "err", err)
	}
	return err == nil
}

// RecordLostDisks records the disks that have failed or are beyond their grace time, because a restart would forget
// that.
func (s *Store) RecordLostDisks() (err error) {
	for _, m := range s.allMembers() {
		if s.isLost(m) {
			err = errors.Join(err, m.changeMark.set(s.stateDir(m.id)), s.RecordAbsentDisks())
		}
	}
	return err
}

// isLost reports whether a disk has failed, or is away beyond its grace time.
func (s *Store) isLost(m *memberDisk) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case m.removedFromList:
		return false
	case m.state == Missing, m.state == "" && s.opened.Load():
		return s.repairAtLocked(m).IsZero()
	}
	return m.state == Failed || (m.openDisk != nil && m.openDisk.Failed() != nil)
}

// detectChange decides whether a disk that was just opened may have changed. addedByUser says that a person has named
// it. Its marker is set already if it has needed a new index, or was lost before a restart.
func (s *Store) detectChange(d *diskWithOpenStore, addedByUser bool) {
	stateDir := s.stateDir(d.id)
	recordedMedium := s.recordedMedium(d.memberDisk)
	currentMedium := s.opts.Medium(d.dir)
	markerDurable := true
	switch {
	case d.Usage().Live == 0:
		_ = s.clearChangeMark(d) // a marker that stays costs only a scrub
	case addedByUser, s.isLost(d.memberDisk), currentMedium.CountNewDevices(recordedMedium) > 0,
		d.changeMark.isSet(stateDir):
		s.log.Info("a disk may have changed, and is unverified until a scrub has read it", "dir", d.dir)
		d.needsScrub.Store(true)
		markerDurable = s.markChanged(d.memberDisk)
	}

	currentMedium = currentMedium.MergedWith(recordedMedium)

	// Without a durable marker the old medium stays on record, so that the next start notices the change again.
	if !markerDurable || reflect.DeepEqual(currentMedium, recordedMedium) {
		return
	}
	if err := saveMedium(stateDir, currentMedium); err != nil {
		s.log.Warn("cannot record the medium of a disk", "dir", d.dir, "err", err)
	}
}

// recordedMedium returns zero if the record is absent or damaged.
func (s *Store) recordedMedium(m *memberDisk) (known disk.MediumID) {
	text, err := os.ReadFile(filepath.Join(s.stateDir(m.id), mediumFile))
	if err != nil || json.Unmarshal(text, &known) != nil {
		return disk.MediumID{}
	}
	return known
}

func saveMedium(stateDir string, medium disk.MediumID) error {
	text, err := json.Marshal(medium)
	if err = errors.Join(err, disk.MkdirAll(stateDir)); err != nil {
		return err
	}
	return disk.Replace(stateDir, mediumFile, text)
}

// isCopied reports whether the store of m in path is on another file system than at its last opening.
func (s *Store) isCopied(m *memberDisk, path string) bool {
	return s.opts.Medium(filepath.Join(path, Folder)).IsOtherFileSystem(s.recordedMedium(m))
}

// MayHaveChanged reports whether a disk in use waits for OrderScrub.
func (s *Store) MayHaveChanged() bool {
	return slices.ContainsFunc(s.layout.Load().usable, func(d *diskWithOpenStore) bool { return d.needsScrub.Load() })
}

// OrderScrub calls orderScrub for each disk in use that may have changed. Once that succeeds, it is the caller's duty
// to have the disk read, also after a restart.
func (s *Store) OrderScrub(orderScrub func() error) error {
	for _, d := range s.layout.Load().usable {
		if !d.needsScrub.Load() {
			continue
		}
		if err := orderScrub(); err != nil {
			return err
		}
		if err := s.clearChangeMark(d); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) clearChangeMark(d *diskWithOpenStore) error {
	d.changeMark.mu.Lock()
	defer d.changeMark.mu.Unlock()
	if clock.IsClosed(d.lostSignal) { // the marker may have a new reason
		return nil
	}
	d.changeMark.unsaved = false
	d.needsScrub.Store(false)
	return disk.RemoveSynced(filepath.Join(s.stateDir(d.id), changedFile))
}
