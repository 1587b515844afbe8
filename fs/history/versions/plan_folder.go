package versions

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// This file walks through a folder, and decides for each name whether it needs a restore.

// planTopFolder plans a folder that the user has named.
func (pl *restorePlanner) planTopFolder(ctx context.Context, p pathHistory) (err error) {
	pl.plan.Folder = true
	pl.excludedDirs, err = pl.excludedAt(pl.At)
	if err != nil {
		return err
	}

	if _, err := pl.resolveTarget(p); err != nil {
		return err
	}
	if err := pl.checkInNoUnit(p); err != nil {
		return pl.skip(p.path, err)
	}
	if p.isRecorded() && p.then.Ino == 0 {
		return pl.explainAbsence(ctx, p)
	}

	pl.purgedByDir = map[meta.Ino][]meta.DroppedNames{}
	err = pl.View.EachDroppedNames(func(dir meta.Ino, l meta.DroppedNames) {
		pl.purgedByDir[dir] = append(pl.purgedByDir[dir], l)
	})
	if err != nil {
		return err
	}

	if err := pl.planFolder(ctx, p); err != nil || p.current.Ino != 0 || pl.plan.size() > 0 {
		return err
	}
	return pl.explainAbsence(ctx, p)
}

// planFolder plans the files below a directory.
func (pl *restorePlanner) planFolder(ctx context.Context, dir pathHistory) error {
	isElsewhere := dir.isRecorded() && dir.then.Ino != dir.current.Ino
	if isElsewhere && pl.To == "" && dir.current.Ino != 0 && dir.current.Type != meta.Dir {
		return pl.skip(dir.path, OtherType)
	}
	if away, err := pl.noteMove(ctx, dir); err != nil || away {
		return err
	}
	names, incomplete, err := pl.namesIn(dir)
	if err != nil {
		return err
	}
	pl.noteDoubt(dir.path, incomplete)
	unit, err := pl.detectRepoOrDatabase(dir)
	if err != nil {
		return err
	}

	countBefore := pl.snapshotOnlyNames
	if dir.current.Ino == 0 || (isElsewhere && pl.To != "") {
		err = pl.planMissingFolder(ctx, dir, names, unit)
	} else {
		err = pl.planPresentFolder(ctx, dir, names, unit)
	}
	if err != nil || unit != "" {
		return err
	}
	return pl.noteDropped(dir, countBefore)
}

// planPresentFolder names a database or a repository only if that has changed.
func (pl *restorePlanner) planPresentFolder(
	ctx context.Context, dir pathHistory, names []string, unit SkipCause,
) error {
	savedPlan := pl.plan
	for _, name := range names {
		if err := pl.skip(path.Join(dir.path, name), pl.planName(ctx, dir, name)); err != nil {
			return err
		}

		// Any change inside a unit undoes its steps, and the unit is named as a whole.
		if unit != "" && pl.plan.size() > savedPlan.size() {
			pl.plan = savedPlan
			return pl.skip(dir.path, unit)
		}
	}

	// No file brings the directory into a copy.
	if pl.To != "" && dir.isRecorded() && pl.plan.size() == savedPlan.size() {
		return pl.skip(dir.path, pl.addStep(ctx, dir, dir.current))
	}
	return nil
}

