package vfs_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// A rename over a file syncs the new one, even if its flush ends at that moment.
func TestRenameBesideTheEndOfAFlush(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	var stop atomic.Bool
	at, goOn := make(chan struct{}), make(chan struct{})
	now := func() time.Time { // holds the flush when it notes what is not synced
		pc := make([]uintptr, 4)
		f, _ := runtime.CallersFrames(pc[:runtime.Callers(2, pc)]).Next()
		if strings.HasSuffix(f.Function, "(*FS).noteUnsynced") && stop.CompareAndSwap(true, false) {
			close(at)
			<-goOn
		}
		return time.Now()
	}
	fs := vfs.New(d.Meta, d.Blocks, coherencetest.SingleMount{Store: d.Meta},
		vfs.Options{Session: d.Meta.Session(), Now: now})
	_, h := create(t, fs, "dst")
	put(t, fs, h, 0, "old, synced")
	must(t, fs.Fsync(bg, h))
	ino, h := create(t, fs, "tmp")
	put(t, fs, h, 0, "new")
	stop.Store(true)
	done := make(chan error)
	go func() { done <- fs.Flush(bg, h) }() // stands for a flush in the background
	<-at
	renamed := make(chan error, 1)
	go func() { renamed <- fs.Rename(bg, meta.Root, "tmp", meta.Root, "dst", 0) }()
	select {
	case err := <-renamed:
		renamed <- err
	case <-time.After(50 * time.Millisecond): // it waits for the flush
	}
	close(goOn)
	must(t, <-renamed)
	d.Blocks.Cut()
	must(t, <-done)
	o, err := fs.Open(bg, ino, update)
	must(t, err)
	if _, err := fs.Read(bg, o.Handle, 0, make([]byte, 100)); err != nil {
		t.Errorf("after a power cut there is neither the old file nor the new one: %v", err)
	}
}

// If a closed file is truncated by its path, later bytes are synced before their commit, because no older bytes are
// left.
func TestBytesAfterATruncationByPath(t *testing.T) {
	for _, size := range []int64{0, 3, 512, 700} {
		d := fstest.NewDrive(t, vfs.Options{})
		ino, h := create(t, d.FS, "f")
		put(t, d.FS, h, 0, strings.Repeat("synced", 200))
		must(t, d.FS.Fsync(bg, h))
		must(t, d.FS.Flush(bg, h))
		d.FS.Release(h) // without this line it passes
		d.FS.FlushAll(bg)
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: size})
		must(t, err)
		o, err := d.FS.Open(bg, ino, update)
		must(t, err)
		put(t, d.FS, o.Handle, size, "new")
		must(t, d.FS.Flush(bg, o.Handle))
		d.Blocks.Cut()
		if _, err := d.FS.Read(bg, o.Handle, 0, make([]byte, 2000)); err != nil {
			t.Errorf("truncated to %d, after a power cut: %v", size, err)
		}
	}
}
