package vfs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// A log that gets a line every half second is committed every few seconds, not line by line.
func TestBusyFileIsFlushedPeriodically(t *testing.T) {
	for _, mode := range []vfs.OpenMode{{Write: true}, {Write: true, Append: true}} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			runInBackground(t, d.FS)
			ino, h := createFile(t, d.FS, "log")
			must(t, d.FS.Flush(bg, h)) // ends the delegation
			opened, err := d.FS.Open(bg, ino, mode)
			must(t, err)

			puts := 0
			d.Blocks.OnWrite = func([]byte) error { puts++; return nil }
			for i := range int64(40) {
				writeString(t, d.FS, opened.Handle, 100*i, string(make([]byte, 100)))
				time.Sleep(500 * time.Millisecond)
				synctest.Wait()
				v, err := d.Meta.At(0)
				must(t, err)
				st, err := v.Stat(ino)
				v.Close()
				must(t, err)
				if uncommitted := 100*(i+1) - st.Size; uncommitted > 1200 {
					t.Fatalf("%+v: after %d lines %d bytes are not committed", mode, i+1, uncommitted)
				}
			}

			if puts > 5 {
				t.Errorf("%+v: %d puts in 20 s", mode, puts)
			}
		})
	}
}
