package vfs_test

import (
	"errors"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state/statetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// A peer may lose power after it received bytes, and be back before it is asked to sync them. It then reports no error.
// The fsync does, once for each open of the file, even if the cluster has already settled that the commit's bytes are
// lost.
func TestFsyncFindsLostBytes(t *testing.T) {
	for name, settled := range map[string]bool{"at once": false, "settled": true} {
		t.Run(name, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			ino, h := create(t, d.FS, "f")
			o, err := d.FS.Open(bg, ino, update)
			must(t, err)
			put(t, d.FS, h, 0, "bytes")
			must(t, d.FS.Flush(bg, h))
			d.Blocks.Cut()
			if settled {
				settle(t, d.Meta)
			}
			for _, h := range []vfs.Handle{h, o.Handle} {
				if err := d.FS.Fsync(bg, h); !errors.Is(err, fault.Damaged) {
					t.Fatalf("fsync of what is gone: %v", err)
				}
				must(t, d.FS.Fsync(bg, h))
			}
			again := strings.Repeat("again...", blockstore.Size/8)
			put(t, d.FS, h, 0, again)
			must(t, d.FS.Fsync(bg, h))
			if got := content(t, d.FS, ino); got != again {
				t.Fatalf("%q", got)
			}
		})
	}
}

// settle records that every commit so far is synced on all its peers.
func settle(t *testing.T, m *metatest.Local) {
	t.Helper()
	v, err := m.At(0)
	must(t, err)
	defer v.Close()
	_, err = m.Apply(bg, meta.Stable{Marks: []meta.Mark{{Peer: statetest.Member(0).ID, Index: v.Index()}}})
	must(t, err)
}

// If a peer has lost bytes that an fsync still has in memory, they are written again.
func TestFsyncRewritesLostBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := create(t, d.FS, "f")
	data := strings.Repeat("0123456789abcdef", 8<<10)
	put(t, d.FS, h, 0, data)
	put(t, d.FS, h, 256<<10, data) // apart from the first, and so large that they are two puts
	d.Blocks.OnSync = func([]placement.Location) {
		d.Blocks.OnSync = nil
		d.Blocks.Cut()
	}
	must(t, d.FS.Fsync(bg, h))
	if d.Blocks.OnSync != nil {
		t.Fatal("no sync was asked for")
	}
	if got, hole := content(t, d.FS, ino), strings.Repeat("\x00", 128<<10); got != data+hole+data {
		t.Fatalf("%d bytes, and not those written", len(got))
	}
}

// A peer that was killed and restarted has all its extents, so an fsync reports no error.
func TestFsyncAfterARestart(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	_, h := create(t, d.FS, "f")
	put(t, d.FS, h, 0, "bytes")
	must(t, d.FS.Flush(bg, h))
	d.Blocks.Restart()
	must(t, d.FS.Fsync(bg, h))
	_, reads := d.Blocks.Counts()
	put(t, d.FS, h, 0, "more")
	must(t, d.FS.Flush(bg, h))
	must(t, d.FS.Fsync(bg, h))
	if _, now := d.Blocks.Counts(); now != reads+1 { // to complete the block
		t.Errorf("%d reads after the first fsync, want one", now-reads)
	}
}

// Lost bytes are repaired by a program that overwrites all of them; in the last block, that is only the part that
// belongs to the file.
func TestOverwritingHeals(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := create(t, d.FS, "f")
	put(t, d.FS, h, 0, strings.Repeat("old", 300))
	must(t, d.FS.Flush(bg, h))
	d.Blocks.Cut()
	put(t, d.FS, h, 0, strings.Repeat("n", 899))
	if err := d.FS.Flush(bg, h); !errors.Is(err, fault.Damaged) {
		t.Fatalf("one byte is missing: %v", err)
	}
	put(t, d.FS, h, 899, "!")
	must(t, d.FS.Flush(bg, h))
	if got := content(t, d.FS, ino); got != strings.Repeat("n", 899)+"!" {
		t.Fatalf("%q", got)
	}
}

// A file with lost bytes cannot replace another one.
func TestRenameOfAFileWithLostBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	old, h := create(t, d.FS, "old")
	put(t, d.FS, h, 0, "old")
	must(t, d.FS.Fsync(bg, h))
	_, h = create(t, d.FS, "new")
	put(t, d.FS, h, 0, "new")
	must(t, d.FS.Flush(bg, h))
	d.FS.Release(h)
	d.Blocks.Cut()
	if err := d.FS.Rename(bg, meta.Root, "new", meta.Root, "old", 0); !errors.Is(err, fault.Damaged) {
		t.Fatalf("rename: %v", err)
	}
	if got := content(t, d.FS, old); got != "old" {
		t.Fatalf("%q", got)
	}
}
