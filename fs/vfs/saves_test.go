package vfs_test

import (
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// createDocument makes a file with sampleText.
func (d *tightDrive) createDocument(t *testing.T, dir meta.Ino) meta.Ino {
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, dir, "doc", 0o644, vfs.OpenMode{Write: true}, nil)
	must(t, err)
	writeString(t, d.FS, opened.Handle, 0, sampleText)
	d.closeFile(t, opened.Handle)
	time.Sleep(time.Second)
	return e.Inode.Ino
}

func (d *tightDrive) openTruncated(t *testing.T, ino meta.Ino) vfs.Handle {
	opened, err := d.FS.Open(bg, ino, vfs.OpenMode{Write: true, Trunc: true})
	must(t, err)
	return opened.Handle
}

func (d *tightDrive) closeFile(t *testing.T, h vfs.Handle) {
	t.Helper()
	must(t, d.FS.Flush(bg, h))
	d.FS.Release(h)
}

// requireSaveState checks the state of a file's save after its report. Unless the save is complete, sampleText must be
// its fallback.
func (d *tightDrive) requireSaveState(t *testing.T, ino meta.Ino, want meta.SaveState) {
	t.Helper()
	time.Sleep(6 * time.Second)
	v, err := d.Meta.At(0)
	must(t, err)
	defer v.Close()
	f, err := v.FallbackOf(ino)
	must(t, err)
	if f == nil && want == meta.SaveClosed {
		return
	}
	if f == nil || f.State != want || f.Bytes != int64(len(sampleText)) {
		t.Fatalf("the fallback is %+v, want the essay in the state %d", f, want)
	}
}

func TestSaveLastsUntilClosedAndCommitted(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)
		h := d.openTruncated(t, ino)
		writeString(t, d.FS, h, 0, sampleText)
		must(t, d.FS.Flush(bg, h)) // a shell closes a duplicate
		d.requireSaveState(t, ino, meta.SaveRuns)

		d.maxExtentBytes.Store(0)
		writeString(t, d.FS, h, 0, sampleText)
		d.FS.Release(h)
		d.requireSaveState(t, ino, meta.SaveRuns)

		d.setRoom(ampleRoom)
		time.Sleep(time.Minute)
		d.requireSaveState(t, ino, meta.SaveClosed)
	})
}

func TestRepeatedFailedSavesKeepTheFirstText(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)
		d.setRoom(0)
		for i, start := range []string{"", "", "a", "b", "c", "d"} {
			h := d.openTruncated(t, ino)
			d.requireSaveState(t, ino, meta.SaveRuns)
			writeString(t, d.FS, h, 0, start)
			_, err := d.FS.Write(bg, h, 1, []byte(sampleText), false)
			requireKind(t, err, fault.NoSpace)
			d.closeFile(t, h)
			if i%2 == 0 { // otherwise the next try begins before the log knows of the failure
				d.requireSaveState(t, ino, meta.SaveFailed)
			}
		}
	})
}

func TestSaveKeepsClosedTextThatWaitsForRoom(t *testing.T) {
	for _, recalled := range []bool{false, true} {
		runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
			dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
			must(t, err)
			ino := d.writeStuckFile(t, dir.Inode.Ino, "doc", sampleText)
			d.setRoom(0)
			if recalled {
				_, err = d.Join(vfs.Options{}).Getattr(bg, ino)
				must(t, err)
			}
			_, err = d.FS.Open(bg, ino, vfs.OpenMode{Write: true, Trunc: true})
			requireKind(t, err, fault.NoSpace)

			d.allowance.Store(ampleRoom)
			h := d.openTruncated(t, ino)
			_, err = d.FS.Write(bg, h, 0, []byte(sampleText+sampleText), false)
			requireKind(t, err, fault.NoSpace)
			d.closeFile(t, h)
			d.requireSaveState(t, ino, meta.SaveFailed)
		})
	}
}

func TestSaveAfterAKilledSaveBorrowsForTheWholeText(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)
		d.setRoom(0)
		d.allowance.Store(ampleRoom)
		h := d.openTruncated(t, ino)
		writeString(t, d.FS, h, 0, sampleText[:100])
		d.closeFile(t, h)
		d.requireSaveState(t, ino, meta.SaveDoubtful)
		writeString(t, d.FS, d.openTruncated(t, ino), 0, sampleText)
	})
}

func TestEmptyingALogDoesNotWaitForItsWriter(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)
		writeString(t, d.FS, d.openTruncated(t, ino), 0, sampleText)
		time.Sleep(time.Minute)
		d.closeFile(t, d.openTruncated(t, ino))
		d.requireSaveState(t, ino, meta.SaveDoubtful)
	})
}

func TestSaveBorrowsUpToItsOldSize(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)
		d.setRoom(0)
		d.allowance.Store(ampleRoom)
		h := d.openTruncated(t, ino)
		must(t, d.FS.Fallocate(bg, h, vfs.Allocate, 0, int64(len(sampleText)), true, false))
		writeString(t, d.FS, h, 0, sampleText+"and a sentence")
		_, err := d.FS.Write(bg, h, vfs.AtEnd, []byte(sampleText), false)
		requireKind(t, err, fault.NoSpace)
		d.closeFile(t, h)
		writeString(t, d.FS, d.openTruncated(t, ino), 0, sampleText)
	})
}

