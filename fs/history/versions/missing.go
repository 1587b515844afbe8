package versions

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Nothing in a missing folder can be damaged. So it also gets its empty directories, hard links and units.

// planFromNewest plans a missing path from the newest snapshot that has it.
func (pl *restorePlanner) planFromNewest(ctx context.Context) error {
	p, err := pl.loadTrash(ctx, pl.Path, math.MaxInt64)
	if err != nil {
		return err
	}
	v := p.newestInSnapshot()
	switch {
	case p.current.Ino != 0:
		return fault.Advise(fault.New("restore", fault.Exist, "%q", p.path), "the same command again")
	case v.Ino == 0:
		return fault.Advise(fault.New("restore", fault.NotExist, "no snapshot has %q", p.path), "dfsctl snapshot list")
	}

	pl.At = v.Snapshot.Time
	if v.Type == meta.Dir {
		pl.Snapshots = nil
		p.snapshots = []Version{v}
		p.alternates = nil
		return pl.planTopFolder(ctx, p)
	}
	if err := pl.checkInNoUnit(p); err != nil {
		return pl.skip(p.path, err)
	}
	return pl.planSingleFile(ctx, p, v)
}

// versionToRestore is chooseReadable for the time or the snapshot of the plan.
func (pl *restorePlanner) versionToRestore(ctx context.Context, p pathHistory) (Version, error) {
	if pl.Newest {
		return p.newestInSnapshot(), nil
	}
	return pl.chooseReadable(ctx, p, pl.At)
}

// directoriesAt returns the versions of the directory that p had at the time of the plan. The one with the latest
// rights is first.
func (pl *restorePlanner) directoriesAt(p pathHistory) (list []Version, _ error) {
	if p.isRecorded() {
		snapshots, err := pl.snapshotsOf(p)
		list = append(slices.Clone(snapshots), p.then.now)
		slices.Reverse(list)
		return slices.DeleteFunc(list, func(v Version) bool { return v.Ino == 0 }), err
	}

	lastRemovedAt := meta.Time(math.MinInt64)
	for _, v := range p.trashed {
		if v.Replaced <= pl.At {
			lastRemovedAt = v.Replaced
		} else if v.Type == meta.Dir && v.Btime <= pl.At {
			list = append(list, v)
		}
	}
	for _, v := range slices.Backward(p.snapshots) {
		if v.Type == meta.Dir && (pl.Newest || (v.Btime <= pl.At && v.Snapshot.Time > lastRemovedAt)) {
			list = append(list, v)
		}
		if v.Snapshot.Time <= pl.At {
			break
		}
	}
	return list, nil
}

// planMissingFolder plans a directory that is gone, with all that it had.
func (pl *restorePlanner) planMissingFolder(
	ctx context.Context, dir pathHistory, names []string, unit SkipCause,
) error {
	versions, err := pl.directoriesAt(dir)
	if err != nil {
		return err
	}
	if unit != "" {
		if len(versions) == 0 {
			return nil
		}
		return pl.skip(dir.path, pl.planUnit(ctx, unit, dir))
	}

	var refusalErr error
	for _, v := range versions {
		if refusalErr = pl.addStep(ctx, dir, v); refusalErr == nil {
			break
		}
	}

	sizeBefore := pl.plan.size()
	plannedNames := map[string]bool{}
	for _, name := range names {
		if plannedNames[name] {
			continue
		}
		files, err := pl.databaseAt(ctx, dir, name, names)
		for _, p := range files {
			plannedNames[path.Base(p.path)] = true
		}

		if len(files) > 0 {
			err = pl.planUnit(ctx, Database, files...)
		} else if err == nil {
			err = pl.planName(ctx, dir, name)
		}
		if err := pl.skip(path.Join(dir.path, name), err); err != nil {
			return err
		}
	}

	if pl.plan.size() > sizeBefore { // the files tell of the refusal
		refusalErr = nil
	}
	return cmp.Or(pl.skip(dir.path, refusalErr), pl.noteOmitted(dir))
}

