package vfs_test

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

func TestStuckSaveKeepsItsFallbackBesideAnotherWriter(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)
		other, err := d.FS.Open(bg, ino, vfs.OpenMode{Write: true})
		must(t, err)
		defer d.FS.Release(other.Handle)

		h := d.openTruncated(t, ino)
		d.maxExtentBytes.Store(0)
		writeString(t, d.FS, h, 0, sampleText)
		_ = d.FS.Flush(bg, h) // it may succeed in a new directory
		d.FS.Release(h)
		d.requireSaveState(t, ino, meta.SaveRuns)

		d.setRoom(ampleRoom)
		time.Sleep(time.Minute)
		d.requireSaveState(t, ino, meta.SaveClosed)
	})
}
