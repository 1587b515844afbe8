package delegate_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// fixedBoot makes a journal believe that its directory lies on boot b.
func fixedBoot(b disk.MountID) func(string) disk.MountID {
	return func(string) disk.MountID { return b }
}

// startCustomMount returns the parts of a mountFixture with another coherence and other options.
func startCustomMount(
	t *testing.T, wrapCoherence func(alwaysLeased) delegate.CoherenceDriver, opts delegate.Options, journalMax int64,
) (*fakeLog, *delegate.Manager, *vfs.FS, *journal.Journal, fstest.Tree) {
	t.Helper()
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}
	l := &fakeLog{Local: local}
	blocks := fstest.NewBlocks()
	blocks.Peer = local.Peers()[0]

	j, _, err := journal.Open(t.TempDir(), l.Session(), journal.Options{Boot: fixedBoot("this"), Max: journalMax})
	if err != nil {
		t.Fatal(err)
	}

	opts.Session = l.Session()
	opts.Journal = j
	manager := delegate.New(l, wrapCoherence(alwaysLeased{coherencetest.SingleMount{Store: l}}), opts)
	l.Machine().Subscribe(changeForwarder{manager})
	fs := fstest.NewFS(l.Machine(), manager, blocks, manager, fsOptions(manager, l.Session(), j))

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{}, 2)
	go func() { manager.Run(ctx); done <- struct{}{} }()
	go func() { fs.Run(ctx); done <- struct{}{} }()
	t.Cleanup(func() {
		cancel()
		<-done
		<-done
	})

	root := fstest.Paths(fs)
	if err := root.Mkdir("own"); err != nil {
		t.Fatal(err)
	}
	return l, manager, fs, j, subtree{root, "own"}
}

func plainCoherence(l alwaysLeased) delegate.CoherenceDriver { return l }

// losableLease is a coherence whose lease can be lost.
type losableLease struct {
	alwaysLeased
	lost *atomic.Bool
}

func (l losableLease) Ready(context.Context) error {
	if l.lost.Load() {
		return fault.CutOff
	}
	return nil
}

func (l losableLease) LeaseUntil() (time.Duration, bool) { return time.Hour, !l.lost.Load() }