// planDirectory plans a missing directory, which may stay empty.
func (pl *restorePlanner) planDirectory(p pathHistory, s *RestoreStep) error {
	if err := pl.requireRights(s.From.Inode, acl.MayRead|acl.MaySearch, p.path); err != nil {
		return err
	}
	ancestors, err := pl.ancestorsOf(s.From.Ino, s.From.Snapshot)
	if err != nil {
		return err
	}
	if recorded := p.recordedAncestors(); recorded != nil {
		ancestors = slices.Insert(recorded, 0, s.From.Inode)
	}
	s.dir, err = pl.targetDirAt(s.Path, ancestors)
	if err != nil {
		return err
	}
	pl.plan.Steps = append(pl.plan.Steps, s)
	return nil
}

// noteOmitted names the directories that the snapshots of dir leave out.
func (pl *restorePlanner) noteOmitted(dir pathHistory) error {
	for _, v := range dir.snapshots {
		names, err := pl.omittedFrom(v)
		if err != nil {
			return err
		}
		for _, name := range names {
			if at := path.Join(dir.path, name); !slices.Contains(pl.plan.LeftOut, at) {
				pl.plan.LeftOut = append(pl.plan.LeftOut, at)
			}
		}
	}
	return nil
}

// omittedFrom returns the names that a snapshot leaves out of a directory, if the user may list that.
func (h *FileHistory) omittedFrom(dir Version) (names []string, _ error) {
	if dir.Type != meta.Dir || len(dir.Snapshot.Excluded()) == 0 {
		return nil, nil
	}
	if ok, err := h.hasRights(dir.Inode, acl.MayRead); !ok {
		return nil, err
	}
	dirPath, _, err := h.View.PathIn(dir.Snapshot.Snapshot, meta.LiveIno(dir.Ino))
	if err != nil {
		return nil, err
	}
	omitted, err := h.View.ExcludedPaths(dir.Snapshot.Snapshot)
	for _, at := range omitted {
		if path.Dir(at) == path.Clean(dirPath) {
			names = append(names, path.Base(at))
		}
	}
	return names, err
}

// countDroppedNames returns how many of the names that a directory may have had at a time have left the trash.
func (pl *restorePlanner) countDroppedNames(dir meta.Ino, at meta.Time) (names int) {
	for _, dropped := range pl.purgedByDir[dir] {
		if dropped.Born <= at && at < dropped.Time {
			names += int(dropped.Names)
		}
	}
	return names
}

// onlyInSnapshots reports whether the inode that a snapshot has at p is gone without an entry in the trash, and may
// have existed at a time.
func (p pathHistory) onlyInSnapshots(at meta.Time) bool {
	v := p.newestInSnapshot()
	return v.Ino != 0 && v.FirstBirth() <= at && meta.LiveIno(v.Ino) != p.current.Ino && !p.current.EverReplaced() &&
		!slices.ContainsFunc(p.trashed, func(kept Version) bool { return !kept.Entry.Origin.Replaced() })
}

// noteDropped names a directory of an undone removal if the trash has dropped more of its names than snapshots have
// made up for. countBefore is the value of pl.snapshotOnlyNames before the directory was planned.
func (pl *restorePlanner) noteDropped(dir pathHistory, countBefore int) error {
	dropped := 0
	for _, v := range append([]Version{dir.current}, dir.trashed...) {
		dropped += pl.countDroppedNames(v.Ino, pl.At)
	}
	missingCount := dropped - (pl.snapshotOnlyNames - countBefore)
	if dir.lastDirectory() != 0 { // otherwise its losses have passed to its parent
		pl.snapshotOnlyNames = countBefore
	}
	if missingCount <= 0 || !pl.undoesRemoval {
		return nil
	}
	return pl.skip(dir.path, fmt.Errorf("%w (%d)", Dropped, missingCount))
}
