package vfs_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// A mount that is cut off refuses every change at once, answers reads, and keeps earlier writes until it can flush
// them.
func TestCutOffMountRefusesChanges(t *testing.T) {
	var cutOffErr error
	d := fstest.NewDrive(t, vfs.Options{CutOff: func() error { return cutOffErr }})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "old")
	must(t, d.FS.Flush(bg, h))
	writeString(t, d.FS, h, 0, "new")

	cutOffErr = fault.ReadOnly
	changes := map[string]error{}
	_, changes["write"] = d.FS.Write(bg, h, 0, []byte("x"), false)
	_, changes["open to write"] = d.FS.Open(bg, ino, readWrite)
	_, changes["truncate"] = d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize})
	_, changes["chmod"] = d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o600})
	changes["rename"] = d.FS.Rename(bg, meta.Root, "f", meta.Root, "g", 0)
	for what, err := range changes {
		if !errors.Is(err, fault.ReadOnly) {
			t.Errorf("%s: %v", what, err)
		}
	}

	if got := readContent(t, d.FS, ino); got != "new" {
		t.Errorf("read %q", got)
	}
	if s, err := d.FS.Statfs(bg, meta.Root); err != nil || s.Free != 0 || s.Writable != 0 {
		t.Errorf("%d bytes free, %v", s.Free, err)
	}

	cutOffErr = nil
	must(t, d.FS.Flush(bg, h))
	if got := readContent(t, d.FS, ino); got != "new" {
		t.Errorf("in the end %q", got)
	}
}

// A mount whose peer is leaving refuses changes, but it flushes earlier writes and answers all reads.
func TestLeavingMountRefusesChangesButFlushes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var leavingErr atomic.Pointer[fault.Error]
		d := fstest.NewDrive(t, vfs.Options{Leaving: func() error {
			if err := leavingErr.Load(); err != nil {
				return err
			}
			return nil
		}})
		ctx, stop := context.WithCancel(bg)
		runDone := make(chan error, 1)
		go func() { runDone <- d.FS.Run(ctx) }()

		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, "written before")

		leavingErr.Store(&fault.Error{Kind: fault.ReadOnly})
		_, err := d.FS.Write(bg, h, 0, []byte("x"), false)
		if _, truncateErr := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize}); !errors.Is(err, fault.ReadOnly) ||
			!errors.Is(truncateErr, fault.ReadOnly) {
			t.Errorf("write: %v, truncate: %v", err, truncateErr)
		}

		if !d.FS.AnyUnflushed() {
			t.Error("nothing is owed")
		}

		time.Sleep(3 * time.Second) // of the fake clock
		if d.FS.AnyUnflushed() {
			t.Error("it is still owed")
		}

		leavingErr.Store(nil)
		writeString(t, d.FS, h, 0, "W")
		if got := readContent(t, d.FS, ino); got != "Written before" {
			t.Errorf("%q", got)
		}

		stop()
		must(t, <-runDone)
	})
}

// A mount that is cut off shows the committed state of files that are delegated to other mounts.
func TestCutOffMountShowsCommittedStateOfDelegatedFile(t *testing.T) {
	var cutOffErr error
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "kept here")
	recalls := 0
	other := d.NewPlainFS(vfs.Options{
		Session: d.Meta.Session() + 1,
		CutOff:  func() error { return cutOffErr },
		Recall: func(context.Context, uint64, meta.Ino) error {
			recalls++
			cutOffErr = fault.ReadOnly // while it asks
			return fault.Unreachable
		},
	})

	attr, err := other.Getattr(bg, ino)
	if err != nil || attr.Inode.Size != 0 || attr.Until != 0 || recalls != 1 {
		t.Fatalf("%+v, %v after %d questions", attr, err, recalls)
	}
}

// If the caller of a flush gives up, the flush continues.
func TestFlushContinuesAfterItsCallerCancels(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		ctx, stop := context.WithCancel(bg)
		runDone := make(chan error, 1)
		go func() { runDone <- d.FS.Run(ctx) }()
		synctest.Wait()

		ino, h := createFile(t, d.FS, "f")
		writeString(t, d.FS, h, 0, "bytes")

		callerCtx, cancelCaller := context.WithCancel(bg)
		proceed := make(chan struct{})
		d.Blocks.OnWrite = func([]byte) error {
			cancelCaller()
			<-proceed
			return nil
		}

		if err := d.FS.Flush(callerCtx, h); !errors.Is(err, fault.Canceled) {
			t.Errorf("flush: %v", err)
		}

		close(proceed)
		must(t, d.FS.Flush(bg, h))
		if n := d.FS.DirtyBytes(); n != 0 {
			t.Errorf("%d bytes are still charged", n)
		}

		stop()
		must(t, <-runDone)
		if got := readContent(t, d.FS, ino); got != "bytes" {
			t.Errorf("%q", got)
		}
	})
}
