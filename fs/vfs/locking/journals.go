package locking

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

// ApplyUnlink is Apply for the removal of a name.
func (m *Manager) ApplyUnlink(ctx context.Context, op meta.Unlink) (meta.Result, error) {
	if database := m.databaseOf(ctx, op.Dir, op.Name); database != nil {
		return m.ApplyLocked(ctx, op, database)
	}
	return m.Apply(ctx, op)
}

// databaseOf returns the newest handle of the database to which a name belongs, if the caller is process 0. Otherwise
// it returns nil.
func (m *Manager) databaseOf(ctx context.Context, dir meta.Ino, name string) *OpenFile {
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
