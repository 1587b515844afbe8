package vfs_test

import (
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// document makes a file with the essay.
func (d *tight) document(t *testing.T, dir meta.Ino) meta.Ino {
	e, o, err := d.FS.Create(bg, vfs.Caller{}, dir, "doc", 0o644, vfs.OpenMode{Write: true}, nil)
	must(t, err)
	put(t, d.FS, o.Handle, 0, essay)
	d.close(t, o.Handle)
	time.Sleep(time.Second)
	return e.Inode.Ino
}

func (d *tight) empty(t *testing.T, ino meta.Ino) vfs.Handle {
	o, err := d.FS.Open(bg, ino, vfs.OpenMode{Write: true, Trunc: true})
	must(t, err)
	return o.Handle
}

func (d *tight) close(t *testing.T, h vfs.Handle) {
	t.Helper()
	must(t, d.FS.Flush(bg, h))
	d.FS.Release(h)
}

// saveIs checks the state of a file's save after its report. Unless it is complete, the essay must be its fallback.
func (d *tight) saveIs(t *testing.T, ino meta.Ino, want meta.FileSaveProgress) {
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
	if f == nil || f.State != want || f.Bytes != int64(len(essay)) {
		t.Fatalf("the fallback is %+v, want the essay in the state %d", f, want)
	}
}

func TestASaveLastsUntilItIsClosedAndCommitted(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)
		h := d.empty(t, ino)
		put(t, d.FS, h, 0, essay)
		must(t, d.FS.Flush(bg, h)) // a shell closes a duplicate
		d.saveIs(t, ino, meta.SaveRuns)

		d.takes.Store(0)
		put(t, d.FS, h, 0, essay)
		d.FS.Release(h)
		d.saveIs(t, ino, meta.SaveRuns)

		d.leave(plenty)
		time.Sleep(time.Minute)
		d.saveIs(t, ino, meta.SaveClosed)
	})
}

func TestRepeatedFailedSavesKeepTheFirstText(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)
		d.leave(0)
		for i, start := range []string{"", "", "a", "b", "c", "d"} {
			h := d.empty(t, ino)
			d.saveIs(t, ino, meta.SaveRuns)
			put(t, d.FS, h, 0, start)
			_, err := d.FS.Write(bg, h, 1, []byte(essay), false)
			isKind(t, err, fault.NoSpace)
			d.close(t, h)
			if i%2 == 0 { // otherwise the next try begins before the log knows of the failure
				d.saveIs(t, ino, meta.SaveFailed)
			}
		}
	})
}

func TestASaveKeepsAClosedTextThatWaitsForRoom(t *testing.T) {
	for _, recalled := range []bool{false, true} {
		runTight(t, func(t *testing.T, d *tight) {
			dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
			must(t, err)
			ino := d.strand(t, dir.Inode.Ino, "doc", essay)
			d.leave(0)
			if recalled {
				_, err = d.Join(vfs.Options{}).Getattr(bg, ino)
				must(t, err)
			}
			_, err = d.FS.Open(bg, ino, vfs.OpenMode{Write: true, Trunc: true})
			isKind(t, err, fault.NoSpace)

			d.allowance.Store(plenty)
			h := d.empty(t, ino)
			_, err = d.FS.Write(bg, h, 0, []byte(essay+essay), false)
			isKind(t, err, fault.NoSpace)
			d.close(t, h)
			d.saveIs(t, ino, meta.SaveFailed)
		})
	}
}

func TestTheSaveAfterAKilledOneBorrowsForTheWholeText(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)
		d.leave(0)
		d.allowance.Store(plenty)
		h := d.empty(t, ino)
		put(t, d.FS, h, 0, essay[:100])
		d.close(t, h)
		d.saveIs(t, ino, meta.SaveDoubtful)
		put(t, d.FS, d.empty(t, ino), 0, essay)
	})
}

func TestEmptyingALogDoesNotWaitForItsWriter(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)
		put(t, d.FS, d.empty(t, ino), 0, essay)
		time.Sleep(time.Minute)
		d.close(t, d.empty(t, ino))
		d.saveIs(t, ino, meta.SaveDoubtful)
	})
}

func TestASaveBorrowsUpToItsOldSize(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)
		d.leave(0)
		d.allowance.Store(plenty)
		h := d.empty(t, ino)
		must(t, d.FS.Fallocate(bg, h, vfs.Allocate, 0, int64(len(essay)), true, false))
		put(t, d.FS, h, 0, essay+"and a sentence")
		_, err := d.FS.Write(bg, h, vfs.AtEnd, []byte(essay), false)
		isKind(t, err, fault.NoSpace)
		d.close(t, h)
		put(t, d.FS, d.empty(t, ino), 0, essay)
	})
}

// holds checks whether the trash holds the old text of one file, or of none.
func (d *tight) holds(t *testing.T, want bool) {
	t.Helper()
	v := meta.NewView(d.Meta.Machine().At(0))
	defer v.Close()
	saves, err := v.FailedSaves()
	must(t, err)
	if (len(saves) == 1) != want {
		t.Fatalf("the failed saves are %+v", saves)
	}
}

