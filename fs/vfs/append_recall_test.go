package vfs_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// observedContext is a context that reports when somebody begins to wait for its end.
type observedContext struct {
	context.Context
	onWait func()
}

func (c observedContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

// If a mount appends to a delegated file while another one recalls it, its bytes replace none that the other appends.
func TestAppendDuringARecallLosesNoBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)
	writeString(t, d.FS, opened.Handle, 0, "one ")

	var once sync.Once
	var wrote <-chan error
	d.Blocks.OnWrite = func([]byte) error {
		once.Do(func() {
			writeStarted := make(chan struct{})
			ctx := observedContext{bg, sync.OnceFunc(func() { close(writeStarted) })}
			wrote = startAsync(func() error {
				_, err := d.FS.Write(ctx, opened.Handle, 0, []byte("two "), false)
				ctx.onWait()
				return err
			})
			<-writeStarted
		})
		return nil
	}

	otherOpened, err := other.Open(bg, e.Inode.Ino, appendMode)
	must(t, err)
	writeString(t, other, otherOpened.Handle, 0, "other ")
	must(t, other.Flush(bg, otherOpened.Handle))
	must(t, <-wrote)
	must(t, d.FS.Flush(bg, opened.Handle))

	got := readContent(t, other, e.Inode.Ino)
	for _, s := range []string{"one ", "two ", "other "} {
		if !strings.Contains(got, s) {
			t.Fatalf("got %q", got)
		}
	}
}
