package versions

import (
	"context"
	"path"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fspath"
)

// A restore to a time asks trash.Past which inode had each path. This file joins that answer with the rights of the
// user, and finds the contents that the inode had.

// occupant is the inode that had a path at the time of a restore.
type occupant struct {
	trash.Occupant
	trash.Whereabouts

	parent   *occupant
	now      Version // the inode in the tree or in the trash; absent if it is gone or out of reach
	removed  bool    // it has lost this very name to the trash
	followed bool    // the path was vacant, and stands for the inode that got it later
	inMoved  bool    // its directory is in the tree under another path

	snapshots     []Version // see snapshotsOf
	snapshotsRead bool
}

// isRecorded reports whether it is known which inode had the path, if any.
func (p pathHistory) isRecorded() bool { return p.then != nil && p.then.Unknown == trash.Known }

// hasMoved reports whether the inode that had the path is in the tree under another one.
func (p pathHistory) hasMoved() bool {
	return p.isRecorded() && p.then.Inode.Nlink > 0 && p.then.Ino != p.current.Ino && !p.then.removed
}

// isClosed reports whether the inode lies in a place that the user may not reach, or its name is none of theirs to see.
func (o *occupant) isClosed() bool { return o.Hidden || (o.Inode.Ino != 0 && o.now.Ino == 0) }

// has reports whether v is a state of the inode.
func (o *occupant) has(v Version) bool {
	if v.Entry != nil && v.Entry.Origin.Kind == meta.Overwritten {
		return v.Entry.Successor == o.Ino
	}
	return meta.LiveIno(v.Ino) == o.Ino
}

// findOccupant returns the occupant of p, which lies in dir. It is nil if that of dir is unknown.
func (h *FileHistory) findOccupant(dir, p pathHistory) (*occupant, error) {
	if !dir.isRecorded() || dir.then.isClosed() || p.current.Ino.InSnapshot() {
		return nil, nil
	}
	found, err := h.past.Lookup(h.ctx, dir.then.Occupant, path.Base(p.path))
	if err == nil && (found.Unknown == trash.Unrecorded || found.Unknown == trash.EntryDropped) {
		found, err = h.lookupUnchanged(dir, path.Base(p.path), found)
	}
	if err != nil {
		return nil, err
	}
	return h.describeOccupant(found, dir, p)
}

// lookupUnchanged answers for a name that the record does not cover, if it has not changed since the time. Each change
// of a name sets the ctimes of its directory and of its inode.
func (h *FileHistory) lookupUnchanged(dir pathHistory, name string, unknown trash.Occupant) (trash.Occupant, error) {
	states, err := h.laterStatesOf(dir)
	if err != nil {
		return unknown, err
	}
	for _, state := range states {
		v, err := h.lookup(state, name)
		if err != nil {
			return unknown, err
		}
		if h.listsNamesOfThen(state) || (v.Ino != 0 && v.Ctime <= h.restoreTime) {
			return trash.OccupiedBy(v.Inode), nil
		}
	}
	return unknown, nil
}

// laterStatesOf returns a directory as it is now, and in the snapshots since the time, where the user may search it.
func (h *FileHistory) laterStatesOf(dir pathHistory) (states []Version, _ error) {
	snapshots, err := h.snapshotsOf(dir)
	if err != nil {
		return nil, err
	}
	for _, v := range append(slices.Clip(snapshots), dir.then.now) {
		if v.Ino == 0 || v.Entry != nil || v.lastSeen() < h.restoreTime {
			continue
		}
		if ok, err := h.hasRights(v.Inode, acl.MaySearch); err != nil {
			return nil, err
		} else if ok {
			states = append(states, v)
		}
	}
	return states, nil
}

// listsNamesOfThen reports whether a later state of a directory has exactly the names that it had at the time.
func (h *FileHistory) listsNamesOfThen(dir Version) bool {
	return dir.Ctime <= h.restoreTime && (dir.Snapshot == nil || len(dir.Snapshot.Excluded()) == 0)
}

