package vfs

import (
	"context"
	"maps"
	"slices"
	"strings"

	"dfs/fs/meta"
)

// No fence covers process 0, which stands for all programs outside the daemon's container. But SQLite removes the file
// NAME-journal under its lock on NAME. If it has lost that lock, it would remove the journal of the next holder, and
// take its own transaction for committed.

// databaseOf returns the newest handle of the database to which a name belongs, if the caller is process 0. Otherwise
// it returns nil.
func (lk *locker) databaseOf(ctx context.Context, dir meta.Ino, name string) *handle {
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 || threadOf(ctx) != 0 {
		return nil
	}
	handles := lk.fs.files.handlesOf(lk.fs.inoOf(dir, name[:dash]))
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(handles))) {
		if h := handles[id]; h.mode.Write && h.mode.PID == 0 {
			return h
		}
	}
	return nil
}
