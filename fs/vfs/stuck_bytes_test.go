package vfs_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// tightDrive is a running drive with a trash, whose peer takes extents up to some size.
type tightDrive struct {
	*fstest.Drive
	maxExtentBytes, reportedRoom atomic.Int64
	allowance                    atomic.Int64
	dropped                      chan string
	stop                         func() // returns when Run has ended
}

const ampleRoom = 1 << 40

func runOnTightDrive(t *testing.T, test func(*testing.T, *tightDrive)) {
	clocktest.Run(t, func(t *testing.T) {
		d := &tightDrive{dropped: make(chan string, 10)}
		d.maxExtentBytes.Store(ampleRoom)
		d.reportedRoom.Store(ampleRoom)
		d.Drive = fstest.NewDrive(t, vfs.Options{
			Room:       d,
			DirtyBytes: 1 << 20,
			Inline:     func() bool { return true },
			Space: func(placement.Layout) placement.DriveSpace {
				return placement.DriveSpace{Writable: d.reportedRoom.Load()}
			},
			Dropped: func(_ meta.Ino, name, _ string) { d.dropped <- name },
		})

		d.Blocks.Lends = func() bool { return d.allowance.Load() > 0 }
		d.Blocks.OnWrite = func(p []byte) error {
			if int64(len(p)) > d.maxExtentBytes.Load() {
				return fault.NoSpace
			}
			return nil
		}

		_, err := d.Meta.Apply(bg, meta.SetTrashRetention{Dir: meta.Root, Keep: meta.TrashRetention(1000)})
		must(t, err)
		ctx, cancel := context.WithCancel(bg)
		var running sync.WaitGroup
		running.Go(func() { d.FS.Run(ctx) })
		d.stop = func() {
			cancel()
			running.Wait()
		}
		t.Cleanup(d.stop)

		synctest.Wait()
		test(t, d)
	})
}

func (d *tightDrive) IsScarce(ctx context.Context, _ placement.Layout, bytes int64) bool {
	return bytes > d.reportedRoom.Load()+min(blockstore.OverdraftOf(ctx), d.allowance.Load())
}

func (d *tightDrive) AwaitReports(context.Context, placement.Layout, int64) {}

func (d *tightDrive) AwaitRoom(ctx context.Context, layout placement.Layout, bytes int64) error {
	if d.IsScarce(ctx, layout, bytes) {
		return fault.NoSpace
	}
	return nil
}

// setRoom sets the room, and lets the mount learn of it.
func (d *tightDrive) setRoom(room int64) {
	d.maxExtentBytes.Store(room)
	d.reportedRoom.Store(room)
	time.Sleep(time.Second)
}

// writeStuckFile writes a file for which the drive turns out to have no room.
func (d *tightDrive) writeStuckFile(t *testing.T, dir meta.Ino, name, text string) meta.Ino {
	t.Helper()
	d.maxExtentBytes.Store(0)
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, dir, name, 0o644, appendMode, nil)
	must(t, err)
	writeString(t, d.FS, opened.Handle, 0, text)

	if err := d.FS.Flush(bg, opened.Handle); dir == meta.Root {
		requireKind(t, err, fault.NoSpace)
	} else {
		must(t, err)
	}
	d.FS.Release(opened.Handle)
	time.Sleep(time.Second)
	if !slices.ContainsFunc(d.FS.StuckFiles(), func(f vfs.StuckFile) bool { return f.Ino == e.Inode.Ino }) {
		t.Fatalf("%s is not listed as stuck", name)
	}
	return e.Inode.Ino
}

// runInOldAndNewDir runs a test in the root, where a close fails, and in a new directory, where it succeeds.
func runInOldAndNewDir(t *testing.T, test func(*testing.T, *tightDrive, meta.Ino)) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) { test(t, d, meta.Root) })
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		e, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
		must(t, err)
		test(t, d, e.Inode.Ino)
	})
}

var sampleText = strings.Repeat("essay", 1000)

