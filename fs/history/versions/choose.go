package versions

import (
	"errors"
	"fmt"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// chooseVersion returns the version that the trash and the snapshots have for a path at a time, without regard to
// moves. It is absent if they show none. If the path had contents that nothing has kept, the error is NoVersion.
func (h *FileHistory) chooseVersion(p pathHistory, at meta.Time) (none Version, _ error) {
	var lastSnapshot, lastTrashed Version // the newest snapshot and the newest entry up to that time
	for _, v := range p.snapshots {
		if v.Snapshot.Time <= at {
			lastSnapshot = v
		}
	}

	nextAtPath := p.current // the first inode that had the path after that time
	for _, v := range slices.Backward(p.trashed) {
		if v.Replaced <= at {
			lastTrashed = v
			break
		}
		nextAtPath = v
	}

	// Another directory has the path now, so its files say nothing.
	if p.then != nil && lastSnapshot.Ino != 0 && meta.LiveIno(lastSnapshot.dir) == p.then.parent.Ino &&
		nextAtPath.Ino != 0 && nextAtPath.dir != p.then.parent.Ino {
		return lastSnapshot, nil
	}

	// A file whose ctime is not after the time has not changed since, so it is the exact version.
	if nextAtPath == p.current && nextAtPath.Ino != 0 && nextAtPath.Ctime <= at {
		return nextAtPath, nil
	}

	// The same holds for a file in a later snapshot.
	for _, v := range p.snapshots {
		if v.Ino != 0 && v.Ctime <= at && at < v.Snapshot.Time {
			return v, nil
		}
	}
	if nextAtPath.Entry != nil && nextAtPath.ContentsBegan() <= at && !nextAtPath.writtenAfter(at) {
		return nextAtPath, nil
	}

	touched, err := h.onlyTouchedAfter(p, nextAtPath, lastSnapshot, at)
	if err != nil {
		return none, err
	}
	if lastSnapshot.Ino != 0 && (lastTrashed.Ino == 0 || lastTrashed.Replaced < lastSnapshot.Snapshot.Time) {
		if touched.Ino == 0 {
			return h.fromEarlierSnapshot(lastSnapshot, nextAtPath, at)
		}
		if same, err := h.sameContents(lastSnapshot, touched); err != nil || same {
			return lastSnapshot, err
		}
	}
	if touched.Ino != 0 {
		touched.touched = true
		return touched, nil
	}

	replaced := lastTrashed.Ino != 0 && lastTrashed.Entry.Origin.Replaced()
	hasPredecessor, err := h.hadPredecessor(nextAtPath)
	if nextAtPath.Ino != 0 && (nextAtPath.Btime <= at || hasPredecessor || replaced) {
		return nextAtPath, NoVersion
	}
	return none, err
}

// onlyTouchedAfter returns the present file, or else one of a later snapshot, if its last write was not after a time.
// next is the first inode that had the path after that time, and lastSnapshot the one in the snapshot before.
func (h *FileHistory) onlyTouchedAfter(
	p pathHistory, next, lastSnapshot Version, at meta.Time,
) (none Version, _ error) {
	for _, v := range slices.Concat([]Version{p.current}, p.snapshots) {
		if v.Ino == 0 || v.Type == meta.Dir || v.lastSeen() <= at {
			continue
		}
		if v.ContentsBegan() > at {
			continue
		}
		if written, err := h.writtenBy(p, v, at); err != nil {
			return none, err
		} else if !written {
			continue
		}
		if next.Ino != 0 {
			if v.Btime == next.Btime {
				return v, nil
			}
			continue
		}

		// The path is free. Its file must not have been moved away, or have replaced that of the snapshot.
		live, err := h.liveInode(v)
		if err != nil || (live.Ino == 0 && (lastSnapshot.Ino == 0 || lastSnapshot.Btime == v.Btime)) {
			return v, err
		}
	}
	return none, nil
}

// hadPredecessor reports whether the file of v got its name from another one. The clone of overwritten contents has no
// such mark, so its entry or its file must tell. The entry does not while the predecessor remains as a backup.
func (h *FileHistory) hadPredecessor(v Version) (bool, error) {
	if v.Entry == nil || v.Entry.Origin.Kind != meta.Overwritten {
		return v.EverReplaced(), nil
	}
	if v.Entry.Document != v.Entry.Successor {
		return true, nil
	}

	file, err := h.View.Stat(v.Entry.Successor)
	if errors.Is(err, fault.NotExist) {
		return false, nil
	}
	return file.EverReplaced(), err
}

// mayBeNewerThan reports whether the present file was born after a time, and nothing shows that its path was in use
// then. v, from an earlier snapshot, may have been removed long before.
func (p pathHistory) mayBeNewerThan(at meta.Time, v Version) bool {
	if v.Snapshot == nil || v.Snapshot.Time >= at || p.current.Btime <= at || p.current.HasReplaced() {
		return false
	}
	return !slices.ContainsFunc(p.trashed, func(kept Version) bool { return kept.Btime <= at && at < kept.Replaced })
}

// movedHereAfter reports whether the present file existed at a time, while another file had its path.
func (p pathHistory) movedHereAfter(at meta.Time) bool {
	if p.isRecorded() {
		return p.current.Created() <= at && p.current.Ino != p.then.Ino
	}
	isOther := func(v Version) bool { return v.Ino != 0 && v.Btime <= at && v.Btime != p.current.Btime }
	hadPath := func(v Version) bool { return v.Replaced > at && isOther(v) }
	return p.current.Btime <= at &&
		(slices.ContainsFunc(p.trashed, hadPath) || slices.ContainsFunc(p.snapshots, isOther))
}

// writtenBetween reports whether the mtime tells of a write in (from, to]. Programs set any mtime, so it never selects
// a version, and only casts doubt on one.
func (v Version) writtenBetween(from, to meta.Time) bool { return from < v.Mtime && v.Mtime <= to }

// writtenAfter reports whether an entry tells of a write after a time. A file that was moved aside forgets its former
// name by a write, whatever mtime it gets.
func (v Version) writtenAfter(at meta.Time) bool {
	onlyTouched := v.DataTime != 0 && v.DataTime <= at
	return (v.writtenBetween(at, v.Ctime) && !onlyTouched) || (v.Aside.Succeeded > at && v.Aside.Former.Name == "")
}

// fromEarlierSnapshot returns a version from before the given time, unless it is known to have ended by then.
func (h *FileHistory) fromEarlierSnapshot(v, next Version, at meta.Time) (none Version, _ error) {
	if next.Ino == 0 {
		live, err := h.View.Stat(meta.LiveIno(v.Ino))
		if errors.Is(err, fault.NotExist) || (err == nil && live.Ctime > at) {
			return v, nil
		}
		return none, err
	}
	same, err := h.sameContents(v, next)
	if err != nil || same {
		return v, err
	}
	if next.Btime <= at && next.writtenBetween(v.Snapshot.Time, at) {
		return next, NoVersion // the snapshot would undo earlier work
	}
	return v, nil
}

// nearestSnapshots returns of each series of snapshots the last one up to a time, and the first one after it.
func nearestSnapshots(all []SnapshotAtPath, at meta.Time, seriesOf func(SnapshotAtPath) string) []SnapshotAtPath {
	lastBefore := map[string]uint64{}
	firstAfter := map[string]uint64{}
	for _, s := range all {
		if series := seriesOf(s); s.Time <= at {
			lastBefore[series] = s.Number
		} else if firstAfter[series] == 0 {
			firstAfter[series] = s.Number
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(s SnapshotAtPath) bool {
		return s.Number != lastBefore[seriesOf(s)] && s.Number != firstAfter[seriesOf(s)]
	})
}

func byDirectory(s SnapshotAtPath) string { return fmt.Sprint(s.Dir) }

func byCoverage(s SnapshotAtPath) string { return fmt.Sprint(s.Dir, s.Excluded()) }

// excludedAt returns the directories that keep no history now, or kept none around a time.
func (h *FileHistory) excludedAt(at meta.Time) ([]meta.Ino, error) {
	dirs, err := h.View.Exclusions()
	for _, s := range nearestSnapshots(h.Snapshots, at, byDirectory) {
		dirs = append(dirs, s.Excluded()...)
	}
	return dirs, err
}
