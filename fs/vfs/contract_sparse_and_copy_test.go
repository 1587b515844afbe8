package vfs_test

import (
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/vfs"
)

// TestSparseFileContract runs the contract for holes without background work, with buffers so small that writes flush
// all the time, and on a store that can answer before a release.
func TestSparseFileContract(t *testing.T) {
	for name, opts := range map[string]vfs.Options{"plain": {}, "small buffers": {
		DirtyBytes: 16 << 10,
		FileBytes:  8 << 10,
	}} {
		t.Run(name, func(t *testing.T) {
			fstest.RunSparse(t, 512, false, func(t *testing.T) fstest.Tree {
				return fstest.Paths(fstest.NewDrive(t, opts).FS)
			})
		})
	}
	t.Run("unreleased", func(t *testing.T) {
		fstest.RunSparse(t, 512, false, func(t *testing.T) fstest.Tree {
			fs, _, _, _ := newGatedMounts(t, vfs.Options{DirtyBytes: 64 << 10, FileBytes: 32 << 10})
			runInBackground(t, fs)
			return fstest.Paths(fs)
		})
	})
}

// TestCopyRangeContract runs the contract for copies without background work, and on a store that can answer early.
func TestCopyRangeContract(t *testing.T) {
	t.Run("plain", func(t *testing.T) {
		fstest.RunCopies(t, func(t *testing.T) fstest.Tree {
			return fstest.Paths(fstest.NewDrive(t, vfs.Options{}).FS)
		})
	})
	t.Run("unreleased", func(t *testing.T) {
		fstest.RunCopies(t, func(t *testing.T) fstest.Tree {
			fs, _, _, _ := newGatedMounts(t, vfs.Options{DirtyBytes: 1 << 20, FileBytes: 512 << 10})
			runInBackground(t, fs)
			return fstest.Paths(fs)
		})
	})
}

// A copy of whole blocks transfers no bytes.
func TestCopyOfWholeBlocksTransfersNoBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	tree := fstest.Paths(d.FS)
	const size = 64<<20 + 1000
	src, err := tree.Open("src", fstest.CreateOrTruncate)
	must(t, err)
	_, err = src.WriteAt(fstest.SeededBytes(1, size), 0)
	must(t, err)
	must(t, src.Sync())

	writes, reads := d.Blocks.Counts()
	dst, err := tree.Open("dst", fstest.CreateOrTruncate)
	must(t, err)
	if n, err := src.(fstest.CopyableFile).CopyTo(dst, 0, 0, size); n != size || err != nil {
		t.Fatal(n, err)
	}
	must(t, dst.Close())

	if w, r := d.Blocks.Counts(); w != writes || r != reads {
		t.Errorf("%d writes and %d reads", w-writes, r-reads)
	}
	st, err := tree.Stat("dst")
	must(t, err)
	if st.Size != size || st.Blocks != (size+511)/512 {
		t.Errorf("%+v", st)
	}
}

// Fallocate and copies of whole blocks return after the release, when every mount sees them.
func TestFallocateAndCopyWaitForTheRelease(t *testing.T) {
	fs, other, store, _ := newGatedMounts(t, vfs.Options{})
	const size = 256 << 10
	_, from := createFile(t, fs, "from")
	writeString(t, fs, from, 0, string(fstest.SeededBytes(1, size)))
	must(t, fs.Flush(bg, from)) // and the delegation is given up
	ino, to := createFile(t, fs, "to")
	writeString(t, fs, to, 0, "x")
	must(t, fs.Flush(bg, to))

	for name, call := range map[string]func() error{
		"punch":    func() error { return fs.Fallocate(bg, to, vfs.Punch, 0, 4096, true, false) },
		"zero":     func() error { return fs.Fallocate(bg, to, vfs.Zero, 0, 8192, false, false) },
		"allocate": func() error { return fs.Fallocate(bg, to, vfs.Allocate, 0, 3*size, false, false) },
		"copy": func() error {
			_, err := fs.CopyRange(bg, from, 0, to, 4096, size, false)
			return err
		},
	} {
		writeString(t, fs, to, 0, "x")
		must(t, fs.Flush(bg, to))
		store.holdReleases()
		done := startAsync(call)
		<-store.waits
		select {
		case err := <-done:
			t.Fatalf("%s returned before the release: %v", name, err)
		default:
		}
		store.allowReleases()
		must(t, <-done)
		for len(store.waits) > 0 {
			<-store.waits
		}
	}

	attr, err := other.Getattr(bg, ino)
	if err != nil || attr.Inode.Size != 3*size {
		t.Fatalf("%+v, %v", attr.Inode, err)
	}
}