func TestARefusedWriteHoldsTheOldTextAtOnce(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)
		d.leave(0)
		d.allowance.Store(plenty)
		h := d.empty(t, ino)
		d.allowance.Store(0)
		_, err := d.FS.Write(bg, h, 0, []byte(essay), false)
		isKind(t, err, fault.NoSpace)
		d.holds(t, true)

		put(t, d.FS, h, 0, "a tail that fits")
		d.close(t, h)
		d.saveIs(t, ino, meta.SaveDoubtful)
		d.holds(t, true)

		d.leave(plenty)
		h = d.empty(t, ino)
		put(t, d.FS, h, 0, essay)
		d.close(t, h)
		d.saveIs(t, ino, meta.SaveClosed)
		d.holds(t, false)
	})
}

func TestASaveBorrowsForTheHeldTextAfterShorterSaves(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.document(t, dir)

		d.leave(0)
		h := d.empty(t, ino)
		_, err := d.FS.Write(bg, h, 0, []byte(essay), false)
		isKind(t, err, fault.NoSpace)
		d.close(t, h)

		d.allowance.Store(plenty)
		save := func(text string) {
			h := d.empty(t, ino)
			put(t, d.FS, h, 0, text)
			d.close(t, h)
			time.Sleep(6 * time.Second)
		}

		for run := range 4 {
			save(strings.Repeat("header\n", run+1))
			d.holds(t, true)
		}

		save(essay)
		d.holds(t, false)
	})
}

// Within the drive, cp shares the blocks of its source.
func TestARefusedCloneHoldsTheOldText(t *testing.T) {
	runTight(t, func(t *testing.T, d *tight) {
		const size = 2 << 20
		dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "limited", 0o755, nil)
		must(t, err)
		must(t, errorOf(d.Join(vfs.Options{}).Getattr(bg, dir.Inode.Ino))) // ends the delegation
		quota := meta.SetQuota{Dir: dir.Inode.Ino, MaxBytes: size / 8, MaxFiles: meta.NoLimit}
		must(t, errorOf(d.Meta.Apply(bg, quota)))
		ino := d.document(t, dir.Inode.Ino)

		_, big, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "big", 0o644, vfs.OpenMode{Read: true, Write: true},
			nil)
		must(t, err)
		put(t, d.FS, big.Handle, 0, strings.Repeat("x", size))
		defer d.close(t, big.Handle)

		h := d.empty(t, ino)
		_, err = d.FS.CopyRange(bg, big.Handle, 0, h, 0, size, false)
		isKind(t, err, fault.Quota)
		d.close(t, h)
		d.saveIs(t, ino, meta.SaveFailed)
		d.holds(t, true)
	})
}

func TestCleaningUpAfterARefusalIsNoGoodSave(t *testing.T) {
	for _, retries := range []bool{false, true} {
		runTight(t, func(t *testing.T, d *tight) {
			ino := d.document(t, meta.Root)
			d.leave(0)
			h := d.empty(t, ino)
			_, err := d.FS.Write(bg, h, 0, []byte(essay), false)
			isKind(t, err, fault.NoSpace)

			d.emptyThrough(t, ino, h)
			if retries {
				d.leave(plenty)
				put(t, d.FS, h, 0, essay)
			}
			d.close(t, h)
			time.Sleep(6 * time.Second)
			d.holds(t, !retries)
		})
	}
}

func (d *tight) emptyThrough(t *testing.T, ino meta.Ino, h vfs.Handle) {
	t.Helper()
	_, err := d.FS.Fsetattr(bg, h, meta.SetAttr{Ino: ino, Mask: meta.SetSize})
	must(t, err)
}

func TestASecondSaveThroughOneHandleBorrows(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		e, o, err := d.FS.Create(bg, vfs.Caller{}, dir, "doc", 0o644, vfs.OpenMode{Write: true}, nil)
		must(t, err)
		put(t, d.FS, o.Handle, 0, essay)
		must(t, d.FS.Flush(bg, o.Handle))
		time.Sleep(time.Second)

		d.leave(0)
		d.takes.Store(0)
		d.allowance.Store(plenty)
		for range 2 {
			d.emptyThrough(t, e.Inode.Ino, o.Handle)
			put(t, d.FS, o.Handle, 0, essay)
			must(t, d.FS.Flush(bg, o.Handle))
		}
		d.close(t, o.Handle)

		time.Sleep(6 * time.Second)
		v := meta.NewView(d.Meta.Machine().At(0))
		defer v.Close()
		if trash, err := v.Trash(); err != nil || trash.Entries > 0 || d.FS.AnyStuck() {
			t.Errorf("%d versions, stuck: %v (%v)", trash.Entries, d.FS.AnyStuck(), err)
		}
	})
}
