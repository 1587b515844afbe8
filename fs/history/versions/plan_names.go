package versions

import (
	"context"
	"errors"
	"path"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// This file names the paths that have moved since the time of a plan, and those whose names of that time are unknown.

// doubtError is a cause with the details that follow its text.
type doubtError struct {
	cause   SkipCause
	details string
}

func (d doubtError) Error() string { return d.cause.Error() + ": " + d.details }
func (d doubtError) Unwrap() error { return d.cause }

var (
	errUnknownName   = doubtError{OtherTime, "its name may have changed since then"}
	errUnknownNames  = doubtError{OtherTime, "names in it may have changed since then, and no record of that is kept"}
	errYoungerFolder = doubtError{OtherFolder, "this one was created later"}
	errOtherPath     = doubtError{OtherTime, "it had another path then"}
)

// walkToRequested returns the history of the requested path at the time of the plan. isPlanned is false if the path or
// a directory above it has moved, so that there is nothing more to do.
func (pl *restorePlanner) walkToRequested(ctx context.Context) (p pathHistory, isPlanned bool, err error) {
	pl.past, err = pl.trashView.PastAt(ctx, pl.At)
	if err != nil {
		return p, false, err
	}
	pl.restoreTime = pl.At

	var way []pathHistory
	p, err = pl.walk(pl.Path, func(step pathHistory) { way = append(way, step) })
	if err == nil {
		pl.undoesRemoval, err = pl.isBeforeRemoval(ctx, p)
	}
	if err != nil {
		return p, false, err
	}

	for _, step := range way {
		pl.noteIfUnknown(step)
		if step.isRecorded() && step.then.Hidden {
			return p, false, unknownAtTimeError(p.path)
		}
		if pl.staysWhereItIs(step) {
			return p, false, pl.skipMoved(ctx, step)
		}
	}

	switch {
	case !p.isRecorded():
	case p.then.followed && pl.To != "":
		pl.noteDoubt(p.path, errOtherPath)
	case p.then.Ino == 0 && p.current.Type == meta.Dir:
		pl.noteDoubt(p.path, errYoungerFolder)
	}
	return p, true, nil
}

// isBeforeRemoval reports whether the plan only brings back a removed folder, whatever paths its directories had. Such
// a plan is asked for by the instant before the removal.
func (pl *restorePlanner) isBeforeRemoval(ctx context.Context, p pathHistory) (bool, error) {
	i := slices.IndexFunc(p.trashed, func(v Version) bool { return v.Entry.Path == p.path && v.Replaced > pl.At })
	if p.current.Ino != 0 || i < 0 || p.trashed[i].Type != meta.Dir {
		return false, nil
	}
	began, err := pl.trashView.RemovalBegan(ctx, *p.trashed[i].Entry)
	return began == pl.At+1, err
}

// staysWhereItIs reports whether the occupant of p gives nothing to the plan. A restore in place undoes no move, and
// none takes a file from a place that is closed to the user.
func (pl *restorePlanner) staysWhereItIs(p pathHistory) bool {
	return p.isRecorded() && (p.then.isClosed() || (pl.To == "" && p.hasMoved() && p.current.Ino == 0))
}

// skipMoved names p, whose occupant is elsewhere.
func (pl *restorePlanner) skipMoved(ctx context.Context, p pathHistory) error {
	switch {
	case p.then.Hidden:
		dir := skipFor(path.Dir(p.path), Denied)
		if !slices.Contains(pl.plan.Skips, dir) {
			pl.plan.Skips = append(pl.plan.Skips, dir)
		}
		return nil
	case p.then.removed:
		return pl.skip(p.path, Denied)
	case p.then.isClosed():
		return pl.skip(p.path, &MovedError{})
	case p.then.inMoved && p.path != pl.Path: // its directory is named
		return nil
	}

	m, err := pl.locateMoved(ctx, p.then.Inode)
	if err != nil {
		return err
	}
	return pl.skip(p.path, m)
}

// planAtNewPath plans a directory that has moved within the requested folder. Its files get their contents there.
func (pl *restorePlanner) planAtNewPath(ctx context.Context, dir *occupant) error {
	if dir.Type != meta.Dir || dir.isClosed() || dir.inMoved {
		return nil
	}
	newPath, err := pl.trashView.PathOf(dir.Ino)
	if err != nil || !fspath.IsWithin(newPath, pl.Path) {
		return err
	}
	p, err := pl.historyOf(newPath)
	if err != nil || !p.isRecorded() || !p.then.followed || p.then.Ino != dir.Ino {
		return err
	}
	return pl.skip(newPath, pl.planFolder(ctx, p))
}

// planRecordedName plans a name whose occupant is known.
func (pl *restorePlanner) planRecordedName(ctx context.Context, dir, p pathHistory) error {
	if pl.staysWhereItIs(p) {
		if err := pl.skipMoved(ctx, p); err != nil {
			return err
		}
		return pl.planAtNewPath(ctx, p.then)
	}

	switch {
	case p.then.Type == meta.Dir:
		return pl.planFolder(ctx, p)
	case p.then.Ino != 0:
		return pl.planFile(ctx, dir, p)
	}
	return pl.countNewer(ctx, p.current, p.path)
}

// countNewer counts the files at and below v that were created after the time.
func (pl *restorePlanner) countNewer(ctx context.Context, v Version, at string) error {
	if v.Ino == 0 || v.Created() <= pl.At {
		return nil
	}
	if v.Type != meta.Dir {
		pl.plan.Newer++
		return nil
	}
	if ok, err := pl.hasRights(v.Inode, acl.MayRead|acl.MaySearch); !ok {
		return err
	}
	if err := pl.checkLimits(ctx, pathHistory{path: at}); err != nil {
		return err
	}

	names, err := pl.listNames(v, at)
	for _, name := range names {
		entry, err := pl.lookup(v, name)
		if err == nil {
			err = pl.countNewer(ctx, entry, path.Join(at, name))
		}
		if err != nil {
			return err
		}
	}
	return err
}

// recordedNames returns the names that the occupant of dir may have had besides its present ones. incomplete is the
// doubt if it may have had further ones.
func (pl *restorePlanner) recordedNames(dir pathHistory) (names []string, incomplete, _ error) {
	o := dir.then
	if o.now.Ino != 0 {
		if err := pl.requireRights(o.Inode, acl.MayRead|acl.MaySearch, dir.path); err != nil {
			return nil, nil, err
		}
	}
	names, unknown, err := pl.past.ChangedNames(pl.ctx, o.Ino)
	if err != nil || unknown == trash.Known {
		return names, nil, err
	}

	incomplete = errUnknownNames
	if unknown == trash.EntryDropped {
		incomplete = Dropped
	}
	states, err := pl.laterStatesOf(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, state := range states {
		more, err := pl.listNames(state, dir.path)
		if errors.Is(err, fault.Permission) {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		names = append(names, more...)
		if pl.listsNamesOfThen(state) {
			incomplete = nil
		}
	}
	return names, incomplete, nil
}

// noteIfUnknown names p if it is unknown which inode had it.
func (pl *restorePlanner) noteIfUnknown(p pathHistory) {
	switch {
	case p.then == nil || p.then.Unknown == trash.Known:
	case p.isFolder():
		pl.noteDoubt(p.path, OtherFolder)
	default:
		pl.noteDoubt(p.path, errUnknownName)
	}
}

// noteDoubt names a path, unless it lies in the last one that was named. Plans walk depth first, so these are the
// topmost ones.
func (pl *restorePlanner) noteDoubt(at string, doubt error) {
	named := pl.plan.doubts
	if doubt != nil && !pl.undoesRemoval && (len(named) == 0 || !fspath.IsWithin(at, named[len(named)-1].Path)) {
		pl.plan.doubts = append(named, skipFor(at, doubt))
	}
}
