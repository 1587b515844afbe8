// Package sharing converts the files of a directory when it becomes a shared folder, or stops being one.
package sharing

import (
	"cmp"
	"context"
	"time"

	"dfs/fs/acl"
	"dfs/fs/descent"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// FolderPermsConversion is one such change. Call Survey, and Run once the user has agreed to its findings.
type FolderPermsConversion struct {
	Top    meta.Inode // the directory, with the mark and the group that all inodes shall get
	Newest func() (*meta.StateView, error)
	Apply  func(context.Context, meta.Op) error // it must end the delegations of the op's inodes

	knownPrivate map[meta.Ino]bool // the private inodes that the survey has found
}

// PermsChangePreview is the result of a survey.
type PermsChangePreview struct {
	Changed int
	Private PathSample // changed inodes that the group cannot read yet
	Linked  PathSample // files that keep their rights, because they have several names
}

// PathSample is a number of files, and the paths of the first ones.
type PathSample struct {
	Count int
	Paths []string
}

// Run converts the folder, and returns its new stage. After an error, a new FolderPermsConversion completes the work.
func (c *FolderPermsConversion) Run(ctx context.Context) (meta.SharingStage, error) {
	begin := meta.SharingBegins
	end := meta.FullyShared
	if c.Top.Shared == 0 {
		begin = meta.SharingEnds
		end = meta.NotShared
	}

	err := c.setStage(ctx, begin)
	for found := true; found && err == nil; { // programs may create and move files during a pass
		found, err = c.convertPass(ctx)
	}
	if err == nil {
		err = c.setStage(ctx, end)
	}
	return end, err
}

// Member returns a user who has only the rights of the group.
func (c *FolderPermsConversion) Member() acl.Subject {
	return acl.Subject{UID: acl.NoID, In: func(gid uint32) bool { return gid == c.Top.GID }}
}

// eachUnconverted calls fn for the inodes that differ from the aim. A directory comes before its entries.
func (c *FolderPermsConversion) eachUnconverted(
	ctx context.Context, v *meta.StateView, fn func(*descent.Walker, meta.Dentry) error,
) error {
	top, err := v.Stat(c.Top.Ino)
	if err != nil {
		return err
	}
	d := descent.Walker{List: v.List}
	_, err = d.Run(meta.Dentry{Name: ".", Inode: top}, func(e meta.Dentry) (bool, error) {
		if ctx.Err() != nil || e.Inode.IsSharedLike(&c.Top) || (c.Top.Shared == 0 && e.Inode.Shared != c.Top.Ino) {
			return true, fault.WrapKind("shared", fault.Canceled, ctx.Err())
		}
		return true, fn(&d, e)
	})
	return err
}

// Survey counts the inodes that Run would change or skip. Each PathSample gets at most maxPaths paths.
func (c *FolderPermsConversion) Survey(
	ctx context.Context, v *meta.StateView, maxPaths int,
) (result PermsChangePreview, err error) {
	c.knownPrivate = map[meta.Ino]bool{}
	err = c.eachUnconverted(ctx, v, func(d *descent.Walker, e meta.Dentry) error {
		addTo := func(sample *PathSample) {
			sample.Count++
			if len(sample.Paths) < maxPaths {
				sample.Paths = append(sample.Paths, d.Path(e.Name))
			}
		}

		if e.Inode.Ino != c.Top.Ino && !e.Inode.CanShareLike(&c.Top) {
			if e.Inode.Type == meta.File {
				addTo(&result.Linked)
			}
			return nil
		}

		result.Changed++
		private, err := c.isPrivate(v, e.Inode)
		if private {
			c.knownPrivate[e.Inode.Ino] = true
			addTo(&result.Private)
		}
		return err
	})
	return result, err
}

// isPrivate reports whether the group cannot read n yet. An empty directory hides nothing.
func (c *FolderPermsConversion) isPrivate(v *meta.StateView, n meta.Inode) (bool, error) {
	if c.Top.Shared == 0 || (n.Type == meta.Dir && n.Size == 0) {
		return false, nil
	}
	want := uint32(acl.MayRead)
	if n.Type == meta.Dir {
		want |= acl.MaySearch
	}
	if n.GID == c.Top.GID && n.Mode == n.SharedMode() && n.Mode>>6&want != want {
		return false, nil // it is closed to its owner too, and keeps its rights
	}
	file, err := v.Access(n)
	return err != nil || !file.May(c.Member(), want), err
}

// convertPass converts the inodes of one view, and reports whether it has found any. It fails at its end if it had to
// leave out a private one that the survey has not seen.
func (c *FolderPermsConversion) convertPass(ctx context.Context) (found bool, err error) {
	v, err := c.Newest()
	if err != nil {
		return false, err
	}
	defer v.Close()

	var entries []meta.NameChange
	var newPrivateErr error
	send := func() error {
		op := meta.ApplyFolderSharingToFiles{Entries: entries, Time: meta.Time(time.Now().UnixNano())}
		entries = nil
		found = true
		return c.Apply(ctx, op)
	}

	err = c.eachUnconverted(ctx, v, func(d *descent.Walker, e meta.Dentry) error {
		switch private, err := c.isPrivate(v, e.Inode); {
		case e.Inode.Ino == c.Top.Ino || e.Inode.Shared == e.Inode.Ino:
			return fault.New("shared", fault.Conflict, "another command has changed the folder meanwhile")
		case err != nil || !e.Inode.CanShareLike(&c.Top):
			return err
		case private && !c.knownPrivate[e.Inode.Ino]:
			newPrivateErr = fault.New("shared", fault.Conflict, "%q has appeared meanwhile, and is private",
				d.Path(e.Name))
			return nil
		}
		entries = append(entries, meta.NameChange{Dir: d.Dir(), Name: e.Name, Child: e.Inode.Ino})
		if len(entries) < meta.SharingEntriesMax {
			return nil
		}
		return send()
	})

	if err == nil && len(entries) > 0 {
		err = send()
	}
	return found, cmp.Or(err, newPrivateErr)
}

// setStage takes the folder to a stage.
func (c *FolderPermsConversion) setStage(ctx context.Context, stage meta.SharingStage) error {
	folder := meta.SharedFolder{Dir: c.Top.Ino, GID: c.Top.GID, Stage: stage}
	return c.Apply(ctx, meta.SetFolderSharingStage{Folder: folder, Time: meta.Time(time.Now().UnixNano())})
}
