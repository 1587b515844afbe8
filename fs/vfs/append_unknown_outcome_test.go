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

// cutOffStore is a store whose mount is cut off during an append, so its outcome is unknown.
type cutOffStore struct {
	*metatest.Local
	cutOff, applies bool
}

func (s *cutOffStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	c, ok := op.(meta.Commit)
	if !s.cutOff || !ok || !c.Appends() {
		return s.Local.Apply(ctx, op)
	}
	if s.applies {
		if _, err := s.Local.Apply(ctx, op); err != nil {
			return meta.Result{}, err
		}
	}
	return meta.Result{}, &meta.UnknownOutcome{Err: fault.CutOff, Outcome: func(context.Context) (bool, uint64, error) {
		if s.cutOff {
			return false, 0, fault.CutOff
		}
		return s.applies, 0, nil
	}}
}

// An append with an unknown outcome is in the file exactly once, whether the log had it or not, and whatever other
// mounts have appended since.
func TestAppendWithUnknownOutcomeHappensOnce(t *testing.T) {
	for _, applied := range []bool{true, false} {
		for _, delegated := range []bool{true, false} {
			d := fstest.NewDrive(t, vfs.Options{})
			s := &cutOffStore{Local: d.Meta, applies: applied}
			d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
			other := d.Join(vfs.Options{})
			e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
			must(t, err)
			if !delegated {
				d.FS.FlushAll(bg)
			}

			writeString(t, d.FS, opened.Handle, 0, "one ")
			s.cutOff = true
			for range 2 {
				if err := d.FS.Flush(bg, opened.Handle); !errors.Is(err, fault.CutOff) {
					t.Fatal(err)
				}
			}

			writeString(t, d.FS, opened.Handle, 0, "two ")
			loseLeaseToAppender(t, d, other, e.Inode.Ino)
			s.cutOff = false
			must(t, d.FS.Fsync(bg, opened.Handle))

			want := "other one two "
			if applied {
				want = "one other two "
			}
			if got := readContent(t, other, e.Inode.Ino); got != want {
				t.Errorf("happens: %v, own: %v: got %q", applied, delegated, got)
			}
			if n := d.FS.DirtyBytes(); n != 0 {
				t.Errorf("happens: %v, own: %v: %d bytes are still charged", applied, delegated, n)
			}
		}
	}
}

// An append that was applied but whose answer was lost is read once, not twice.
func TestAppendWithLostAnswerIsReadOnce(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	s := &cutOffStore{Local: d.Meta, applies: true}
	d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)
	d.FS.FlushAll(bg) // not delegated

	writeString(t, d.FS, opened.Handle, 0, "once ")
	s.cutOff = true
	if err := d.FS.Flush(bg, opened.Handle); !errors.Is(err, fault.CutOff) {
		t.Fatal(err)
	}

	attr, err := d.FS.Getattr(bg, e.Inode.Ino)
	must(t, err)
	if got := readContent(t, d.FS, e.Inode.Ino); got != "once " || attr.Inode.Size != 5 {
		t.Errorf("stat: %d bytes; read: %q", attr.Inode.Size, got)
	}
}