func TestFullDriveRefusesWrites(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		d.setRoom(0)
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, "in the inode")
		for _, off := range []int64{0, vfs.AtEnd} {
			_, err := d.FS.Write(bg, h, off, []byte(sampleText), false)
			requireKind(t, err, fault.NoSpace)
		}

		must(t, d.FS.Flush(bg, h))
		if got := readContent(t, d.FS, ino); got != "in the inode" {
			t.Errorf("refused writes have left %d bytes", len(got))
		}

		d.setRoom(ampleRoom)
		writeString(t, d.FS, h, 0, sampleText)
		must(t, d.FS.Flush(bg, h))
	})
}

func TestMappedPagesWaitForRoom(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		d.setRoom(0)
		ino, h := createFile(t, d.FS, "f")
		const times = 150 // more than the buffer of one file
		for i := range times {
			_, err := d.FS.WriteMapped(bg, h, int64(i*len(sampleText)), []byte(sampleText), false)
			must(t, err)
		}
		requireKind(t, d.FS.Fsync(bg, h), fault.NoSpace)
		d.setRoom(ampleRoom)
		if readContent(t, d.Join(vfs.Options{}), ino) != strings.Repeat(sampleText, times) {
			t.Error("pages are missing")
		}
	})
}

func TestStuckBytesWaitWithoutLimit(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.writeStuckFile(t, dir, "f", sampleText)
		other := d.Join(vfs.Options{})

		opened, err := d.FS.Open(bg, ino, appendMode)
		must(t, err)
		_, err = d.FS.Write(bg, opened.Handle, 0, []byte("although the peer reports room"), false)
		requireKind(t, err, fault.NoSpace)
		d.FS.Release(opened.Handle)

		_, err = other.Getattr(bg, ino) // recalls it
		must(t, err)
		time.Sleep(10 * time.Minute)
		d.setRoom(0)
		time.Sleep(90 * time.Second)
		d.setRoom(ampleRoom)
		time.Sleep(10 * time.Second)

		if readContent(t, other, ino) != sampleText || d.FS.AnyStuck() || len(d.dropped) > 0 {
			t.Error("the bytes have not arrived")
		}
	})
}

func TestStopStoresStuckBytesInTheAllowance(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		d.allowance.Store(ampleRoom)
		ino := d.writeStuckFile(t, dir, "f", sampleText)
		d.setRoom(0)

		d.stop()

		if d.FS.AnyStuck() {
			t.Fatal("the stop has left bytes in memory")
		}
		if got := readContent(t, d.Join(vfs.Options{}), ino); got != sampleText {
			t.Errorf("%d bytes have arrived, want %d", len(got), len(sampleText))
		}
	})
}

func TestStopBorrowsForFlushThatWasAlreadyRunning(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		d.allowance.Store(ampleRoom)
		d.Blocks.OnWrite = func([]byte) error {
			time.Sleep(time.Second)
			return fault.NoSpace
		}
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, sampleText)
		go d.FS.Fsync(bg, h)
		synctest.Wait()

		d.stop()

		if d.FS.AnyStuck() {
			t.Fatal("the stop has left bytes in memory")
		}
		if got := readContent(t, d.Join(vfs.Options{}), ino); got != sampleText {
			t.Errorf("%d bytes have arrived, want %d", len(got), len(sampleText))
		}
	})
}

func TestLaterLockDropsNoStuckBytes(t *testing.T) {
	runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
		ino := d.writeStuckFile(t, dir, "f", sampleText)
		opened, err := d.FS.Open(bg, ino, appendMode)
		must(t, err)
		requireKind(t, d.FS.Locks().Lock(bg, opened.Handle, exclusiveLock(1), false, nil), fault.NoSpace)
		must(t, d.FS.Locks().UnlockOnClose(bg, opened.Handle, 1))
		d.setRoom(ampleRoom)
		must(t, d.FS.Locks().Lock(bg, opened.Handle, exclusiveLock(1), false, nil))
		if readContent(t, d.Join(vfs.Options{}), ino) != sampleText || len(d.dropped) > 0 {
			t.Error("the bytes have not arrived")
		}
	})
}

func TestStuckBytesBlockNoWriteThatHasRoom(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		for i := range 4 {
			d.writeStuckFile(t, meta.Root, fmt.Sprint(i), strings.Repeat(sampleText, 80))
		}
		d.setRoom(100_000)
		_, h := createFile(t, d.FS, "small")
		writeString(t, d.FS, h, 0, sampleText)
		must(t, d.FS.Flush(bg, h))
	})
}

