package vfs_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// A caller that waits until no flush is in progress does not wait for one that has failed already.
func TestWaitForFlushesDoesNotSpinOnAFailedOne(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, "committed")
		must(t, d.FS.Flush(bg, h))

		writeGate := make(chan struct{})
		d.Blocks.OnWrite = func(p []byte) error {
			if p[0] == 'b' {
				return fault.NoSpace
			}
			<-writeGate
			return nil
		}

		writeAndFlush := func(c string) <-chan error {
			writeString(t, d.FS, h, 0, strings.Repeat(c, 512))
			done := startAsync(func() error { return d.FS.Flush(bg, h) })
			synctest.Wait()
			return done
		}

		first, second := writeAndFlush("a"), writeAndFlush("b")
		if err := <-second; !errors.Is(err, fault.NoSpace) {
			t.Fatal(err)
		}

		waits := 0
		ctx := observedContext{bg, func() {
			waits++
			if waits == 100 {
				close(writeGate)
			}
		}}
		done := startAsync(func() error {
			_, err := d.FS.Setattr(ctx, ino, meta.SetAttr{Mask: meta.SetSize, Size: 1, Time: 1})
			return err
		})

		synctest.Wait()
		if waits >= 100 {
			t.Error("it looks again and again")
		} else {
			close(writeGate)
		}

		must(t, <-first)
		must(t, <-done)
	})
}

// A file that was removed while the drive was full is dropped with its unflushed bytes.
func TestRemovedFileDropsDirtyBytesOnAFullDrive(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
		runInBackground(t, d.FS)

		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, "bytes")
		if err := d.FS.Flush(bg, h); !errors.Is(err, fault.NoSpace) {
			t.Fatal(err)
		}

		must(t, d.FS.Unlink(bg, meta.Root, "f"))
		d.FS.Release(h)
		time.Sleep(time.Minute)

		if held := d.FS.OpenOrphans(); len(held) != 0 || d.FS.DirtyBytes() != 0 {
			t.Errorf("held: %v, %d bytes", held, d.FS.DirtyBytes())
		}
		if attr, err := d.FS.Getattr(bg, ino); err != nil || attr.Inode.DelegatedTo != 0 {
			t.Errorf("%+v, %v", attr.Inode, err)
		}
	})
}

// Bytes for which there was no room do not replace those that another mount has written since. Their writer got an
// error.
func TestBytesWithoutRoomDoNotReplaceNewerOnes(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, h := createFile(t, mounts.A, "f")
	writeString(t, mounts.A, h, 0, "too much")
	mounts.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	requireKind(t, mounts.A.Flush(bg, h), fault.NoSpace)
	mounts.A.Release(h)

	opened, err := mounts.B.Open(bg, ino, readWrite) // recalls it
	must(t, err)
	mounts.Blocks.OnWrite = nil // there is room again
	writeString(t, mounts.B, opened.Handle, 0, "B's bytes")
	must(t, mounts.B.Fsync(bg, opened.Handle))
	mounts.A.FlushAll(bg) // as Run does by itself

	if got := readContent(t, mounts.B, ino); got != "B's bytes" {
		t.Errorf("b has synced its bytes, and reads %q", got)
	}
}
