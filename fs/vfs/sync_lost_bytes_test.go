package vfs_test

import (
	"errors"
	"strings"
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

// createUnsynced makes a file as a mount of 0.5.0 does, which commits its bytes before any holder has synced them.
func createUnsynced(t *testing.T, d *fstest.Drive, name, text string) (meta.Ino, vfs.Handle) {
	t.Helper()
	ino, h := createFile(t, d.FS, name)
	must(t, d.FS.AnswerRecall(bg, ino))
	data := make([]byte, extent.Ceil(int64(len(text))))
	copy(data, text)
	stored, err := d.Blocks.Write(bg, data, blockstore.ExtentOwner{}, placement.Layout{}, false)
	must(t, err)
	_, err = d.Meta.Apply(bg, meta.Commit{Ino: ino, Extents: stored, End: int64(len(text)), Grows: true})
	must(t, err)
	return ino, h
}

func TestClosedBytesSurviveAPowerCut(t *testing.T) {
	for _, size := range []int{1000, writeback.WindowBytes, 2*writeback.WindowBytes + 1} {
		d := fstest.NewDrive(t, vfs.Options{})
		text := strings.Repeat("x", size)
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, text)
		must(t, d.FS.Flush(bg, h))
		d.Blocks.CutPower()
		if st, _ := loggedInode(t, d, ino); st.Size != int64(size) {
			t.Errorf("the log has %d of %d bytes", st.Size, size)
		}
		_, err := d.FS.Read(bg, h, 0, make([]byte, size))
		must(t, err)
	}
}

// loggedInode returns a file as the log has it.
func loggedInode(t *testing.T, d *fstest.Drive, ino meta.Ino) (meta.Inode, meta.FileTailDurability) {
	t.Helper()
	v, err := d.Meta.At(0)
	must(t, err)
	defer v.Close()
	st, err := v.Stat(ino)
	must(t, err)
	end, err := v.TailDurability(st)
	must(t, err)
	return st, end
}

// A peer may lose power after it received bytes, and be back before it is asked to sync them. It then reports no error.
func TestFsyncFindsLostBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createUnsynced(t, d, "f", "bytes")
	d.Blocks.CutPower()
	requireKind(t, d.FS.Fsync(bg, h), fault.Damaged)
	writeString(t, d.FS, h, 0, "again")
	must(t, d.FS.Fsync(bg, h))
	if got := readContent(t, d.FS, ino); got != "again" {
		t.Fatalf("%q", got)
	}
}

func TestFsyncMakesAnUnsyncedEndDurable(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createUnsynced(t, d, "f", "bytes")
	must(t, d.FS.Fsync(bg, h))
	d.Blocks.CutPower()
	if _, end := loggedInode(t, d, ino); end != meta.TailFirm || readContent(t, d.FS, ino) != "bytes" {
		t.Errorf("the end has the state %d", end)
	}
}

// If a peer has lost bytes that an fsync still has in memory, they are written again.
func TestFsyncRewritesLostBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	data := strings.Repeat("0123456789abcdef", 8<<10)
	writeString(t, d.FS, h, 0, data)
	writeString(t, d.FS, h, 256<<10, data) // apart from the first, and so large that they are two puts

	d.Blocks.OnSync = func([]placement.ExtentLocation) {
		d.Blocks.OnSync = nil
		d.Blocks.CutPower()
	}
	must(t, d.FS.Fsync(bg, h))

	if d.Blocks.OnSync != nil {
		t.Fatal("no sync was asked for")
	}
	if got, hole := readContent(t, d.FS, ino), strings.Repeat("\x00", 128<<10); got != data+hole+data {
		t.Fatalf("%d bytes, and not those written", len(got))
	}
}

// A peer that was killed and restarted has all its extents, so an fsync reports no error.
func TestFsyncSucceedsAfterAPeerRestart(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	_, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "bytes")
	must(t, d.FS.Flush(bg, h))
	d.Blocks.Restart()
	must(t, d.FS.Fsync(bg, h))

	_, reads := d.Blocks.Counts()
	writeString(t, d.FS, h, 0, "more")
	must(t, d.FS.Flush(bg, h))
	must(t, d.FS.Fsync(bg, h))
	if _, readsAfter := d.Blocks.Counts(); readsAfter != reads+1 { // to complete the block
		t.Errorf("%d reads after the first fsync, want one", readsAfter-reads)
	}
}

// Lost bytes are repaired by a program that overwrites all of them; in the last block, that is only the part that
// belongs to the file.
func TestFullOverwriteRepairsLostBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createUnsynced(t, d, "f", strings.Repeat("old", 300))

	d.Blocks.CutPower()
	writeString(t, d.FS, h, 0, strings.Repeat("n", 899))
	if err := d.FS.Flush(bg, h); !errors.Is(err, fault.Damaged) {
		t.Fatalf("one byte is missing: %v", err)
	}

	writeString(t, d.FS, h, 899, "!")
	must(t, d.FS.Flush(bg, h))
	if got := readContent(t, d.FS, ino); got != strings.Repeat("n", 899)+"!" {
		t.Fatalf("%q", got)
	}
}

// A file with lost bytes cannot replace another one.
func TestFileWithLostBytesCannotReplaceAnother(t *testing.T) {
	for kind, loseBytes := range map[fault.Kind]func(*fstest.Drive){
		fault.Damaged: func(d *fstest.Drive) {
			createUnsynced(t, d, "new", "new")
			d.Blocks.CutPower()
		},
		fault.Ended: func(d *fstest.Drive) {
			_, h := createFile(t, d.FS, "new")
			must(t, d.FS.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
			writeString(t, d.FS, h, 0, "new")
			d.FS.Locks().RevokeAll()
		},
	} {
		for _, rename := range []meta.Rename{
			{OldName: "new", NewName: "old"},
			{OldName: "new", NewName: "old", Flags: meta.RenameExchange},
			{OldName: "old", NewName: "new", Flags: meta.RenameExchange},
		} {
			d := fstest.NewDrive(t, vfs.Options{})
			_, h := createFile(t, d.FS, "old")
			must(t, d.FS.Fsync(bg, h))
			loseBytes(d)
			requireKind(t, d.FS.Rename(bg, meta.Root, rename.OldName, meta.Root, rename.NewName, rename.Flags), kind)
		}
	}
}