// requireOldTextHeld checks whether the trash holds the old text of one file, or of none.
func (d *tightDrive) requireOldTextHeld(t *testing.T, want bool) {
	t.Helper()
	v := meta.NewView(d.Meta.Machine().At(0))
	defer v.Close()
	saves, err := v.FailedSaves()
	must(t, err)
	if (len(saves) == 1) != want {
		t.Fatalf("the failed saves are %+v", saves)
	}
}

func TestRefusedWriteHoldsTheOldTextAtOnce(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)
		d.setRoom(0)
		d.allowance.Store(ampleRoom)
		h := d.openTruncated(t, ino)
		d.allowance.Store(0)
		_, err := d.FS.Write(bg, h, 0, []byte(sampleText), false)
		requireKind(t, err, fault.NoSpace)
		d.requireOldTextHeld(t, true)

		writeString(t, d.FS, h, 0, "a tail that fits")
		d.closeFile(t, h)
		d.requireSaveState(t, ino, meta.SaveDoubtful)
		d.requireOldTextHeld(t, true)

		d.setRoom(ampleRoom)
		h = d.openTruncated(t, ino)
		writeString(t, d.FS, h, 0, sampleText)
		d.closeFile(t, h)
		d.requireSaveState(t, ino, meta.SaveClosed)
		d.requireOldTextHeld(t, false)
	})
}

func TestSaveBorrowsForHeldTextAfterShorterSaves(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.createDocument(t, dir)

		d.setRoom(0)
		h := d.openTruncated(t, ino)
		_, err := d.FS.Write(bg, h, 0, []byte(sampleText), false)
		requireKind(t, err, fault.NoSpace)
		d.closeFile(t, h)

		d.allowance.Store(ampleRoom)
		save := func(text string) {
			h := d.openTruncated(t, ino)
			writeString(t, d.FS, h, 0, text)
			d.closeFile(t, h)
			time.Sleep(6 * time.Second)
		}

		for run := range 4 {
			save(strings.Repeat("header\n", run+1))
			d.requireOldTextHeld(t, true)
		}

		save(sampleText)
		d.requireOldTextHeld(t, false)
	})
}

// Within the drive, cp shares the blocks of its source.
func TestRefusedCloneHoldsTheOldText(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		const size = 2 << 20
		dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "limited", 0o755, nil)
		must(t, err)
		must(t, errorOf(d.Join(vfs.Options{}).Getattr(bg, dir.Inode.Ino))) // ends the delegation
		quota := meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: size / 8, MaxFiles: meta.NoLimit}
		must(t, errorOf(d.Meta.Apply(bg, quota)))
		ino := d.createDocument(t, dir.Inode.Ino)

		_, big, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "big", 0o644, vfs.OpenMode{Read: true, Write: true},
			nil)
		must(t, err)
		writeString(t, d.FS, big.Handle, 0, strings.Repeat("x", size))
		defer d.closeFile(t, big.Handle)

		h := d.openTruncated(t, ino)
		_, err = d.FS.CopyRange(bg, big.Handle, 0, h, 0, size, false)
		requireKind(t, err, fault.Quota)
		d.closeFile(t, h)
		d.requireSaveState(t, ino, meta.SaveFailed)
		d.requireOldTextHeld(t, true)
	})
}

func TestTruncationAfterARefusalKeepsTheOldTextHeld(t *testing.T) {
	for _, retries := range []bool{false, true} {
		runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
			ino := d.createDocument(t, meta.Root)
			d.setRoom(0)
			h := d.openTruncated(t, ino)
			_, err := d.FS.Write(bg, h, 0, []byte(sampleText), false)
			requireKind(t, err, fault.NoSpace)

			d.truncateThroughHandle(t, ino, h)
			if retries {
				d.setRoom(ampleRoom)
				writeString(t, d.FS, h, 0, sampleText)
			}
			d.closeFile(t, h)
			time.Sleep(6 * time.Second)
			d.requireOldTextHeld(t, !retries)
		})
	}
}

func (d *tightDrive) truncateThroughHandle(t *testing.T, ino meta.Ino, h vfs.Handle) {
	t.Helper()
	_, err := d.FS.Fsetattr(bg, h, meta.SetAttr{Ino: ino, Mask: meta.SetSize})
	must(t, err)
}

func TestSecondSaveThroughOneHandleBorrows(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		e, opened, err := d.FS.Create(bg, vfs.Caller{}, dir, "doc", 0o644, vfs.OpenMode{Write: true}, nil)
		must(t, err)
		writeString(t, d.FS, opened.Handle, 0, sampleText)
		must(t, d.FS.Flush(bg, opened.Handle))
		time.Sleep(time.Second)

		d.setRoom(0)
		d.maxExtentBytes.Store(0)
		d.allowance.Store(ampleRoom)
		for range 2 {
			d.truncateThroughHandle(t, e.Inode.Ino, opened.Handle)
			writeString(t, d.FS, opened.Handle, 0, sampleText)
			must(t, d.FS.Flush(bg, opened.Handle))
		}
		d.closeFile(t, opened.Handle)

		time.Sleep(6 * time.Second)
		v := meta.NewView(d.Meta.Machine().At(0))
		defer v.Close()
		if trash, err := v.Trash(); err != nil || trash.Entries > 0 || d.FS.AnyStuck() {
			t.Errorf("%d versions, stuck: %v (%v)", trash.Entries, d.FS.AnyStuck(), err)
		}
	})
}
