package vfs_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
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

// tight is a running drive with a trash, whose peer takes extents up to some size.
type tight struct {
	*fstest.Drive
	takes, reports atomic.Int64
	allowance      atomic.Int64
	dropped        chan string
}

const plenty = 1 << 40

func runTight(t *testing.T, test func(*testing.T, *tight)) {
	clocktest.Run(t, func(t *testing.T) {
		d := &tight{dropped: make(chan string, 10)}
		d.takes.Store(plenty)
		d.reports.Store(plenty)
		d.Drive = fstest.NewDrive(t, vfs.Options{Room: d, DirtyBytes: 1 << 20, Inline: func() bool { return true },
			Space: func(placement.Layout) placement.DriveSpace {
				return placement.DriveSpace{Writable: d.reports.Load()}
			},
			Dropped: func(_ meta.Ino, name, _ string) { d.dropped <- name }})

		d.Blocks.Lends = func() bool { return d.allowance.Load() > 0 }
		d.Blocks.OnWrite = func(p []byte) error {
			if int64(len(p)) > d.takes.Load() {
				return fault.NoSpace
			}
			return nil
		}

		_, err := d.Meta.Apply(bg, meta.SetTrashRetention{Dir: meta.Root, Keep: meta.TrashRetention(1000)})
		must(t, err)
		running(t, d.FS)
		synctest.Wait()
		test(t, d)
	})
}

func (d *tight) IsScarce(ctx context.Context, _ placement.Layout, bytes int64) bool {
	return bytes > d.reports.Load()+min(blockstore.OverdraftOf(ctx), d.allowance.Load())
}

func (d *tight) AwaitReports(context.Context, placement.Layout, int64) {}

func (d *tight) AwaitRoom(ctx context.Context, w placement.Layout, bytes int64) error {
	if d.IsScarce(ctx, w, bytes) {
		return fault.NoSpace
	}
	return nil
}

// leave sets the room, and lets the mount learn of it.
func (d *tight) leave(room int64) {
	d.takes.Store(room)
	d.reports.Store(room)
	time.Sleep(time.Second)
}

// strand writes a file for which the drive turns out to have no room.
func (d *tight) strand(t *testing.T, dir meta.Ino, name, text string) meta.Ino {
	t.Helper()
	d.takes.Store(0)
	e, o, err := d.FS.Create(bg, vfs.Caller{}, dir, name, 0o644, appending, nil)
	must(t, err)
	put(t, d.FS, o.Handle, 0, text)

	if err := d.FS.Flush(bg, o.Handle); dir == meta.Root {
		isKind(t, err, fault.NoSpace)
	} else {
		must(t, err)
	}
	d.FS.Release(o.Handle)
	time.Sleep(time.Second)
	if !slices.ContainsFunc(d.FS.StuckFiles(), func(f vfs.StuckFile) bool { return f.Ino == e.Inode.Ino }) {
		t.Fatalf("%s is not listed as stuck", name)
	}
	return e.Inode.Ino
}

// inOldAndNewDir runs a test in the root, where a close fails, and in a new directory, where it succeeds.
func inOldAndNewDir(t *testing.T, test func(*testing.T, *tight, meta.Ino)) {
	runTight(t, func(t *testing.T, d *tight) { test(t, d, meta.Root) })
	runTight(t, func(t *testing.T, d *tight) {
		e, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
		must(t, err)
		test(t, d, e.Inode.Ino)
	})
}

var essay = strings.Repeat("essay", 1000)

func TestAFullDriveRefusesWrites(t *testing.T) {
	runTight(t, func(t *testing.T, d *tight) {
		d.leave(0)
		ino, h := create(t, d.FS, "f")
		put(t, d.FS, h, 0, "in the inode")
		for _, off := range []int64{0, vfs.AtEnd} {
			_, err := d.FS.Write(bg, h, off, []byte(essay), false)
			isKind(t, err, fault.NoSpace)
		}

		must(t, d.FS.Flush(bg, h))
		if got := content(t, d.FS, ino); got != "in the inode" {
			t.Errorf("refused writes have left %d bytes", len(got))
		}

		d.leave(plenty)
		put(t, d.FS, h, 0, essay)
		must(t, d.FS.Flush(bg, h))
	})
}

func TestMappedPagesWaitForRoom(t *testing.T) {
	runTight(t, func(t *testing.T, d *tight) {
		d.leave(0)
		ino, h := create(t, d.FS, "f")
		const times = 150 // more than the buffer of one file
		for i := range times {
			_, err := d.FS.WriteMapped(bg, h, int64(i*len(essay)), []byte(essay), false)
			must(t, err)
		}
		isKind(t, d.FS.Fsync(bg, h), fault.NoSpace)
		d.leave(plenty)
		if content(t, d.Join(vfs.Options{}), ino) != strings.Repeat(essay, times) {
			t.Error("pages are missing")
		}
	})
}