// Without a lease, other mounts may already have the delegated inodes. So a close is not delayed.
func TestCloseWithoutALeaseCommits(t *testing.T) {
	var lost atomic.Bool
	wrap := func(c alwaysLeased) delegate.CoherenceDriver { return losableLease{c, &lost} }
	l, manager, _, _, tree := startCustomMount(t, wrap, delegate.Options{}, 0)

	f, err := tree.Open("f", fstest.Flags{Write: true, Create: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("text"), 0); err != nil {
		t.Fatal(err)
	}

	lost.Store(true)
	l.freeze()
	if err := f.Close(); err != nil {
		t.Error(err)
	}

	v, _ := l.At(0)
	defer v.Close()
	if d, err := v.Lookup(meta.Root, "own"); err != nil {
		t.Error(err)
	} else if st, err := v.Lookup(d.Ino, "f"); err != nil || st.Size != 4 {
		t.Errorf("closed without a lease and without a commit: %d bytes, %v", st.Size, err)
	}

	lost.Store(false)
	l.setPaused(false)
}

// An op that replaces more than the log accepts in one op is refused here, too. Later, the log would refuse it when
// nobody has the bytes any more.
func TestOverwriteTooLargeForOneOpReachesTheLog(t *testing.T) {
	testenv.NeedAll(t, "it writes 16,000 extents")
	mount := newMount(t, t.TempDir())
	tree := mount.newDelegatedTree()
	setUnit := func(path string, blocks uint32) {
		st, err := tree.Stat(path)
		if err == nil {
			_, err = mount.fs.Setattr(t.Context(), meta.Ino(st.Ino),
				meta.SetAttr{Mask: meta.SetLayout, Layout: placement.Layout{UnitBlocks: blocks}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	const size = 4<<20 - 512 // no window is full
	setUnit(".", 1)
	writeFile(t, tree, "f", strings.Repeat("a", 8<<20))
	mount.fs.FlushAll(t.Context())
	setUnit("f", 0)

	f, err := tree.Open("f", fstest.Flags{Write: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, off := range []int64{0, 4 << 20} {
		if _, err := f.WriteAt(bytes.Repeat([]byte("c"), size), off); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	mount.fs.FlushAll(t.Context())
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := readText(t, mount.otherMount(), "f"); strings.Count(got, "c") != 2*size {
		t.Errorf("%d of %d new bytes are in the log", strings.Count(got, "c"), 2*size)
	}
}

// intermittentLease is a coherence that has no lease while lost is set.
type intermittentLease struct {
	alwaysLeased
	lost *atomic.Bool
}

func (l intermittentLease) LeaseUntil() (time.Duration, bool) { return time.Hour, !l.lost.Load() }

// Bytes appended while the lease is lost appear once, however long their outcome is unknown.
func TestAppendBetweenTwoLeasesHappensOnce(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var leaseLost atomic.Bool
		l, manager, fs, _, tree := startCustomMount(t,
			func(c alwaysLeased) delegate.CoherenceDriver { return intermittentLease{c, &leaseLost} },
			delegate.Options{}, 0)
		writeFile(t, tree, "log", "a")
		fs.FlushAll(t.Context())
		if err := manager.WaitLogged(t.Context()); err != nil {
			t.Fatal(err)
		}

		f, err := tree.Open("log", fstest.Flags{Write: true, Append: true})
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()

		leaseLost.Store(true)
		l.setPaused(true)
		if err := f.Append([]byte("b")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute) // longer than the wait for a flush

		l.setPaused(false)
		leaseLost.Store(false)
		time.Sleep(2 * time.Minute)
		fs.FlushAll(t.Context())
		if got := readText(t, tree, "log"); got != "ab" {
			t.Errorf("%q", got)
		}
	})
}

// If others have appended meanwhile, an append goes after their bytes. That is no failure, and none is reported.
func TestMovedAppendIsNoFailure(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var leaseLost atomic.Bool
		var fs *vfs.FS
		noteRefused := func(ino meta.Ino, err error) { fs.NoteRefused(ino, err) }
		l, manager, startedFS, _, tree := startCustomMount(t,
			func(c alwaysLeased) delegate.CoherenceDriver { return intermittentLease{c, &leaseLost} },
			delegate.Options{Refused: noteRefused}, 0)
		fs = startedFS

		writeFile(t, tree, "log", "a")
		fs.FlushAll(t.Context())
		if err := manager.WaitLogged(t.Context()); err != nil {
			t.Fatal(err)
		}

		ino := inoOf(t, tree, "log")
		f, err := tree.Open("log", fstest.Flags{Write: true, Append: true})
		if err != nil {
			t.Fatal(err)
		}

		leaseLost.Store(true)
		l.setPaused(true)
		if err := f.Append([]byte("b")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second) // the op is in flight

		if _, err := l.Local.Apply(t.Context(), meta.EndDelegation{Session: l.Session()}); err != nil {
			t.Fatal(err)
		}
		// Another mount adds a byte.
		if _, err := l.Local.Apply(t.Context(), meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 2}); err != nil {
			t.Fatal(err)
		}

		l.setPaused(false)
		time.Sleep(3 * time.Second)
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		if got := readText(t, tree, "log"); got != "a\x00b" {
			t.Errorf("%q", got)
		}
	})
}

// A file that is closed while the delegation of its directory ends is in the log before the end.
func TestFileClosedDuringARecallReachesTheLog(t *testing.T) {
	var hook atomic.Pointer[func()]
	var skew atomic.Int64
	l, manager, fs, _, tree := startCustomMount(t, plainCoherence, delegate.Options{
		Now: func() time.Time { return time.Now().Add(time.Duration(skew.Load())) },
		InUse: func(meta.Ino) bool {
			if h := hook.Swap(nil); h != nil {
				(*h)()
			}
			return true
		},
	}, 0)

	writeFile(t, tree, "quiet", "x")
	writeFile(t, tree, "f", "old") // shorter than the new text, so the size tells them apart
	fs.FlushAll(t.Context())
	if err := manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	ino := inoOf(t, tree, "f")

	skew.Store(int64(2 * time.Second)) // the other file is quiet
	rewrite := func() { writeFile(t, tree, "f", "closed") }
	hook.Store(&rewrite)
	if err := fs.AnswerRecall(t.Context(), ino); err != nil {
		t.Fatal(err)
	}
	if hook.Load() != nil {
		t.Fatal("the delegation of the quiet file did not end, too")
	}

	other := subtree{fstest.Paths(newPlainFS(l.Local, emptyBlocks(fs), vfs.Options{})), "own"}
	st, err := other.Stat("f")
	if err != nil || st.Size != 6 {
		t.Errorf("another mount sees %d bytes of a closed file, %v", st.Size, err)
	}
}

func emptyBlocks(*vfs.FS) vfs.BlockPool { return fstest.NewBlocks() } // the test only looks at sizes

// Closed bytes stay, although another program of this mount loses its lock on the file.
func TestClosedBytesSurviveALostLock(t *testing.T) {
	for name, lockFirst := range map[string]bool{"locked before": true, "locked after it": false} {
		t.Run(name, func(t *testing.T) { checkCloseBesideLostLock(t, lockFirst) })
	}
}

func checkCloseBesideLostLock(t *testing.T, lockFirst bool) {
	mount := newMount(t, t.TempDir())
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "f", "old")
	mount.fs.FlushAll(t.Context())
	if !lockFirst {
		overwriteFile(t, tree, "f", "closed", 0)
	}

	st, _ := tree.Stat("f")
	opened, err := mount.fs.Open(t.Context(), meta.Ino(st.Ino), vfs.OpenMode{Read: true, Write: true})
	must(t, err)
	fileLock := lock.Lock{Owner: lock.Owner{ID: 1}, Whole: true, Write: true, End: lock.EndOfAll}
	must(t, mount.fs.Locks().Lock(t.Context(), opened.Handle, fileLock, false, nil))
	if lockFirst {
		overwriteFile(t, tree, "f", "closed", 0) // another program, without a lock
	}

	mount.fs.RenewSession(mount.log.Session())
	mount.fs.FlushAll(t.Context())
	if got := readText(t, tree, "f"); got != "closed" {
		t.Errorf("close succeeded, and the file has %q", got)
	}
}

// Closed bytes could be dropped when such a lock ends.
func TestLockFailsWhileClosedBytesFindNoRoom(t *testing.T) {
	mount := newMount(t, t.TempDir())
	tree := mount.newDelegatedTree()
	var hasRoom atomic.Bool
	mount.blocks.OnWrite = func([]byte) error {
		if hasRoom.Load() {
			return nil
		}
		return fault.NoSpace
	}
	closedText := strings.Repeat("closed", 1000)
	writeFile(t, tree, "f", closedText)

	st, _ := tree.Stat("f")
	opened, err := mount.fs.Open(t.Context(), meta.Ino(st.Ino), vfs.OpenMode{Read: true, Write: true})
	must(t, err)
	fileLock := lock.Lock{Owner: lock.Owner{ID: 1}, Whole: true, Write: true, End: lock.EndOfAll}
	if err := mount.fs.Locks().Lock(t.Context(), opened.Handle, fileLock, false, nil); !errors.Is(err, fault.NoSpace) {
		t.Errorf("the lock gave %v", err)
	}

	mount.fs.Locks().RevokeAll()
	hasRoom.Store(true)
	must(t, mount.fs.Locks().Lock(t.Context(), opened.Handle, fileLock, false, nil))
	if got := readText(t, tree, "f"); got != closedText {
		t.Errorf("close succeeded, and the file has %d bytes", len(got))
	}
}
