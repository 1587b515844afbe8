package vfs_test

import (
	"bytes"
	"strings"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

func alwaysTrue() bool { return true }

// A file of up to 256 bytes takes no request to a peer, whoever writes, syncs or reads it, and whatever it was before.
func TestTinyFilesAreStoredInline(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{Inline: alwaysTrue})
	ino, h := createFile(t, d.FS, "f")

	flushAndCheck := func(what, want string, puts int) {
		t.Helper()
		before, reads := d.Blocks.Counts()
		must(t, d.FS.Flush(bg, h))
		must(t, d.FS.Fsync(bg, h))
		if got := readBytes(t, d.FS, ino, 2000); string(got) != want {
			t.Errorf("%s: the file is %q, want %q", what, got, want)
		}
		after, readsAfter := d.Blocks.Counts()
		if after-before != puts || (puts == 0 && readsAfter != reads) {
			t.Errorf("%s: %d puts and %d reads, want %d puts", what, after-before, readsAfter-reads, puts)
		}
		if m := extentMapOf(t, d, ino); len(m) != 1 || m[0].Inline != "" != (puts == 0) {
			t.Errorf("%s: the map is %v", what, m)
		}
	}

	truncate := func(n int64) {
		t.Helper()
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: n})
		must(t, err)
	}

	writeString(t, d.FS, h, 0, "hello")
	flushAndCheck("a tiny file", "hello", 0)
	writeString(t, d.FS, h, 1, "EL")
	flushAndCheck("written in the middle", "hELlo", 0)
	writeString(t, d.FS, h, 8, "!")
	flushAndCheck("with a gap", "hELlo\x00\x00\x00!", 0)

	truncate(3)
	flushAndCheck("truncated", "hEL", 0)
	truncate(1000)
	flushAndCheck("extended by a hole", "hEL"+strings.Repeat("\x00", 997), 0)

	truncate(5)
	writeString(t, d.FS, h, 5, strings.Repeat("x", 251))
	flushAndCheck("256 bytes", "hEL\x00\x00"+strings.Repeat("x", 251), 0)
	writeString(t, d.FS, h, 256, "y")
	flushAndCheck("257 bytes", "hEL\x00\x00"+strings.Repeat("x", 251)+"y", 1)

	truncate(0)
	writeString(t, d.FS, h, 0, "new")
	flushAndCheck("written again", "new", 0)
	st, err := d.FS.Getattr(bg, ino)
	must(t, err)
	if st.Inode.Blocks != 1 {
		t.Errorf("it has %d blocks", st.Inode.Blocks)
	}
}

// The first block of a larger file may stay in its inode. It is copied with the file.
func TestInlineHeadSurvivesGrowthAndCopy(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{Inline: alwaysTrue})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "head")
	must(t, d.FS.Flush(bg, h))

	want := append([]byte("head"), make([]byte, 508)...)
	want = append(want, bytes.Repeat([]byte("z"), 200<<10)...)
	writeString(t, d.FS, h, 512, string(want[512:]))
	must(t, d.FS.Flush(bg, h))
	if m := extentMapOf(t, d, ino); len(m) != 2 || m[0].Inline != "head" {
		t.Fatalf("the map is %v", m)
	}

	for _, at := range []int64{0, 512} {
		copyIno, copyHandle := createFile(t, d.FS, "copy"+string(rune('0'+at/512)))
		for done := int64(0); done < int64(len(want)); {
			n, err := d.FS.CopyRange(bg, h, done, copyHandle, at+done, int64(len(want))-done, false)
			must(t, err)
			done += n
		}
		must(t, d.FS.Flush(bg, copyHandle))
		if got := readBytes(t, d.FS, copyIno, len(want)+int(at)); !bytes.Equal(got[at:], want) {
			t.Errorf("the copy at %d has other bytes", at)
		}
	}
}

// Tiny files stay on peers where each block has an extent of its own, and while Options.Inline forbids it.
func TestTinyFilesStayOnPeersWhenInliningIsOff(t *testing.T) {
	isForbidden := false
	d := fstest.NewDrive(t, vfs.Options{Inline: func() bool { return !isForbidden }})
	for _, tc := range []struct {
		name      string
		forbidden bool
		layout    placement.Layout
	}{{"unit", false, placement.Layout{UnitBlocks: 1}}, {"forbidden", true, placement.Layout{}}} {
		isForbidden = tc.forbidden
		ino, h := createFile(t, d.FS, tc.name)
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetLayout, Layout: tc.layout})
		must(t, err)
		must(t, d.FS.Flush(bg, h))
		writeString(t, d.FS, h, 0, "a")
		must(t, d.FS.Flush(bg, h))
		if m := extentMapOf(t, d, ino); len(m) != 1 || len(m[0].Location.Peers) == 0 {
			t.Errorf("%s: the map is %v", tc.name, m)
		}
	}
}
