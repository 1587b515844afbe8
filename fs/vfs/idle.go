package vfs

import (
	"slices"

	"dfs/fs/meta"
)

// IsUnused reports whether the mount may become idle: it has no locks, no reservations, no open file without a name,
// and no bytes that wait for a flush. Other open files and directories do not count.
func (f *FS) IsUnused() bool {
	return f.locks.Idle() && !f.AnyUnflushed() && len(f.OpenOrphans()) == 0
}

// HasOpenFileOver reports whether a program has a file open whose committed size is above size.
func (f *FS) HasOpenFileOver(size int64) (found bool) {
	open := f.OpenInodes()
	_ = f.withNewest(func(v meta.View) error { // without a state, no file has been read
		found = slices.ContainsFunc(open, func(ino meta.Ino) bool {
			st, err := v.Stat(ino)
			return err == nil && st.Type == meta.File && st.Size > size
		})
		return nil
	})
	return found
}
