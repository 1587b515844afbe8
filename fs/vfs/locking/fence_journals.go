package locking

import (
	"context"
	"maps"
	"slices"
	"strings"

	"dfs/fs/meta"
)

// SQLite removes the file NAME-journal under its lock on NAME. If it has lost that lock, it would remove the journal of
// the next holder, and take its own transaction for committed. A fence normally prevents that. But no fence covers
// process 0, which stands for all programs outside the daemon's container. So their removals are tied to the handle of
// the database instead.

// ApplyUnlink is Apply for the removal of a name. If process 0 removes NAME-SUFFIX, it returns fault.Ended while that
// process's newest writable handle of NAME has failed.
func (m *Manager) ApplyUnlink(ctx context.Context, op meta.Unlink) (meta.Result, error) {
	if database := m.databaseHandleOf(ctx, op.Dir, op.Name); database != nil {
		return m.ApplyLocked(ctx, op, database)
	}
	return m.Apply(ctx, op)
}

// databaseHandleOf returns the newest writable handle that process 0 has of the file NAME, for a name of the form
// NAME-SUFFIX in dir. It returns nil if there is none, or if the caller is another process.
func (m *Manager) databaseHandleOf(ctx context.Context, dir meta.Ino, name string) *OpenFile {
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 || m.mount.Thread(ctx) != 0 {
		return nil
	}
	handles := m.mount.OpenFilesOf(m.mount.Lookup(dir, name[:dash]))
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(handles))) {
		if h := handles[id]; h.Writable && h.Opener == 0 {
			return h
		}
	}
	return nil
}
