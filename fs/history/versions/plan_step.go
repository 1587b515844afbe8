package versions

import (
	"context"
	"path"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// This file turns a chosen version into a step, with the directories and the attributes that it needs.

// addStep plans to restore a version of p, or returns the cause against it.
func (pl *restorePlanner) addStep(ctx context.Context, p pathHistory, v Version) error {
	step := &RestoreStep{Path: p.path, From: v, Over: p.current.Inode}
	isCopy := pl.To != ""
	if isCopy {
		step.Path = pl.copyPathFor(p.path)
		step.Over = meta.Inode{}
	}

	readable, err := pl.mayRead(ctx, p, v)
	switch {
	case err != nil:
		return err
	case !readable:
		return deniedError(p.path)
	case step.Over.Ino == 0 && v.Type == meta.Dir && pl.plan.Folder:
		return pl.planDirectory(p, step)
	case step.Over.Ino == 0 && v.Type == meta.Symlink:
	case v.Type != meta.File || (step.Over.Ino != 0 && step.Over.Type != meta.File):
		return OtherType
	case step.Over.Nlink > 1:
		return HardLinks
	}

	ancestors := p.recordedAncestors()
	if ancestors == nil {
		if ancestors, err = pl.ancestorsOf(v.dir, v.Snapshot); err != nil {
			return err
		}
	}
	step.dir, err = pl.targetDirAt(path.Dir(step.Path), ancestors)
	if err != nil {
		return err
	}

	if !isCopy && !pl.Newest && step.Over.Ino == 0 && step.dir.parent == nil && v.hasOtherNames() {
		return HardLinks
	}

	if step.Over.Ino != 0 {
		step.movedHere = pl.ID == "" && p.movedHereAfter(pl.At)
		step.attributes, err = pl.replacementAttrs(p.current, v, step.dir.existing)
	} else {
		step.attributes, err = pl.newInodeAttrs(v.Inode, step.dir.existing, isCopy)
	}
	if err != nil {
		return err
	}
	if step.dir.parent != nil {
		step.attributes.layout = step.dir.attributes.layout
	}

	if err := pl.narrowRights(ctx, p, step); err != nil {
		return err
	}
	step.mayDiffer, err = pl.mayDiffer(p, v)
	if err != nil {
		return err
	}

	pl.plan.Steps = append(pl.plan.Steps, step)
	return nil
}

func (v Version) hasOtherNames() bool { return v.Type == meta.File && v.Nlink+v.TrashEntries() > 1 }

// copyPathFor returns the path of the copy of a file, of its journal, or of a file in a folder.
func (pl *restorePlanner) copyPathFor(at string) string {
	return pl.To + strings.TrimPrefix(at, strings.TrimSuffix(pl.Path, "/"))
}

// targetDirAt returns the directory at a path if the user may create names in it. If it is missing, it is modelled on
// the first of the given ones, and its parent on the second.
func (pl *restorePlanner) targetDirAt(dirPath string, models []meta.Inode) (*targetDir, error) {
	if d := pl.dirs[dirPath]; d != nil {
		return d, nil
	}

	p, err := pl.historyOf(dirPath)
	d := &targetDir{existing: p.current.Inode, ino: p.current.Ino, name: path.Base(dirPath)}
	switch {
	case err != nil:
	case p.current.Type == meta.Dir:
		err = pl.requireRights(d.existing, acl.MayWrite|acl.MaySearch, dirPath)
	case p.current.Ino != 0 || len(models) == 0:
		err = OtherType
	default:
		d.parent, err = pl.targetDirAt(path.Dir(dirPath), models[1:])
		if err == nil {
			d.existing = d.parent.existing
			d.attributes, err = pl.newInodeAttrs(models[0], d.existing, pl.To != "")
		}
	}

	if err != nil {
		return nil, err
	}
	pl.dirs[dirPath] = d
	return d, nil
}
