package vfs_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// secondLog records the waits for the second replica of the log.
type secondLog struct {
	indexes []uint64
	err     error
}

func (l *secondLog) newDrive(t *testing.T, hasOneVoter bool) *fstest.Drive {
	return fstest.NewDrive(t, vfs.Options{
		HasOneVoter: func() bool { return hasOneVoter },
		SecureNames: func(_ context.Context, index uint64, _ placement.Layout) error {
			l.indexes = append(l.indexes, index)
			return l.err
		},
	})
}

func TestCloseWaitsForSecondLogOnlyAfterAChange(t *testing.T) {
	const size = 1 << 20
	type file struct {
		fs  *vfs.FS
		ino meta.Ino
		h   vfs.Handle
	}
	write := func(f file) { writeString(t, f.fs, f.h, 0, "new") }

	for name, tc := range map[string]struct {
		use   func(file)
		waits bool
	}{
		"unchanged":       {func(file) {}, false},
		"synced":          {func(f file) { write(f); must(t, f.fs.Fsync(bg, f.h)) }, false},
		"closed before":   {func(f file) { write(f); must(t, f.fs.Flush(bg, f.h)) }, false},
		"written":         {write, true},
		"flushed earlier": {func(f file) { write(f); f.fs.FlushAll(bg) }, true},
		"punched":         {func(f file) { must(t, f.fs.Fallocate(bg, f.h, vfs.Punch, 0, size, true, false)) }, true},
		"cloned": {func(f file) {
			_, err := f.fs.CopyRange(bg, f.h, 0, f.h, size, size, false)
			must(t, err)
		}, true},
		"truncated": {func(f file) {
			_, err := f.fs.Open(bg, f.ino, vfs.OpenMode{Write: true, Trunc: true})
			must(t, err)
		}, true},
	} {
		var log secondLog
		d := log.newDrive(t, true)
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, strings.Repeat("x", size))
		must(t, d.FS.Fsync(bg, h))
		opened, err := d.FS.Open(bg, ino, vfs.OpenMode{Read: true, Write: true})
		must(t, err)
		tc.use(file{d.FS, ino, opened.Handle})
		log.indexes = nil

		must(t, d.FS.Flush(bg, opened.Handle))

		if waited := len(log.indexes) > 0; waited != tc.waits {
			t.Errorf("%s: the close has waited: %v, want %v", name, waited, tc.waits)
		}
	}
}

func TestWriteBackCloseDoesNotWaitForSecondLog(t *testing.T) {
	var log secondLog
	d := log.newDrive(t, true)
	dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
	must(t, err)

	for name, size := range map[string]int{"inline": 10, "delayed": 100_000} {
		_, opened, err := d.FS.Create(bg, vfs.Caller{}, dir.Inode.Ino, name, 0o644, vfs.OpenMode{Write: true}, nil)
		must(t, err)
		writeString(t, d.FS, opened.Handle, 0, strings.Repeat("x", size))
		must(t, d.FS.Flush(bg, opened.Handle))
	}

	if len(log.indexes) > 0 {
		t.Errorf("the close has waited for the entries %v", log.indexes)
	}
}

func TestCloseWithSeveralVotersDoesNotWaitForSecondLog(t *testing.T) {
	var log secondLog
	d := log.newDrive(t, false)
	_, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "new")

	must(t, d.FS.Flush(bg, h))

	if len(log.indexes) > 0 {
		t.Errorf("the close has waited for the entries %v", log.indexes)
	}
}

func TestCloseFailsUntilSecondLogHasItsCommit(t *testing.T) {
	log := secondLog{err: fault.CutOff}
	d := log.newDrive(t, true)
	_, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "new")

	for range 2 { // as for two descriptors of one handle
		if err := d.FS.Flush(bg, h); !errors.Is(err, fault.CutOff) {
			t.Errorf("got %v, want the error of the wait", err)
		}
	}

	log.err = nil
	must(t, d.FS.Flush(bg, h))
}
