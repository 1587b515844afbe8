package vfs_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// A mount that has lost its lease may have lost its delegations: it flushes everything that it had delayed, and delays
// nothing more.
func TestLoseDelegationsFlushesDelayedChanges(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ctx, cancel := context.WithCancel(bg)
	var running sync.WaitGroup
	running.Go(func() { _ = d.FS.Run(ctx) })
	defer running.Wait()
	defer cancel()

	other := d.Join(vfs.Options{})
	ino, _ := createFile(t, d.FS, "f")
	chmod := func(modeOnOtherMount uint32) {
		t.Helper()
		_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: modeOnOtherMount})
		must(t, err)
	}
	modeOnOtherMount := func() uint32 {
		t.Helper()
		attr, err := other.Getattr(bg, ino)
		must(t, err)
		return attr.Inode.Mode & 0o777
	}

	chmod(0o600)
	if _, err := d.Meta.Apply(bg, meta.EndDelegation{Session: d.Meta.Session()}); err != nil {
		t.Fatal(err)
	}
	if got := modeOnOtherMount(); got != 0o644 {
		t.Fatalf("mode %o: it was not kept back, so this shows nothing", got)
	}

	d.FS.LoseDelegations()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.After(10 * time.Second); modeOnOtherMount() != 0o600; {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatal("what was kept back is not handed in")
		}
	}

	chmod(0o640)
	if got := modeOnOtherMount(); got != 0o640 {
		t.Fatalf("mode %o: still kept back", got)
	}
}

// sessionEndingStore is a store whose session ends when the first op arrives.
type sessionEndingStore struct {
	meta.Store
	fs           *vfs.FS
	endedSession uint64
	nextSession  uint64
	sessionsSeen []uint64
}

func (s *sessionEndingStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.Apply(ctx, op)
}

func (s *sessionEndingStore) Released(context.Context, uint64) error { return nil }

func (s *sessionEndingStore) ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error) {
	s.sessionsSeen = append(s.sessionsSeen, session)
	if session == s.endedSession {
		s.fs.RenewSession(s.nextSession)
		return meta.Result{}, fault.New("change", fault.Conflict, "ended")
	}
	return s.Apply(ctx, op)
}

// A peer is frozen until its session ends, and learns that only from its programs' next ops. Other mounts may have
// their locks by then, so these ops change nothing.
func TestChangesUnderLostLocksAreRefused(t *testing.T) {
	const size = 16 * blockstore.Size
	for name, change := range map[string]func(fs *vfs.FS, h, other vfs.Handle) error{
		"truncate": func(fs *vfs.FS, h, _ vfs.Handle) error {
			_, err := fs.Fsetattr(bg, h, meta.SetAttr{Mask: meta.SetSize})
			return err
		},
		"punch": func(fs *vfs.FS, h, _ vfs.Handle) error {
			return fs.Fallocate(bg, h, vfs.Punch, 0, size, true, false)
		},
		"copy": func(fs *vfs.FS, h, other vfs.Handle) error {
			_, err := fs.CopyRange(bg, other, 0, h, 0, size, false)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			s := &sessionEndingStore{Store: d.Meta, nextSession: 4711}
			s.fs = d.Remount(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{
				Proposer: s,
				CloneMin: blockstore.Size,
			})

			ino, h := createFile(t, s.fs, "f")
			_, other := createFile(t, s.fs, "other")
			for h, text := range map[vfs.Handle]string{h: "a", other: "b"} {
				writeString(t, s.fs, h, 0, strings.Repeat(text, size))
				must(t, s.fs.Fsync(bg, h))
			}

			must(t, s.fs.AnswerRecall(bg, ino)) // its delegation would have ended with the lease
			must(t, s.fs.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
			s.endedSession = d.Meta.Session()
			requireKind(t, change(s.fs, h, other), fault.Ended)
			if got := readContent(t, s.fs, ino); got != strings.Repeat("a", size) {
				t.Fatalf("%d bytes: %.20q", len(got), got)
			}

			opened, err := s.fs.Open(bg, ino, readWrite) // anew
			must(t, err)
			s.endedSession, s.nextSession = s.nextSession, s.nextSession+1 // a session without locks
			must(t, change(s.fs, opened.Handle, other))
		})
	}
}

