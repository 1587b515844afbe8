package vfs_test

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// gatedStore releases no op between holdReleases and allowReleases.
type gatedStore struct {
	*metatest.Local
	onApplied func(meta.Op) // called when an op is applied, before anybody knows; may be nil
	waits     chan struct{} // gets a value for each caller that waits for a release

	mu   sync.Mutex
	gate chan struct{} // closed while releases are allowed
}

func newGatedStore(l *metatest.Local) *gatedStore {
	s := &gatedStore{Local: l, waits: make(chan struct{}, 100), gate: make(chan struct{})}
	close(s.gate)
	return s
}

func (s *gatedStore) holdReleases() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gate = make(chan struct{})
}

func (s *gatedStore) allowReleases() { close(s.gate) }

func (s *gatedStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	res, err := s.Local.Apply(ctx, op)
	if s.onApplied != nil {
		s.onApplied(op)
	}
	return res, err
}

func (s *gatedStore) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return s.ApplyUnreleased(ctx, op)
}

func (s *gatedStore) Released(ctx context.Context, _ uint64) error {
	s.mu.Lock()
	gate := s.gate
	s.mu.Unlock()
	select {
	case <-gate:
		return nil
	default:
	}
	if ctx.Err() == nil {
		s.waits <- struct{}{}
	}
	select {
	case <-gate:
		return nil
	case <-ctx.Done():
		return fault.WrapKind("wait for a release", fault.Timeout, ctx.Err())
	}
}

func (s *gatedStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	res, err := s.ApplyUnreleased(ctx, op)
	if err == nil {
		err = s.Released(ctx, res.Index)
	}
	return res, err
}

// oldViewCoherence is a Coherence that answers bytes and attributes from an old view while viewIndex is not 0.
type oldViewCoherence struct {
	coherencetest.SingleMount
	viewIndex uint64
	reads     chan struct{} // told when bytes are about to be read; may be nil
}

// pin fixes its view to the present state.
func (c *oldViewCoherence) pin(t *testing.T) {
	t.Helper()
	v, err := c.Store.At(0)
	must(t, err)
	c.viewIndex = v.Index()
	v.Close()
}

func (c *oldViewCoherence) Read(
	_ context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	v, err := c.Store.At(c.viewIndex)
	if err != nil {
		return 0, err
	}
	defer v.Close()
	err = fn(v)
	if c.reads != nil {
		c.reads <- struct{}{}
	}
	return 0, err
}

