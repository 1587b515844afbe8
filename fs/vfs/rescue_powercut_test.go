package vfs_test

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// Only its bytes show that a file needs no rescue, or that it is the copy of an earlier one.
func TestRescueComparesBytes(t *testing.T) {
	const want = "new text"
	for content, needsCopy := range map[string]bool{
		want:               false,
		want + " and more": false,
		"new":              true,
		"old text":         true,
		"new texT":         true,
		"a longer text":    true,
	} {
		d := fstest.NewDrive(t, vfs.Options{})
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, content)
		must(t, d.FS.Flush(bg, h))

		rescue := func(texts ...string) meta.Ino {
			var changes []writeback.JournaledChange
			for _, text := range texts {
				op := meta.Commit{Ino: ino, End: int64(len(text)), Extents: []extent.Extent{extent.NewInline(1, text)}}
				changes = append(changes, writeback.JournaledChange{Op: op})
			}
			copyIno, partial, err := d.FS.Rescue(bg, ino, meta.LastKnownFileAttrs{Name: "f"}, changes)
			if err != nil || partial {
				t.Fatalf("beside %q: partial %v, %v", content, partial, err)
			}
			return copyIno
		}

		otherCopy, copyIno := rescue("any text"), rescue("replaced", want)
		if (copyIno != 0) != needsCopy || copyIno == otherCopy || (needsCopy && readContent(t, d.FS, copyIno) != want) {
			t.Errorf("beside %q, the copy is inode %d", content, copyIno)
		}
		if rescue("replaced", want) != copyIno || readContent(t, d.FS, ino) != content {
			t.Errorf("beside %q, there is a second copy, or the file has changed", content)
		}
	}
}

// A peer answers that it lacks an extent, also if the disk that has it is only unmounted.
func TestRescueWaitsForAnAbsentDisk(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{DiskAway: func(placement.ExtentLocation) bool { return true }})
	const missingIno = 999
	text := sampleText[:blockstore.Size]
	stored, err := d.Blocks.Write(bg, []byte(text), blockstore.ExtentOwner{}, placement.Layout{}, true)
	must(t, err)
	changes := []writeback.JournaledChange{{Op: meta.Commit{Ino: missingIno, End: blockstore.Size, Extents: stored}}}

	d.Blocks.OnRead = func(blockstore.Span) error { return fault.Damaged }
	_, _, err = d.FS.Rescue(bg, missingIno, meta.LastKnownFileAttrs{Name: "f"}, changes)
	requireKind(t, err, fault.Unreachable)

	d.Blocks.OnRead = nil
	copyIno, partial, err := d.FS.Rescue(bg, missingIno, meta.LastKnownFileAttrs{Name: "f"}, changes)
	must(t, err)
	if partial || readContent(t, d.FS, copyIno) != text {
		t.Error("the copy lacks the bytes")
	}
}

// The drive deletes a draft before it has heard that the file is in use.
func TestRescueCanBeRetriedAfterItsDraftIsReaped(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	d.Blocks.OnWrite = func([]byte) error {
		d.Blocks.OnWrite = nil
		return errorOf(d.Meta.Apply(bg, meta.ReapOrphans{Inos: d.FS.OpenOrphans()}))
	}
	const missingIno = 999
	changes := []writeback.JournaledChange{
		{Op: meta.Commit{Ino: missingIno, End: 4, Extents: []extent.Extent{extent.NewInline(1, "text")}}},
	}

	_, _, err := d.FS.Rescue(bg, missingIno, meta.LastKnownFileAttrs{Name: "f"}, changes)
	requireKind(t, err, fault.Busy)
	copyIno, _, err := d.FS.Rescue(bg, missingIno, meta.LastKnownFileAttrs{Name: "f"}, changes)
	must(t, err)
	if got := readContent(t, d.FS, copyIno); got != "text" {
		t.Errorf("the copy has %q", got)
	}
}