// A peer is frozen while it creates a file. Others remove the file, and the peer's session ends. The program still gets
// its file, because the kernel asks for the attributes before open(2) returns.
func TestReapedFileKeepsAttributesForItsCreator(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "lost")
	for _, op := range []meta.Op{meta.Unlink{Dir: meta.Root, Name: "f"}, meta.ReapOrphans{Inos: []meta.Ino{ino}}} {
		if _, err := d.Meta.Apply(bg, op); err != nil {
			t.Fatal(err)
		}
	}

	attr, err := d.FS.Getattr(bg, ino)
	if err != nil || attr.Inode.Type != meta.File || attr.Inode.Nlink != 0 || attr.Until != 0 {
		t.Fatalf("%+v, %v", attr, err)
	}

	requireKind(t, d.FS.Flush(bg, h), fault.Ended)
	d.FS.Release(h)
	if _, err := d.FS.Getattr(bg, ino); !errors.Is(err, fault.Stale) {
		t.Fatalf("closed: %v", err)
	}
}

// returningMount is the mount of a peer that was away: until it has its lease back, its state may name old extents.
type returningMount struct {
	vfs.BlockPool
	coherencetest.SingleMount
	hasLease bool
}

func (r *returningMount) Read(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	r.hasLease = true
	return r.SingleMount.Read(ctx, obj, fn)
}

type staleBlocks struct{ *returningMount }

func (b staleBlocks) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	if !b.hasLease {
		return fault.New("read", fault.NotExist, "freed")
	}
	return b.BlockPool.Read(ctx, s, l, p)
}

// If a flush finds that old bytes were freed, it waits until this peer's state is up to date, and then completes its
// blocks from the new extents.
func TestFlushOnStaleStateWaitsForTheLease(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	r := &returningMount{BlockPool: d.Blocks, SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	fs := d.Remount(d.Meta, staleBlocks{r}, r, vfs.Options{})
	ino, h := createFile(t, fs, "f")
	writeString(t, fs, h, 0, "old bytes")
	must(t, fs.Fsync(bg, h))
	writeString(t, fs, h, 0, "new")

	r.hasLease = false
	must(t, fs.Fsync(bg, h))
	if got := readContent(t, fs, ino); got != "new bytes" {
		t.Fatalf("%q", got)
	}
}

// sessionRecorder records the session that wrote each extent.
type sessionRecorder struct {
	vfs.BlockPool
	sessionOf map[blockstore.ID]uint64
}

func (r *sessionRecorder) Write(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout, synced bool,
) ([]extent.Extent, error) {
	es, err := r.BlockPool.Write(ctx, data, owner, layout, synced)
	for _, e := range es {
		r.sessionOf[e.Span.Extent] = owner.Session
	}
	return es, err
}

// The extents of an ended session are deleted by a sweep. So a flush writes them again before it commits.
func TestExtentsOfAnEndedSessionAreNotCommitted(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	s := &sessionEndingStore{Store: d.Meta, endedSession: d.Meta.Session(), nextSession: 4711}
	b := &sessionRecorder{BlockPool: d.Blocks, sessionOf: map[blockstore.ID]uint64{}}
	s.fs = d.NewPlainFSOn(s, b, coherencetest.SingleMount{Store: d.Meta},
		vfs.Options{Session: s.endedSession, Proposer: s})

	ino, h := createFile(t, s.fs, "f")
	writeString(t, s.fs, h, 0, "bytes")
	must(t, s.fs.Fsync(bg, h))
	if len(s.sessionsSeen) != 2 || s.sessionsSeen[1] != s.nextSession {
		t.Fatalf("committed in sessions %v", s.sessionsSeen)
	}

	v, err := d.Meta.At(0)
	must(t, err)
	defer v.Close()
	m, err := v.Extents(ino, 0, 5)
	must(t, err)
	if len(m) != 1 || b.sessionOf[m[0].Span.Extent] != s.nextSession {
		t.Fatalf("%v of session %d is committed", m, b.sessionOf[m[0].Span.Extent])
	}
	if got := readContent(t, s.fs, ino); got != "bytes" {
		t.Fatalf("%q", got)
	}
}

// A file stays truncated if the session ends while its truncation waits for the log.
func TestTruncationSurvivesTheEndOfASession(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		s := &sessionEndingStore{Store: d.Meta, nextSession: 4711}
		s.fs = d.NewPlainFSOn(s, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{Proposer: s})
		runInBackground(t, s.fs)
		synctest.Wait() // Run has begun

		e, opened, err := s.fs.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
		must(t, err)
		writeString(t, s.fs, opened.Handle, 0, "old 1 ")
		must(t, s.fs.Fsync(bg, opened.Handle))
		writeString(t, s.fs, opened.Handle, 0, "old 2 ")

		s.endedSession = d.Meta.Session()
		_, err = s.fs.Fsetattr(bg, opened.Handle, meta.SetAttr{Mask: meta.SetSize})
		must(t, err)
		if got := readContent(t, s.fs, e.Inode.Ino); got != "" {
			t.Errorf("truncated to 0, it has %q", got)
		}
	})
}
