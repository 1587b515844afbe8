package vfs

import (
	"context"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// LookupSpelling returns how a directory spells name if case does not matter: name itself if it exists, or else a name
// that differs only in case. It returns fault.NotExist if there is no such name or directory, and fault.NotDir if dir
// is a file.
func (f *FS) LookupSpelling(ctx context.Context, dir meta.Ino, name string) (real string, err error) {
	_, err = f.readWithDeadline(ctx, coherence.List(dir), func(v meta.View) (err error) {
		_, real, err = v.LookupFold(dir, name)
		return err
	})
	return real, err
}
