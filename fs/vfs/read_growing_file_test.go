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
	writer := d.NewPlainFSOn(store, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	text := make([]byte, 9<<20)
	rand.NewChaCha8([32]byte{1}).Read(text)
	ino, h := createFile(t, writer, "log")

	visibleSize := int64(0)
	checkVisibleBytes := func(when string) {
		attr, err := d.FS.Getattr(bg, ino)
		if err != nil {
			t.Errorf("%s: %v", when, err)
			return
		}

		got := make([]byte, len(text))
		opened, err := d.FS.Open(bg, ino, vfs.OpenMode{Read: true})
		if err != nil {
			t.Errorf("%s: %v", when, err)
			return
		}
		defer d.FS.Release(opened.Handle)
		n, err := d.FS.Read(bg, opened.Handle, 0, got)
		if err != nil || int64(n) != attr.Inode.Size || !bytes.Equal(got[:n], text[:n]) {
			t.Errorf("%s: read %d bytes of %d, or others than were written, %v", when, n, attr.Inode.Size, err)
		}

		if attr.Inode.Size < visibleSize {
			t.Errorf("%s: %d bytes after %d", when, attr.Inode.Size, visibleSize)
		}
		visibleSize = attr.Inode.Size
	}

	store.onApplied = func(op meta.Op) { checkVisibleBytes("an op is applied") }
	off := int64(0)
	for _, n := range []int64{1, 511, 513, 4096, 100_000, 4 << 20, 1, 4 << 20} {
		_, err := writer.Write(bg, h, off, text[off:off+n], false)
		must(t, err)
		checkVisibleBytes("before the flush")
		must(t, writer.Flush(bg, h))
		off += n
		checkVisibleBytes("after the flush")
		if visibleSize != off {
			t.Fatalf("%d bytes of %d are visible after a flush", visibleSize, off)
		}
	}
}
