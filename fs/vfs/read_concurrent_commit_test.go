package vfs_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
)

// indexlessStore is a store that applies ops locally, like a mount with delegations: its results have no index.
type indexlessStore struct{ *metatest.Local }

func (s indexlessStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	r, err := s.Local.Apply(ctx, op)
	r.Index = 0
	return r, err
}

func (s indexlessStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.Apply(ctx, op)
}

func (s indexlessStore) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return s.Apply(ctx, op)
}

func (s indexlessStore) Released(context.Context, uint64) error { return nil }

// hookedCoherence is a Coherence that calls afterRead once, after a reader has read obj from its view.
type hookedCoherence struct {
	coherencetest.SingleMount
	obj       coherence.CachedObject
	afterRead func()
}

func (s *hookedCoherence) Read(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	_, err := s.SingleMount.Read(ctx, obj, func(v meta.View) error {
		err := fn(v)
		if hook := s.afterRead; hook != nil && obj == s.obj {
			s.afterRead = nil
			hook()
		}
		return err
	})
	return time.Minute, err
}

// A reader sees written bytes that are committed locally while it reads, although such a commit has no index to compare
// with its view.
func TestReadSeesConcurrentLocalCommit(t *testing.T) {
	for _, obj := range []func(meta.Ino) coherence.CachedObject{coherence.Attr, coherence.Bytes} {
		d := fstest.NewDrive(t, vfs.Options{})
		c := &hookedCoherence{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
		s := indexlessStore{d.Meta}
		fs := d.Remount(s, d.Blocks, c, vfs.Options{Proposer: s})

		e, opened, err := fs.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Read: true, Write: true}, nil)
		must(t, err)
		ino := e.Inode.Ino
		want := bytes.Repeat([]byte("written "), 100)
		_, err = fs.Write(bg, opened.Handle, 0, want, false)
		must(t, err)

		c.obj = obj(ino)
		c.afterRead = func() { must(t, fs.Flush(bg, opened.Handle)) }
		if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != int64(len(want)) {
			t.Errorf("%v: the file has %d bytes, %v", c.obj, attr.Inode.Size, err)
		}
		got := make([]byte, 2*len(want)) // more than is in the buffer, which would answer by itself
		if n, err := fs.Read(bg, opened.Handle, 0, got); err != nil || !bytes.Equal(got[:n], want) {
			t.Errorf("%v: %d bytes are read, %v", c.obj, n, err)
		}
		if c.afterRead != nil {
			t.Errorf("%v was not looked at", c.obj)
		}
		fs.Release(opened.Handle)
	}
}

// A reader also sees a commit that went through the log and was released meanwhile, so that its overlay is gone.
func TestReadSeesConcurrentlyReleasedCommit(t *testing.T) {
	for _, obj := range []func(meta.Ino) coherence.CachedObject{coherence.Attr, coherence.Bytes} {
		for _, closed := range []bool{false, true} {
			d := fstest.NewDrive(t, vfs.Options{})
			c := &hookedCoherence{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
			s := newGatedStore(d.Meta)
			fs := d.Remount(s, d.Blocks, c, vfs.Options{Proposer: s})

			ino, h := createFile(t, fs, "f")
			writeString(t, fs, h, 0, "written")
			opened, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
			must(t, err)

			c.obj, c.afterRead = obj(ino), func() {
				must(t, fs.Flush(bg, h))
				if closed {
					fs.Release(h)
				}
			}

			if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != 7 {
				t.Errorf("%v, closed %v: the file has %d bytes, %v", c.obj, closed, attr.Inode.Size, err)
			}
			if got := readHandle(t, fs, opened.Handle); got != "written" {
				t.Errorf("%v, closed %v: %q is read", c.obj, closed, got)
			}
		}
	}
}

// pinnedCoherence shows the state after a fixed index, as while a later change is being acknowledged.
type pinnedCoherence struct {
	coherencetest.SingleMount
	pinnedIndex uint64 // 0: the newest
}

func (p *pinnedCoherence) Read(
	_ context.Context, _ coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	v, err := p.Store.At(p.pinnedIndex)
	if err != nil {
		return 0, err
	}
	defer v.Close()
	return 0, fn(v)
}

// Two mounts append to a file. While this kernel has not acknowledged the first append, readers here see the file as it
// was before both, and never zeros in place of the other mount's bytes.
func TestAppendBehindUnacknowledgedOneShowsNoZeros(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.NewPlainFS(vfs.Options{})
	store := newGatedStore(d.Meta)
	c := &pinnedCoherence{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	fs := d.Remount(store, d.Blocks, c, vfs.Options{Proposer: store})
	ino, h := createFile(t, other, "log")
	writeString(t, other, h, 0, "first ")
	must(t, other.Flush(bg, h))
	other.Release(h)

	v, err := d.Meta.At(0)
	must(t, err)
	before := v.Index()
	v.Close()
	mode := vfs.OpenMode{Read: true, Write: true, Append: true}
	theirs, err := other.Open(bg, ino, mode)
	must(t, err)
	ours, err := fs.Open(bg, ino, mode)
	must(t, err)

	store.holdReleases()
	writeString(t, other, theirs.Handle, vfs.AtEnd, "theirs ")
	must(t, other.Flush(bg, theirs.Handle))
	writeString(t, fs, ours.Handle, vfs.AtEnd, "ours")

	c.pinnedIndex = before
	if got := readHandle(t, fs, ours.Handle); got != "first " {
		t.Errorf("%q is read while the other's is being acknowledged", got)
	}
	if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != int64(len("first ours")) {
		t.Errorf("%d bytes, %v", attr.Inode.Size, err)
	}

	store.allowReleases()
	c.pinnedIndex = 0
	if got := readHandle(t, fs, ours.Handle); got != "first theirs ours" {
		t.Errorf("%q is read afterwards", got)
	}
}