func TestRemovingOrEmptyingFreesStuckBytes(t *testing.T) {
	truncate := func(d *tightDrive, dir, ino meta.Ino) error {
		if dir != meta.Root { // the close has succeeded, so the text must become a version
			d.allowance.Store(ampleRoom)
		}
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize})
		return err
	}
	for name, free := range map[string]func(d *tightDrive, dir, ino meta.Ino) error{
		"rm":       func(d *tightDrive, dir, _ meta.Ino) error { return d.FS.Unlink(bg, dir, "f") },
		"mv":       func(d *tightDrive, dir, _ meta.Ino) error { return d.FS.Rename(bg, dir, "empty", dir, "f", 0) },
		"truncate": truncate,
		"truncate after a lost lease": func(d *tightDrive, dir, ino meta.Ino) error {
			d.FS.LoseDelegations()
			return truncate(d, dir, ino)
		},
	} {
		runInOldAndNewDir(t, func(t *testing.T, d *tightDrive, dir meta.Ino) {
			_, err := d.FS.Mknod(bg, vfs.Caller{}, dir, "empty", meta.File, 0o644, 0, nil)
			must(t, err)
			must(t, free(d, dir, d.writeStuckFile(t, dir, "f", sampleText)))
			time.Sleep(time.Second)
			if d.FS.DirtyBytes() > 0 || d.FS.AnyStuck() || len(d.dropped) > 0 {
				t.Errorf("%s in %d: %d bytes are left, with %d events", name, dir, d.FS.DirtyBytes(), len(d.dropped))
			}
		})
	}
}

func TestDroppedBytesAreReportedByName(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		d.writeStuckFile(t, meta.Root, "removed elsewhere", sampleText)
		must(t, d.Join(vfs.Options{}).Unlink(bg, meta.Root, "removed elsewhere"))
		time.Sleep(time.Second)

		_, h := createFile(t, d.FS, "mapped")
		_, err := d.FS.WriteMapped(bg, h, meta.SizeMax, []byte("x"), false)
		requireKind(t, err, fault.TooBig)

		_, h = createFile(t, d.FS, "locked")
		must(t, d.FS.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
		writeString(t, d.FS, h, 0, sampleText)
		d.FS.Locks().RevokeAll()

		for _, want := range []string{"removed elsewhere", "mapped", "locked"} {
			if len(d.dropped) == 0 || <-d.dropped != want {
				t.Fatalf("%q is not reported", want)
			}
		}
	})
}

// The remover saw an empty file, although its close had succeeded.
func TestConfirmedStuckBytesOutlastARemovalElsewhere(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		e, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
		must(t, err)
		d.writeStuckFile(t, e.Inode.Ino, "f", sampleText)

		other := d.Join(vfs.Options{})
		must(t, fstest.Paths(other).Remove("new/f"))
		time.Sleep(time.Minute)
		d.setRoom(ampleRoom)
		time.Sleep(10 * time.Second)

		st, err := fstest.Paths(other).Stat("lost+found-0/f")
		must(t, err)
		if readContent(t, other, meta.Ino(st.Ino)) != sampleText || d.FS.AnyStuck() {
			t.Error("the copy lacks the bytes")
		}
	})
}

func TestFilesShareTheRoomThatIsLeft(t *testing.T) {
	runOnTightDrive(t, func(t *testing.T, d *tightDrive) {
		d.setRoom(100_000)
		d.Blocks.OnWrite = func(p []byte) error {
			if d.reportedRoom.Add(-int64(len(p))) < 0 {
				t.Errorf("%d accepted bytes find no room", len(p))
			}
			return nil
		}

		var accepted atomic.Int32
		for i := range 8 {
			_, h := createFile(t, d.FS, fmt.Sprint(i))
			go func() {
				if _, err := d.FS.Write(bg, h, 0, make([]byte, 25_000), false); err == nil {
					accepted.Add(1)
				}
			}()
		}

		time.Sleep(time.Minute)
		if got := accepted.Load(); got != 3 {
			t.Errorf("%d writes were accepted, want 3", got)
		}
	})
}
