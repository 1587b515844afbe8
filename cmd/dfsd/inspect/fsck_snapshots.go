package inspect

import (
	"context"
	"strings"

	"dfs/fs/meta"
)

// shadows checks the bytes that only snapshots hold, of the files that were below a directory. The other bytes of
// snapshots are in live files. It names a file by the newest snapshot that has the bytes.
func (f *fsck) shadows(ctx context.Context, dir meta.Inode) error {
	if dir.Type != meta.Dir || dir.Ino.InSnapshot() {
		return nil
	}
	for after := meta.Ino(0); ; {
		v := f.in.Store.Image(0)
		files, paths, last, err := nextShadows(v, dir.Ino, after)
		v.Close()
		for i := 0; i < len(files) && err == nil; i++ {
			err = f.file(ctx, func() string { return paths[i] }, files[i])
		}
		if err != nil || last == after {
			return err
		}
		after = last
	}
}

// nextShadows returns some shadows of the files below dir, and the last one that it has looked at.
func nextShadows(v *meta.Image, dir, after meta.Ino) (files []meta.Inode, paths []string, last meta.Ino, err error) {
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
			files, paths = append(files, st), append(paths, path)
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