// describeOccupant finds out where the inode that had p is now.
func (h *FileHistory) describeOccupant(found trash.Occupant, dir, p pathHistory) (_ *occupant, err error) {
	o := &occupant{Occupant: found, parent: dir.then, inMoved: dir.hasMoved()}
	o.Hidden = o.Hidden && o.Ino != 0 && len(p.all()) == 0
	if o.Ino == 0 || o.Hidden {
		return o, nil
	}
	o.Whereabouts, err = h.past.Locate(o.Ino)
	if err != nil {
		return nil, err
	}
	if o.Ino == p.current.Ino {
		o.now = p.current
		return o, nil
	}

	// The entry of this very name comes first, then the names in the tree, and then other entries.
	var places []Version
	for _, name := range o.Names {
		places = append(places, Version{Inode: o.Inode, dir: name.Dir})
	}
	for _, entry := range o.Entries {
		v := Version{Inode: o.Inode, Entry: &entry, Replaced: entry.Time, dir: entry.Dir}
		if entry.Dir == dir.then.Ino && entry.LastName() == path.Base(p.path) && !o.removed {
			o.removed = true
			places = slices.Insert(places, 0, v)
		} else {
			places = append(places, v)
		}
	}

	for _, place := range places {
		if ok, err := h.mayReach(place); err != nil || ok {
			o.now = place
			return o, err
		}
	}
	return o, nil
}

// mayReach reports whether the user may walk to a name in the tree or in the trash.
func (h *FileHistory) mayReach(v Version) (bool, error) {
	dirPath, err := h.trashView.PathOf(v.dir)
	if err != nil || !fspath.IsWithin(path.Join("/", dirPath), h.Within) {
		return false, err
	}
	return h.trashView.MayEnter(v.dir)
}

// followIfVacant lets a path that was vacant stand for the file or directory that has got it later, if that existed
// already. So users can name a file by its present path.
func (h *FileHistory) followIfVacant(dir pathHistory, p *pathHistory) (err error) {
	if !p.isRecorded() || p.then.Ino != 0 {
		return nil
	}

	candidates := append(slices.Clip(p.trashed), p.current)
	if p.current.Type == meta.Dir {
		candidates = slices.Insert(candidates, 0, p.current)
	}
	for _, v := range candidates {
		if v.Ino == 0 || v.lastSeen() <= h.restoreTime || v.Created() > h.restoreTime {
			continue
		}
		if v.Entry != nil && v.Entry.Origin.Kind == meta.Overwritten {
			v.Ino = v.Entry.Successor
		}
		p.then, err = h.describeOccupant(trash.OccupiedBy(v.Inode), dir, *p)
		if err == nil {
			p.then.followed = true
		}
		return err
	}
	return nil
}

// snapshotsOf returns the occupant of p in the snapshots in which the user may reach it, the oldest first.
func (h *FileHistory) snapshotsOf(p pathHistory) ([]Version, error) {
	o := p.then
	for i := 0; i < len(h.Snapshots) && !o.snapshotsRead; i++ {
		s := &h.Snapshots[i]
		atPath := slices.IndexFunc(p.snapshots, func(v Version) bool {
			return v.Snapshot.Number == s.Number && o.has(v)
		})
		if atPath >= 0 {
			o.snapshots = append(o.snapshots, p.snapshots[atPath])
			continue
		}

		v, err := h.inodeInSnapshot(s, o.Ino)
		if err != nil {
			return nil, err
		}
		if v.Ino != 0 {
			o.snapshots = append(o.snapshots, v)
		}
	}
	o.snapshotsRead = true
	return o.snapshots, nil
}