// newGatedMounts returns a file system on a gatedStore, and another mount's on the same drive.
func newGatedMounts(t *testing.T, opts vfs.Options) (fs, other *vfs.FS, s *gatedStore, c *oldViewCoherence) {
	d := fstest.NewDrive(t, opts)
	s = newGatedStore(d.Meta)
	c = &oldViewCoherence{SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	other = d.NewPlainFS(vfs.Options{})
	opts.CloneMin = 64 << 10
	opts.Proposer = s
	return d.NewPlainFSOn(s, d.Blocks, c, opts), other, s, c
}

// The kernel locks pages during a WRITE, and another mount's release may need the same pages. So neither a WRITE nor
// its flushes wait for a release, even while a close does.
func TestCloseWaitsForReleaseButWriteDoesNot(t *testing.T) {
	fs, _, store, _ := newGatedMounts(t, vfs.Options{DirtyBytes: 16 << 10, FileBytes: 8 << 10, Idle: time.Millisecond})
	_, h := createFile(t, fs, "f")

	store.holdReleases()
	big := make([]byte, 64<<10)
	writeString(t, fs, h, 0, string(big)) // flushes several times
	writeString(t, fs, h, 0, "kept")

	closed := startAsync(func() error { return fs.Flush(bg, h) })
	<-store.waits
	writeString(t, fs, h, 4, string(big))
	runInBackground(t, fs) // flushes idle files in the background
	for fs.DirtyBytes() > 0 {
		runtime.Gosched()
	}

	select {
	case err := <-closed:
		t.Fatalf("closed before the release: %v", err)
	default:
	}
	store.allowReleases()
	must(t, <-closed)
}

// Appends bypass the kernel's cache, because other mounts move the end of the file. They wait for no release either,
// and can be read where they were committed.
func TestAppendsWaitForNoRelease(t *testing.T) {
	fs, other, store, _ := newGatedMounts(t, vfs.Options{})
	ino, h := createFile(t, fs, "log")
	writeString(t, fs, h, 0, "0 ")
	must(t, fs.Flush(bg, h)) // and the delegation is given up

	appender, err := fs.Open(bg, ino, vfs.OpenMode{Read: true, Write: true, Append: true})
	must(t, err)
	if opened, err := fs.Open(bg, ino, readWrite); !appender.Direct || opened.Direct || err != nil {
		t.Fatalf("append %+v, plain %+v, %v", appender, opened, err)
	}
	opened, err := other.Open(bg, ino, vfs.OpenMode{Write: true, Append: true})
	must(t, err)

	store.holdReleases()
	writeString(t, fs, appender.Handle, 0, "1 ")
	if got := readHandle(t, fs, appender.Handle); got != "0 1 " {
		t.Errorf("read %q", got)
	}

	writeString(t, other, opened.Handle, 0, "2 ")
	must(t, other.Flush(bg, opened.Handle))
	writeString(t, fs, appender.Handle, 0, string(make([]byte, 1<<20))) // more than waits in one tail
	writeString(t, fs, appender.Handle, 0, "3 ")
	if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != 8+1<<20 {
		t.Errorf("%+v, %v", attr.Inode, err)
	}

	closed := startAsync(func() error { return fs.Flush(bg, appender.Handle) })
	<-store.waits
	if got := readHandle(t, fs, appender.Handle); len(got) != 100 || got[:6] != "0 1 2 " {
		t.Errorf("read %q", got)
	}
	select {
	case err := <-closed:
		t.Errorf("closed before the release: %v", err)
	default:
	}
	store.allowReleases()
	must(t, <-closed)
}

// The overlay of an applied commit does not hide later commits, even before its release.
func TestOverlayDoesNotHideLaterCommits(t *testing.T) {
	fs, other, store, _ := newGatedMounts(t, vfs.Options{})
	ino, h := createFile(t, fs, "f")
	writeString(t, fs, h, 0, "aaaa")

	store.holdReleases()
	closed := startAsync(func() error { return fs.Flush(bg, h) })
	<-store.waits

	opened, err := other.Open(bg, ino, readWrite)
	must(t, err)
	writeString(t, other, opened.Handle, 0, "b")
	must(t, other.Flush(bg, opened.Handle))
	if got := readHandle(t, fs, h); got != "baaa" {
		t.Errorf("read %q", got)
	}

	_, err = other.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize | meta.SetMode, Size: 2, Mode: 0o600, Time: 1})
	must(t, err)
	if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != 2 || attr.Inode.Mode != 0o600 {
		t.Errorf("%+v, %v", attr.Inode, err)
	}

	store.allowReleases()
	must(t, <-closed)
}

// Between the application of an op and its answer it is unknown which of two commits was first. So a reader waits for
// the answer.
func TestReaderWaitsForTheOutcomeOfACommit(t *testing.T) {
	fs, other, store, views := newGatedMounts(t, vfs.Options{})
	ino, h := createFile(t, fs, "f")
	opened, err := other.Open(bg, ino, readWrite)
	must(t, err)

	writeString(t, fs, h, 0, "aaaa")
	views.reads = make(chan struct{}, 10)
	var got string
	var reader <-chan error

	store.onApplied = func(op meta.Op) {
		if _, ok := op.(meta.Commit); !ok || reader != nil {
			return
		}
		writeString(t, other, opened.Handle, 0, "b")
		must(t, other.Flush(bg, opened.Handle))
		reader = startAsync(func() error { got = readHandle(t, fs, h); return nil })
		<-views.reads
	}

	must(t, fs.Flush(bg, h))
	must(t, <-reader)
	if got != "baaa" {
		t.Fatalf("read %q", got)
	}
}

