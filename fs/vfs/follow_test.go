package vfs_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// A program that follows a file to which another mount appends always sees a prefix of the written bytes, never zeros:
// one op makes bytes, size and time visible.
func TestReaderOfGrowingFileSeesOnlyWrittenBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	store := newGatedStore(d.Meta)
	writer := d.BareOn(store, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	text := make([]byte, 9<<20)
	rand.NewChaCha8([32]byte{1}).Read(text)
	ino, h := createFile(t, writer, "log")

	seen := int64(0)
	look := func(when string) {
		a, err := d.FS.Getattr(bg, ino)
		if err != nil {
			t.Errorf("%s: %v", when, err)
			return
		}

		got := make([]byte, len(text))
		o, err := d.FS.Open(bg, ino, vfs.OpenMode{Read: true})
		if err != nil {
			t.Errorf("%s: %v", when, err)
			return
		}
		defer d.FS.Release(o.Handle)
		n, err := d.FS.Read(bg, o.Handle, 0, got)
		if err != nil || int64(n) != a.Inode.Size || !bytes.Equal(got[:n], text[:n]) {
			t.Errorf("%s: read %d bytes of %d, or others than were written, %v", when, n, a.Inode.Size, err)
		}

		if a.Inode.Size < seen {
			t.Errorf("%s: %d bytes after %d", when, a.Inode.Size, seen)
		}
		seen = a.Inode.Size
	}

	store.onApplied = func(op meta.Op) { look("an op is applied") }
	at := int64(0)
	for _, n := range []int64{1, 511, 513, 4096, 100_000, 4 << 20, 1, 4 << 20} {
		_, err := writer.Write(bg, h, at, text[at:at+n], false)
		must(t, err)
		look("before the flush")
		must(t, writer.Flush(bg, h))
		at += n
		look("after the flush")
		if seen != at {
			t.Fatalf("%d bytes of %d are visible after a flush", seen, at)
		}
	}
}
