package vfs_test

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

func TestAStuckSaveKeepsItsFallbackBesideAnotherWriter(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)
		other, err := d.FS.Open(bg, ino, vfs.OpenMode{Write: true})
		must(t, err)
		defer d.FS.Release(other.Handle)

		h := d.empty(t, ino)
		d.takes.Store(0)
		put(t, d.FS, h, 0, essay)
		_ = d.FS.Flush(bg, h) // it may succeed in a new directory
		d.FS.Release(h)
		d.saveIs(t, ino, meta.SaveRuns)

		d.leave(plenty)
		time.Sleep(time.Minute)
		d.saveIs(t, ino, meta.SaveClosed)
	})
}