// While another mount's earlier commit is being acknowledged, readers get an older view, and still see this mount's
// commit.
func TestOwnCommitOverlaysOlderViews(t *testing.T) {
	fs, other, store, views := newGatedMounts(t, vfs.Options{})
	ino, h := createFile(t, fs, "f")
	writeString(t, fs, h, 0, "aaaa")
	must(t, fs.Flush(bg, h))

	views.pin(t)
	opened, err := other.Open(bg, ino, readWrite)
	must(t, err)
	writeString(t, other, opened.Handle, 0, "bb")
	must(t, other.Flush(bg, opened.Handle))
	writeString(t, fs, h, 3, "cc")

	store.holdReleases()
	closed := startAsync(func() error { return fs.Flush(bg, h) })
	<-store.waits

	if got := readHandle(t, fs, h); got != "aaacc" {
		t.Errorf("the old view with our own bytes: %q", got)
	}
	if attr, err := fs.Getattr(bg, ino); err != nil || attr.Inode.Size != 5 {
		t.Errorf("%+v, %v", attr.Inode, err)
	}

	store.allowReleases()
	must(t, <-closed)
	views.viewIndex = 0
	if got := readHandle(t, fs, h); got != "bbacc" {
		t.Errorf("at last %q", got)
	}
}

// SEEK_DATA finds bytes that this mount has just written, even if their commit is not released.
func TestSeekFindsUnreleasedBytes(t *testing.T) {
	fs, _, store, views := newGatedMounts(t, vfs.Options{})
	_, h := createFile(t, fs, "f")
	writeString(t, fs, h, 0, "aaaa")
	must(t, fs.Flush(bg, h))
	views.pin(t)

	writeString(t, fs, h, 1<<20, "far")
	store.holdReleases()
	var at int64
	found := startAsync(func() (err error) { at, err = fs.Seek(bg, h, 512, false); return err })
	select {
	case err := <-found:
		t.Fatalf("not waited for the release: %d, %v", at, err)
	case <-store.waits:
	}

	views.viewIndex = 0
	store.allowReleases()
	if err := <-found; err != nil || at != 1<<20 {
		t.Fatalf("data at %d, %v", at, err)
	}
}

// lateTruncationStore is a store whose truncations are released late.
type lateTruncationStore struct {
	*metatest.Local
	truncationIndex uint64
	releaseGate     chan struct{}
}

func (s *lateTruncationStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.ApplyUnder(ctx, 0, op)
}

func (s *lateTruncationStore) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	r, err := s.Local.Apply(ctx, op)
	if a, ok := op.(meta.SetAttr); ok && a.Mask&meta.SetSize != 0 {
		s.truncationIndex = r.Index
	}
	return r, err
}

func (s *lateTruncationStore) Released(_ context.Context, index uint64) error {
	if s.truncationIndex != 0 && index == s.truncationIndex {
		<-s.releaseGate
	}
	return nil
}

// A write that needs room does not wait for the release of another file's truncation.
func TestWriteDoesNotWaitForATruncationsRelease(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		s := &lateTruncationStore{Local: d.Meta, releaseGate: make(chan struct{})}
		fs := d.NewPlainFSOn(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta},
			vfs.Options{Proposer: s, DirtyBytes: 1 << 20, FileBytes: 1 << 20})

		ino, y := createFile(t, fs, "y")
		writeString(t, fs, y, 0, strings.Repeat("y", 1000))
		must(t, fs.Fsync(bg, y))
		writeString(t, fs, y, 0, strings.Repeat("y", 900<<10))
		_, x := createFile(t, fs, "x")

		go fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetSize, Size: 10})
		synctest.Wait()

		done := make(chan struct{})
		go func() { writeString(t, fs, x, 0, strings.Repeat("x", 200<<10)); close(done) }()
		select {
		case <-done:
		case <-time.After(time.Second):
			t.Error("a write to x waits until the truncation of y is released")
		}
		close(s.releaseGate)
		<-done
	})
}
