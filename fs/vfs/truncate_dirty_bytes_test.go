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

// noReleaseStore is a store whose waits for a release fail while timesOut is set.
type noReleaseStore struct {
	meta.Store
	timesOut bool
}

func (s *noReleaseStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.Apply(ctx, op)
}

func (s *noReleaseStore) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return s.Apply(ctx, op)
}

func (s *noReleaseStore) Released(context.Context, uint64) error {
	if s.timesOut {
		return fault.New("wait for a release", fault.Timeout, "deaf")
	}
	return nil
}

// An applied truncation drops the uncommitted bytes beyond the new size, even if its caller gets an error because the
// release is unknown.
func TestUnreleasedTruncationDropsDirtyBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	store := &noReleaseStore{Store: d.Meta}
	fs := d.Remount(store, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{Proposer: store})

	ino, h := createFile(t, fs, "f")
	writeString(t, fs, h, 0, "0123456789")
	must(t, fs.Flush(bg, h))
	writeString(t, fs, h, 8, "late")

	store.timesOut = true
	_, err := fs.Fsetattr(bg, h, meta.SetAttr{Mask: meta.SetSize, Size: 4})
	requireKind(t, err, fault.Timeout)
	store.timesOut = false
	must(t, fs.Flush(bg, h))

	if got := readContent(t, fs, ino); got != "0123" {
		t.Fatalf("got %q", got)
	}
}

// On a full drive a log that other mounts can write to can be truncated to nothing. That also drops earlier appends for
// which there was no room, but not later ones.
func TestAppendedFileCanBeEmptiedOnAFullDrive(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "log")
	writeString(t, d.FS, h, 0, "old ")
	must(t, d.FS.Flush(bg, h))

	opened, err := d.FS.Open(bg, ino, appendMode)
	must(t, err)
	writeString(t, d.FS, opened.Handle, 0, "lines ")

	d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	_, err = d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Time: 1})
	must(t, err)
	d.Blocks.OnWrite = nil
	writeString(t, d.FS, opened.Handle, 0, "new")
	must(t, d.FS.Flush(bg, opened.Handle))

	if got := readContent(t, d.FS, ino); got != "new" {
		t.Fatalf("got %q", got)
	}
	if n := d.FS.DirtyBytes(); n != 0 {
		t.Fatalf("%d bytes are still charged", n)
	}
}

// resizeRefusingStore is a store that refuses changes of size while refusalErr is set.
type resizeRefusingStore struct {
	*metatest.Local
	refusalErr error
}

func (r *resizeRefusingStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	if s, ok := op.(meta.SetAttr); ok && s.Mask&meta.SetSize != 0 && r.refusalErr != nil {
		return meta.Result{}, r.refusalErr
	}
	return r.Local.Apply(ctx, op)
}

// A refused change of size changes neither the size nor unflushed bytes.
func TestRefusedSizeChangesNothing(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	s := &resizeRefusingStore{Local: d.Meta}
	fs := d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{})
	ino, h := createFile(t, fs, "f")
	resize := func(size int64) error {
		_, err := fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: size, Time: 1})
		return err
	}

	writeString(t, fs, h, 0, "committed, and cut")
	must(t, fs.Flush(bg, h))
	must(t, resize(9))

	for _, size := range []int64{2, 100} {
		s.refusalErr = fault.NoSpace
		if err := resize(size); !errors.Is(err, fault.NoSpace) {
			t.Fatalf("to %d bytes: %v", size, err)
		}
		if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != 9 {
			t.Errorf("after %d were refused there are %d bytes, %v", size, attr.Inode.Size, err)
		}
		s.refusalErr = nil
		must(t, resize(9))
	}

	writeString(t, fs, h, 9, " and written")
	s.refusalErr = fault.NoSpace
	if err := resize(2); !errors.Is(err, fault.NoSpace) {
		t.Fatal(err)
	}
	must(t, fs.Fsync(bg, h))
	if got := readContent(t, fs, ino); got != "committed and written" {
		t.Errorf("after a refused truncation the file has %q", got)
	}
}