// recordedVersion is chooseReadable for a path whose occupant is known.
func (h *FileHistory) recordedVersion(ctx context.Context, p pathHistory) (none Version, _ error) {
	o := p.then
	if o.Ino == 0 {
		return none, nil
	}
	if o.Type == meta.Dir {
		return Version{Inode: meta.Inode{Type: meta.Dir}}, nil
	}

	// The states of the inode after the time, the earliest first.
	var later []Version
	for _, entry := range o.Overwritten {
		contents, err := h.View.Stat(entry.Ino)
		if err != nil {
			return none, err
		}
		if fspath.IsWithin(entry.Path, h.Within) {
			later = append(later, Version{Inode: contents, Entry: &entry, Replaced: entry.Time, dir: entry.Dir})
		}
	}
	if o.now.Ino != 0 {
		later = append(later, o.now)
	}

	exact, readable, err := h.firstOfThen(ctx, p, later)
	if err != nil || readable {
		return exact, err
	}
	snapshots, err := h.snapshotsOf(p)
	if err != nil {
		return none, err
	}

	// A snapshot from before the time counts if the same save has outlasted the time.
	var lastSnapshot Version
	for i, v := range snapshots {
		snapshots[i].lasted = exact.Ino != 0 && saveIDOf(v) == saveIDOf(exact)
		if v.Snapshot.Time < h.restoreTime {
			lastSnapshot = v
		}
	}
	inSnapshot, readable, err := h.firstOfThen(ctx, p, snapshots)
	switch {
	case err != nil || readable:
		return inSnapshot, err
	case exact.Ino != 0:
		return exact, nil
	case inSnapshot.Ino != 0:
		return inSnapshot, nil
	}
	return h.nearestVersion(o, later, lastSnapshot)
}

// firstOfThen returns the first of some states that has the contents of the time, and prefers one that is readable.
func (h *FileHistory) firstOfThen(
	ctx context.Context, p pathHistory, states []Version,
) (first Version, readable bool, _ error) {
	for _, v := range states {
		exact, err := h.isOfThen(p, v)
		if err == nil && exact {
			readable, err = h.mayRead(ctx, p, v)
		}
		if err != nil || readable {
			return v, readable, err
		}
		if exact && first.Ino == 0 {
			first = v
		}
	}
	return first, false, nil
}

// isOfThen reports whether v is known to have the contents that the occupant of p had at the time.
func (h *FileHistory) isOfThen(p pathHistory, v Version) (bool, error) {
	switch {
	case !p.then.has(v):
		return false, nil
	case v.lasted || v.Type != meta.File:
		return true, nil
	case v.lastSeen() < h.restoreTime:
		return false, nil
	case v.DataTime == 0 && v.Ctime <= h.restoreTime:
		return true, nil
	}
	return h.writtenBy(p, v, h.restoreTime)
}

// nearestVersion chooses for a file whose contents of the time are not known to be kept. The restore will name it.
func (h *FileHistory) nearestVersion(o *occupant, later []Version, lastSnapshot Version) (Version, error) {
	next := Version{Inode: meta.Inode{Type: o.Type}}
	if len(later) > 0 {
		next = later[0]
	}

	at := h.restoreTime
	switch {
	case next.Entry != nil && next.ContentsBegan() <= at && !next.writtenAfter(at):
		return next, nil
	case lastSnapshot.Ino == 0:
		return next, NoVersion
	}

	taken := lastSnapshot.Snapshot.Time
	if next.writtenBetween(taken, at) || (taken < next.ContentsBegan() && next.ContentsBegan() <= at) {
		return next, NoVersion // the snapshot would undo earlier work
	}
	return lastSnapshot, nil
}

// recordedAncestors returns the directories that lay above p at the time, or nil unless all are known and kept.
func (p pathHistory) recordedAncestors() (dirs []meta.Inode) {
	if p.then == nil {
		return nil
	}
	for dir := p.then.parent; dir != nil; dir = dir.parent {
		switch {
		case dir.Inode.Ino != 0:
			dirs = append(dirs, dir.Inode)
		case len(dir.snapshots) > 0:
			dirs = append(dirs, dir.snapshots[len(dir.snapshots)-1].Inode)
		default:
			return nil
		}
	}
	return dirs
}
