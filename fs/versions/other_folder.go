package versions

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
)

// A restore follows a folder, and not its name. This file names the folders that are known to have got their paths
// after the time of the restore. It changes no step of the plan.

// checkRequestedFolders names the topmost folder at or above the requested path that was moved after the time. Without
// one, it names the requested folder if that is younger, unless the trash has the one whose place it has taken.
func (pl *restorePlanner) checkRequestedFolders(ctx context.Context, requested pathHistory) error {
	if undoes, err := pl.undoesRemoval(ctx, requested); err != nil || undoes {
		return err
	}
	pl.namesOtherFolders = true

	p, err := pl.historyOf("/")
	if err != nil {
		return err
	}
	for name := range strings.FieldsFuncSeq(path.Dir(requested.path), isSlash) {
		if p, err = pl.child(p, name); err != nil {
			return err
		}
		pl.noteIfMovedHere(p)
	}
	pl.noteIfMovedHere(requested)

	isYounger := requested.current.Type == meta.Dir && requested.current.Btime > pl.At
	hadPath := func(v Version) bool { return v.Type == meta.Dir && v.Btime <= pl.At && pl.At < v.Replaced }
	if isYounger && !slices.ContainsFunc(requested.trashed, hadPath) {
		pl.noteOtherFolder(requested.path, "this one was created later")
	}
	return nil
}

// undoesRemoval reports whether the plan only brings back removed files, whatever paths their folders had. The copy of
// a removed folder is asked for by the instant before its removal.
func (pl *restorePlanner) undoesRemoval(ctx context.Context, p pathHistory) (bool, error) {
	_, removed := p.entriesAround(pl.At)
	if pl.OnlyMissing || p.current.Ino != 0 || removed.Type != meta.Dir {
		return pl.OnlyMissing, nil
	}
	began, err := pl.trashView.RemovalBegan(ctx, *removed.Entry)
	return began == pl.At+1, err
}

// noteIfMovedHere names p if it has or had a folder that existed at the time, and was moved later.
func (pl *restorePlanner) noteIfMovedHere(p pathHistory) {
	movedLater := func(v Version) bool { return v.MovedAt != 0 && v.Btime <= pl.At && pl.At < v.MovedAt }
	if slices.ContainsFunc(p.all(), movedLater) {
		pl.noteOtherFolder(p.path, "this one was renamed or moved later")
	}
}

// noteOtherFolder names a folder, unless it lies in the last one that was named. Plans walk depth first, so these are
// the topmost ones.
func (pl *restorePlanner) noteOtherFolder(dir, why string) {
	if !pl.namesOtherFolders {
		return
	}

	named := pl.plan.otherFolders
	if len(named) == 0 || !isWithin(named[len(named)-1].Path, dir) {
		pl.plan.otherFolders = append(named, skipFor(dir, fmt.Errorf("%w: %s", OtherFolder, why)))
	}
}
