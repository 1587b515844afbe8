package check

import (
	"context"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/caps"
)

// trashPart is about the number of paths from the trash that Fsck holds at once.
var trashPart = caps.New("fsck trash", 1<<17, 2)

// eachShadow visits the bytes that only snapshots hold, of the files that were below a directory. The other bytes of
// snapshots are in live files. It names a file by the newest snapshot that has the bytes.
func (c Checker) eachShadow(dir meta.Inode, visit fileVisitor) error {
	if dir.Type != meta.Dir || dir.Ino.InSnapshot() {
		return nil
	}
	for after := meta.Ino(0); ; {
		v := c.Store.FullView(0)
		files, paths, last, err := nextShadows(v, dir.Ino, after)
		v.Close()
		for i := 0; i < len(files) && err == nil; i++ {
			err = visit(pathNode{base: paths[i]}, files[i], false)
		}
		if err != nil || last == after {
			return err
		}
		after = last
	}
}

// nextShadows returns some shadows of the files below dir, and the last one that it has looked at.
func nextShadows(
	v *meta.StateView, dir, after meta.Ino,
) (files []meta.Inode, paths []string, last meta.Ino, err error) {
	top, err := v.Path(dir)
	if err != nil {
		return nil, nil, after, err
	}

	inos, err := v.AllShadows(after, 256)
	for _, after = range inos {
		var st meta.Inode
		var path string
		if err == nil {
			st, err = v.Stat(after)
		}
		if err == nil {
			path, err = v.Path(after)
		}
		if path == "" && dir == meta.Root { // the names of a file from before an update may be unknown
			path = "/" + meta.SnapshotsName
		}
		if err == nil && wasBelow(path, top) {
			files = append(files, st)
			paths = append(paths, path)
		}
	}
	return files, paths, after, err
}

// wasBelow reports whether the file at a path in a snapshot was below the directory top.
func wasBelow(path, top string) bool {
	dir, rest, in := strings.Cut(path+"/", "/"+meta.SnapshotsName+"/")
	_, below, _ := strings.Cut(rest, "/")
	return in && strings.HasPrefix(dir+"/"+below, strings.TrimSuffix(top, "/")+"/")
}

// eachInTrash visits the files that were removed below a directory, and that only the trash keeps. It divides a large
// trash into parts by the numbers of the inodes.
func (c Checker) eachInTrash(ctx context.Context, dir meta.Inode, visit fileVisitor) error {
	v := c.Store.FullView(0)
	t, err := v.Trash()
	v.Close()
	parts := meta.Ino(1)
	for trashPart.Full(int(t.Entries / uint64(parts))) {
		parts++
	}
	for part := meta.Ino(0); part < parts && err == nil; part++ {
		err = c.eachInTrashPart(ctx, dir, func(i meta.Ino) bool { return i%parts == part }, visit)
	}
	return err
}

func (c Checker) eachInTrashPart(
	ctx context.Context, dir meta.Inode, inPart func(meta.Ino) bool, visit fileVisitor,
) error {
	var paths []string
	var inos []meta.Ino
	v := c.Store.FullView(0)
	err := filesInTrash(ctx, v, dir, inPart, func(path string, st meta.Inode) error {
		paths = append(paths, path)
		inos = append(inos, st.Ino)
		return nil
	})
	v.Close()

	for i := 0; i < len(inos) && err == nil; i++ {
		v := c.Store.FullView(0)
		st, statErr := v.Stat(inos[i])
		v.Close()
		err = ignoreNotExist(statErr)
		if statErr == nil {
			err = visit(pathNode{base: paths[i]}, st, true)
		}
	}
	return err
}

// filesInTrash calls fn for the files that only the trash keeps and that were removed below a directory, once for each.
// If only is not nil, it selects among them.
func filesInTrash(
	ctx context.Context, v *meta.StateView, dir meta.Inode, only func(meta.Ino) bool,
	fn func(path string, st meta.Inode) error,
) error {
	t, err := v.Trash()
	if err != nil || t.Blocks == 0 || dir.Type != meta.Dir || dir.Ino.InSnapshot() {
		return err
	}

	browser, err := trash.Open(ctx, v, acl.Subject{})
	if err != nil {
		return err
	}
	top, err := browser.PathOf(dir.Ino)
	if err != nil {
		return err
	}

	seen := map[meta.Ino]bool{}
	return browser.Each(ctx, top, func(entry trash.PathEntry) error {
		if entry.Type != meta.File || seen[entry.Ino] || (only != nil && !only(entry.Ino)) {
			return nil
		}
		st, err := v.Stat(entry.Ino)
		if err != nil || !st.InTrash() {
			return err
		}
		seen[entry.Ino] = true
		return fn(entry.Path, st)
	})
}
