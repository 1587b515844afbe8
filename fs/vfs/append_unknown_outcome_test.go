package vfs_test

import (
	"context"
	"errors"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// outcomeLosingStore is a store that never tells the outcome of the first append.
type outcomeLosingStore struct {
	*metatest.Local
	appends int
}

func (s *outcomeLosingStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	if c, ok := op.(meta.Commit); ok && c.Appends() {
		s.appends++
		if s.appends == 1 {
			outcome := func(context.Context) (bool, uint64, error) { return false, 0, fault.Ended }
			return meta.Result{}, &meta.UnknownOutcome{Err: fault.CutOff, Outcome: outcome}
		}
	}
	return s.Local.Apply(ctx, op)
}

// If the outcome of an append stays unknown forever, the program gets one error, and no bytes are lost.
func TestAppendWithForeverUnknownOutcomeIsKept(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	s := &outcomeLosingStore{Local: d.Meta}
	d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)

	writeString(t, d.FS, opened.Handle, 0, "one ")
	for _, want := range []error{fault.CutOff, fault.Ended, nil} {
		if err := d.FS.Fsync(bg, opened.Handle); !errors.Is(err, want) {
			t.Fatalf("%v, want %v", err, want)
		}
	}
	if got := readContent(t, d.FS, e.Inode.Ino); got != "one " {
		t.Errorf("got %q", got)
	}
}
