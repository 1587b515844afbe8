package vfs

import (
	"context"
	"maps"
	"slices"
	"strings"

	"dfs/fs/meta"
	"dfs/fs/trash/origin"
)

// SQLite removes the files beside a database by name, under its lock on the database. A program that has slept and
// lost that lock would remove those of the next holder, and take its own transaction for committed.
var journalSuffixes = []string{"-journal", "-wal", "-shm"}

// databaseOf returns the caller's newest handle of the database to which a name belongs, or nil.
func (lk *locker) databaseOf(ctx context.Context, dir meta.Ino, name string) *handle {
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 || !slices.Contains(journalSuffixes, name[dash:]) {
		return nil
	}
	handles, caller := lk.fs.files.handlesOf(lk.fs.inoOf(dir, name[:dash])), threadOf(ctx)
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(handles))) {
		if h := handles[id]; h.mode.Write && sameProcess(h.mode.PID, caller) {
			return h
		}
	}
	return nil
}

func sameProcess(a, b uint32) bool { return a == b || origin.Describe(a).ID == origin.Describe(b).ID }