// namesIn returns the sorted names that a directory has or had. For incomplete, see recordedNames.
func (pl *restorePlanner) namesIn(dir pathHistory) (names []string, incomplete, err error) {
	if dir.isRecorded() {
		if names, incomplete, err = pl.recordedNames(dir); err != nil {
			return nil, nil, err
		}
	}

	names = slices.AppendSeq(names, maps.Keys(pl.tenuresByPath[dir.path]))
	for _, v := range append(dir.all(), dir.alternates...) {
		if v.Type != meta.Dir || v.Entry != nil {
			continue
		}
		more, err := pl.listNames(v, dir.path)
		if errors.Is(err, fault.Permission) && v.Snapshot != nil {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		names = append(names, more...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), trash.IsInternalName), incomplete, nil
}

// listNames returns the names of a directory in the tree or in a snapshot, if the user may list it.
func (h *FileHistory) listNames(dir Version, at string) (names []string, _ error) {
	err := h.requireRights(dir.Inode, acl.MayRead|acl.MaySearch, at)
	for after, more := meta.DirCursor(0), true; more && err == nil; {
		var list []meta.Dentry
		list, err = h.View.ListBare(dir.Ino, after, pageSize)
		for _, e := range list {
			names = append(names, e.Name)
			after = e.Cursor
		}
		more = len(list) == pageSize
	}
	return names, err
}

func (pl *restorePlanner) checkLimits(ctx context.Context, p pathHistory) error {
	if ctx.Err() != nil {
		return fault.WrapKind("restore", fault.KindOfContext(ctx), ctx.Err())
	}
	return checkSize(pl.plan.size(), p)
}

func checkSize(files int, p pathHistory) error {
	switch {
	case files >= stepsMax:
		return fault.Advise(fault.New("restore", fault.TooBig, "more than %d files have changed", stepsMax),
			"restore the folders in it one by one, or use dfsctl snapshot restore")
	case len(p.path) > pathMax:
		return fault.New("restore", fault.NameTooLong, "its path has over %d bytes", pathMax)
	}
	return nil
}

// planName plans one name of a folder. It may have been a file at one time, and a directory at another.
func (pl *restorePlanner) planName(ctx context.Context, dir pathHistory, name string) error {
	if err := pl.checkLimits(ctx, dir); err != nil {
		return err
	}
	p, err := pl.child(dir, name)
	if err != nil {
		return err
	}
	isExcluded := func(v Version) bool { return slices.Contains(pl.excludedDirs, meta.LiveIno(v.Ino)) }
	if !pl.Newest && slices.ContainsFunc(p.all(), isExcluded) {
		pl.plan.LeftOut = append(pl.plan.LeftOut, p.path)
		return nil
	}
	if p.onlyInSnapshots(pl.At) {
		pl.snapshotOnlyNames++
	}

	if p.isRecorded() {
		return pl.planRecordedName(ctx, dir, p)
	}
	pl.noteIfUnknown(p)
	if p.hadType(meta.Dir) {
		if err := pl.planFolder(ctx, p); err != nil {
			return err
		}
	}
	return pl.planFile(ctx, dir, p)
}

// planFile plans a file of a folder.
func (pl *restorePlanner) planFile(ctx context.Context, dir, p pathHistory) error {
	if pl.OnlyMissing && p.current.Ino != 0 {
		return pl.checkNotTaken(ctx, p)
	}

	v, err := pl.versionToRestore(ctx, p)
	switch {
	case v.Type == meta.Dir:
		return nil
	case errors.Is(err, NoVersion) && p.wasRemovedAsTemporary(v) && !pl.mustAccountFor(p, v):
		return nil
	case errors.Is(err, NoVersion) && errors.Is(pl.checkNoDatabase(ctx, dir, p, v), Database):
		return Database
	case err != nil:
		return err
	case v.Ino == 0:
		if p.current.Ino != 0 && p.current.Type != meta.Dir {
			pl.plan.Newer++
		}
		return nil
	}

	if stays, err := pl.staysUnchanged(ctx, p, v); stays || err != nil {
		return err
	}
	if p.wasRemovedAsTemporary(v) {
		if (v.Entry.Origin.Kind == meta.SideFile || v.Size == 0) && !pl.mustAccountFor(p, v) {
			return nil
		}
		return Temporary
	}

	if err := pl.checkNoDatabase(ctx, dir, p, v); err != nil {
		return err
	}
	if pl.To == "" && !p.isRecorded() && p.mayBeNewerThan(pl.At, v) {
		return NoVersion
	}
	return pl.addStep(ctx, p, v)
}

// wasRemovedAsTemporary reports whether p is vacant, and a program has removed v right after writing it.
func (p pathHistory) wasRemovedAsTemporary(v Version) bool {
	return p.current.Ino == 0 && v.Entry != nil && v.Entry.Origin.Temporary()
}

// mustAccountFor reports whether the plan must name a temporary file that it leaves out. It must if the file had the
// path at the time and may have had contents, because programs also remove their users' files after a write.
func (pl *restorePlanner) mustAccountFor(p pathHistory, v Version) bool {
	return p.isRecorded() && !pl.undoesRemoval && v.DataGen != 0
}

// checkNotTaken returns Taken if p was removed after the time of the plan, and has other contents now.
func (pl *restorePlanner) checkNotTaken(ctx context.Context, p pathHistory) error {
	for _, v := range p.trashed {
		removed := v.Entry.Path == p.path && !v.Entry.Origin.Replaced() && !v.Entry.Origin.Temporary()
		if !removed || v.Entry.Time <= pl.At {
			continue
		}
		if v.Type == meta.Dir && p.current.Type == meta.Dir { // the new one gets its files
			return nil
		}
		if stays, err := pl.staysUnchanged(ctx, p, v); stays || err != nil {
			return err
		}
		return Taken
	}
	return nil
}
