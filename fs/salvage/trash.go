package salvage

import (
	"context"
	"path"
	"strings"

	"dfs/blockstore"
	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// trashName is the directory of the target that has the files of the trash.
const trashName = "dfs-salvage.trash"

// forEachTrashFile calls fn for everything but directories that was removed below Options.Only, and is not in the tree
// under another name. The path is relative to that directory.
func (c *treeCopier) forEachTrashFile(
	ctx context.Context, fn func(entry trash.PathEntry, path string, st meta.Inode) error,
) error {
	v := c.drive.view
	top := path.Join("/", c.opts.Only)
	var err error
	if c.drive.gaps.hitsGapDuring(func() {
		var view *trash.UserView
		if view, err = trash.Open(ctx, v, acl.Subject{}); err != nil {
			return
		}
		err = view.Each(ctx, top, func(entry trash.PathEntry) error {
			st := c.drive.stat(entry.Ino, 0)
			if entry.Type == meta.Dir || entry.Path == top || st.Nlink > 0 {
				return nil
			}
			return fn(entry, strings.TrimPrefix(entry.Path[len(top):], "/"), st)
		})
	}) && c.opts.Trash && c.target.copyStarted {
		c.report.addDoubt("files of the trash may be missing, because %s", damagedMetadataCause)
	}
	return err
}

// measureTrash adds the trash to the bytes to copy. If it is not wanted, the report says how to get it.
func (c *treeCopier) measureTrash(ctx context.Context) error {
	files := 0
	bytes := int64(0)
	err := c.forEachTrashFile(ctx, func(_ trash.PathEntry, _ string, st meta.Inode) error {
		files++
		bytes += min(int64(st.Blocks)*blockstore.Size, st.Size)
		return nil
	})
	switch {
	case c.opts.Trash:
		c.totalBytes += bytes
		return err
	case files > 0:
		c.report.addNote("the trash has removed files (%d), which only --trash copies", files)
	}
	return nil // damage in the trash must not keep the other files from being saved
}

// copyTrash copies the files of the trash under their old paths. Each name gets the ID of its entry, because a path may
// have several. The directories are private, because those in the trash may have had other rights each time.
func (c *treeCopier) copyTrash(ctx context.Context) error {
	created := map[string]string{} // directories in the target, by their paths in the trash
	var ensureDir func(rel string, ino meta.Ino) (string, error)
	ensureDir = func(rel string, ino meta.Ino) (to string, err error) {
		if to = created[rel]; to != "" {
			return to, nil
		}
		dirEntry := targetEntry{dir: ".", name: trashName, ino: ino}
		if rel != "." {
			dirEntry.dir, err = ensureDir(path.Dir(rel), ino)
			if err != nil {
				return "", err
			}
			dirEntry.name = path.Base(rel)
		}
		created[rel], err = c.target.createEntry(dirEntry, c.target.mkdir)
		return created[rel], err
	}

	return c.forEachTrashFile(ctx, func(entry trash.PathEntry, rel string, st meta.Inode) error {
		dir, err := ensureDir(path.Dir(rel), entry.Dir)
		if err != nil {
			return c.recordFailure(LostFile{Path: printable(entry.Path) + " (in the trash)"}, err)
		}

		name := entry.Name[:min(len(entry.Name), meta.NameMax-32)] + "@" + trash.ID(entry.Key)
		changed := c.report.Changed // a removal is no change of the files that the report speaks of
		defer func() { c.report.Changed = changed }()
		return c.copyEntry(ctx, st, "/"+rel+" (in the trash)", targetEntry{dir: dir, name: name, ino: entry.Ino})
	})
}
