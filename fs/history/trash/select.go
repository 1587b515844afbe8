package trash

import (
	"context"
	"slices"
	"strings"

	"dfs/fs/meta"
	"dfs/net/fspath"
)

// Each calls fn for the entries at a path and below it that the user may see, the oldest first. The path is clean and
// absolute.
func (v *UserView) Each(ctx context.Context, path string, fn func(PathEntry) error) error {
	return v.EachNear(ctx, path, Focus{Path: path}, fn)
}

// Focus is the part of the trash that concerns a path: the entries of the directories on the way to it and below it.
// Versions of its files belong to it wherever they are.
type Focus struct {
	Path      string
	IsVersion func(meta.TrashEntry) bool // is asked only about entries with a successor; nil: there are none
}

// EachNear is Each, but may leave out the entries outside of a focus. Those cost next to nothing.
func (v *UserView) EachNear(ctx context.Context, path string, focus Focus, fn func(PathEntry) error) error {
	selected := selection{path: path, focus: focus, order: oldestFirst}
	return v.forEachAll(ctx, selected, func(it PathEntry, visible bool) (bool, error) {
		if !visible {
			return true, nil
		}
		return true, fn(it)
	})
}

// selection chooses the entries at a path and below it, and all versions of some files.
type selection struct {
	path  string
	files []meta.Inode
	focus Focus // the zero value has all entries
	order order
}

// forEachAll calls fn for the selected entries, also for those that the user may not see, until it returns false.
func (v *UserView) forEachAll(
	ctx context.Context, s selection, fn func(it PathEntry, visible bool) (more bool, err error),
) error {
	path := strings.TrimSuffix(s.path, "/")
	visit := decoded(func(e meta.TrashEntry) (bool, error) {
		entry, err := v.newEntry(e)
		if !entry.isWithin(path) {
			entry = entry.asRemoved()
		}
		wanted := entry.isWithin(path) || slices.ContainsFunc(s.files, e.VersionOf)
		if err == nil && !wanted && len(s.files) > 0 && entry.Path == path+BackupSuffix {
			wanted, err = v.IsBackup(entry)
		}
		if err != nil || !wanted {
			return true, err
		}
		visible, err := v.maySee(entry)
		if err != nil {
			return false, err
		}
		return fn(entry, visible)
	})
	return v.forEachStored(ctx, s.order, v.onlyInFocus(s.focus, visit))
}

// onlyInFocus returns a visitor that passes on the entries in a focus. It reads no inodes within removed trees that lie
// outside.
func (v *UserView) onlyInFocus(focus Focus, visit visitor) visitor {
	path := strings.TrimSuffix(focus.Path, "/")
	if path == "" || strings.HasPrefix(path, lostDirPrefix) { // such a path does not follow from its parent's
		return visit
	}

	known := map[meta.Ino]bool{}
	var hasDir func(meta.Ino) (bool, error)
	hasDir = func(dir meta.Ino) (bool, error) {
		if inFocus, ok := known[dir]; ok {
			return inFocus, nil
		}
		known[dir] = false
		if e, removed := v.removedDirs[dir]; removed {
			if inFocus, err := hasDir(e.Dir); !inFocus {
				return false, err
			}
		}
		d, err := v.lookupDir(dir)
		known[dir] = fspath.IsWithin(d.path, path) || fspath.IsWithin(path, d.path)
		return known[dir], err
	}

	return func(stored meta.StoredTrashEntry) (bool, error) {
		head, err := stored.Head()
		if err != nil {
			return false, err
		}
		inFocus, err := hasDir(head.Dir)
		if err == nil && !inFocus && head.HasSuccessor && focus.IsVersion != nil {
			var e meta.TrashEntry
			e, err = stored.Decode()
			inFocus = focus.IsVersion(e)
		}
		if err != nil || !inFocus {
			return true, err
		}
		return visit(stored)
	}
}
