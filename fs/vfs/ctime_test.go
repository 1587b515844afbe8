package vfs_test

import (
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// ETags and backup programs rely on this. The first rounds change a delegated file, and the others a closed one.
func TestWriteAdvancesCtimeDespiteASlowClock(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	now := time.Now()
	fs := d.NewPlainFS(vfs.Options{Now: func() time.Time { return now }})
	ino, h := createFile(t, fs, "f")
	backdate := meta.SetAttr{Mask: meta.SetMtime, Mtime: 5, Time: meta.Time(now.Add(time.Second).UnixNano())}
	before, err := fs.Setattr(bg, ino, backdate)
	must(t, err)
	backdate.Time = meta.Time(now.UnixNano())

	for i, text := range []string{"a", "b", "c", "d"} {
		writeString(t, fs, h, 0, text)
		after, err := fs.Setattr(bg, ino, backdate)
		must(t, err)
		if after.Inode.Ctime <= before.Inode.Ctime || after.Inode.Mtime != backdate.Mtime {
			t.Errorf("round %d: ctime %d after %d, mtime %d", i,
				after.Inode.Ctime, before.Inode.Ctime, after.Inode.Mtime)
		}
		if i > 0 {
			must(t, fs.Flush(bg, h))
		}
		if before, err = fs.Getattr(bg, ino); err != nil || before.Inode.Ctime != after.Inode.Ctime {
			t.Errorf("round %d: the close moved the ctime from %d to %d, %v", i,
				after.Inode.Ctime, before.Inode.Ctime, err)
		}
	}
}