func TestStuckBytesWaitWithoutLimit(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.strand(t, dir, "f", essay)
		other := d.Join(vfs.Options{})

		o, err := d.FS.Open(bg, ino, appending)
		must(t, err)
		_, err = d.FS.Write(bg, o.Handle, 0, []byte("although the peer reports room"), false)
		isKind(t, err, fault.NoSpace)
		d.FS.Release(o.Handle)

		_, err = other.Getattr(bg, ino) // recalls it
		must(t, err)
		time.Sleep(10 * time.Minute)
		d.leave(0)
		time.Sleep(90 * time.Second)
		d.leave(plenty)
		time.Sleep(10 * time.Second)

		if content(t, other, ino) != essay || d.FS.AnyStuck() || len(d.dropped) > 0 {
			t.Error("the bytes have not arrived")
		}
	})
}

func TestALaterLockDropsNoStuckBytes(t *testing.T) {
	inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
		ino := d.strand(t, dir, "f", essay)
		o, err := d.FS.Open(bg, ino, appending)
		must(t, err)
		isKind(t, d.FS.Locks().Lock(bg, o.Handle, excl(1), false, nil), fault.NoSpace)
		must(t, d.FS.Locks().UnlockOnClose(bg, o.Handle, 1))
		d.leave(plenty)
		must(t, d.FS.Locks().Lock(bg, o.Handle, excl(1), false, nil))
		if content(t, d.Join(vfs.Options{}), ino) != essay || len(d.dropped) > 0 {
			t.Error("the bytes have not arrived")
		}
	})
}

func TestStuckBytesBlockNoWriteThatHasRoom(t *testing.T) {
	runTight(t, func(t *testing.T, d *tight) {
		for i := range 4 {
			d.strand(t, meta.Root, fmt.Sprint(i), strings.Repeat(essay, 80))
		}
		d.leave(100_000)
		_, h := create(t, d.FS, "small")
		put(t, d.FS, h, 0, essay)
		must(t, d.FS.Flush(bg, h))
	})
}

func TestRemovingOrEmptyingFreesStuckBytes(t *testing.T) {
	truncate := func(d *tight, dir, ino meta.Ino) error {
		if dir != meta.Root { // the close has succeeded, so the text must become a version
			d.allowance.Store(plenty)
		}
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize})
		return err
	}
	for name, free := range map[string]func(d *tight, dir, ino meta.Ino) error{
		"rm":       func(d *tight, dir, _ meta.Ino) error { return d.FS.Unlink(bg, dir, "f") },
		"mv":       func(d *tight, dir, _ meta.Ino) error { return d.FS.Rename(bg, dir, "empty", dir, "f", 0) },
		"truncate": truncate,
		"truncate after a lost lease": func(d *tight, dir, ino meta.Ino) error {
			d.FS.LoseDelegations()
			return truncate(d, dir, ino)
		},
	} {
		inOldAndNewDir(t, func(t *testing.T, d *tight, dir meta.Ino) {
			_, err := d.FS.Mknod(bg, vfs.Caller{}, dir, "empty", meta.File, 0o644, 0, nil)
			must(t, err)
			must(t, free(d, dir, d.strand(t, dir, "f", essay)))
			time.Sleep(time.Second)
			if d.FS.DirtyBytes() > 0 || d.FS.AnyStuck() || len(d.dropped) > 0 {
				t.Errorf("%s in %d: %d bytes are left, with %d events", name, dir, d.FS.DirtyBytes(), len(d.dropped))
			}
		})
	}
}

func TestDroppedBytesAreReportedByName(t *testing.T) {
	runTight(t, func(t *testing.T, d *tight) {
		d.strand(t, meta.Root, "removed elsewhere", essay)
		must(t, d.Join(vfs.Options{}).Unlink(bg, meta.Root, "removed elsewhere"))
		time.Sleep(time.Second)

		_, h := create(t, d.FS, "mapped")
		_, err := d.FS.WriteMapped(bg, h, meta.SizeMax, []byte("x"), false)
		isKind(t, err, fault.TooBig)

		_, h = create(t, d.FS, "locked")
		must(t, d.FS.Locks().Lock(bg, h, excl(1), false, nil))
		put(t, d.FS, h, 0, essay)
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
	runTight(t, func(t *testing.T, d *tight) {
		e, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
		must(t, err)
		d.strand(t, e.Inode.Ino, "f", essay)

		other := d.Join(vfs.Options{})
		must(t, fstest.Paths(other).Remove("new/f"))
		time.Sleep(time.Minute)
		d.leave(plenty)
		time.Sleep(10 * time.Second)

		st, err := fstest.Paths(other).Stat("lost+found-0/f")
		must(t, err)
		if content(t, other, meta.Ino(st.Ino)) != essay || d.FS.AnyStuck() {
			t.Error("the copy lacks the bytes")
		}
	})
}

func TestFilesShareTheRoomThatIsLeft(t *testing.T) {
	runTight(t, func(t *testing.T, d *tight) {
		d.leave(100_000)
		d.Blocks.OnWrite = func(p []byte) error {
			if d.reports.Add(-int64(len(p))) < 0 {
				t.Errorf("%d accepted bytes find no room", len(p))
			}
			return nil
		}

		var accepted atomic.Int32
		for i := range 8 {
			_, h := create(t, d.FS, fmt.Sprint(i))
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
