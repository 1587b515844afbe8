package delegate_test

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/delegate"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

func inoOf(t *testing.T, tree fstest.Tree, p string) meta.Ino {
	t.Helper()
	st, err := tree.Stat(p)
	if err != nil {
		t.Fatal(err)
	}
	return meta.Ino(st.Ino)
}

func readText(t *testing.T, tree fstest.Tree, p string) string {
	t.Helper()
	st, err := tree.Stat(p)
	if err != nil {
		return err.Error()
	}
	f, err := tree.Open(p, fstest.Flags{Read: true})
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	b := make([]byte, st.Size)
	if _, err := f.ReadAt(b, 0); err != nil && st.Size > 0 {
		return err.Error()
	}
	return string(b)
}

// overwriteFile writes text at an offset of an existing file and closes it.
func overwriteFile(t *testing.T, tree fstest.Tree, p, text string, off int64) {
	t.Helper()
	f, err := tree.Open(p, fstest.Flags{Write: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte(text), off); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// otherMount returns the directory as another mount sees it, from the log.
func (m *mountFixture) otherMount() fstest.Tree {
	if m.next != nil { // the session of m has ended
		return m.next.otherMount()
	}
	return subtree{fstest.Paths(newPlainFS(m.log.Local, m.blocks, vfs.Options{})), "own"}
}

func (m *mountFixture) startJournaledTree(t *testing.T) fstest.Tree {
	t.Helper()
	tree := m.newDelegatedTree()
	writeFile(t, tree, "first", "")
	if err := m.manager.BeginJournal(t.Context(), m.log.Session()); err != nil {
		t.Fatal(err)
	}
	if err := m.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	return tree
}

// renewSession gives the mount another session, as after a long absence of its peer.
func (m *mountFixture) renewSession(session uint64) {
	m.t.Helper()
	next, err := m.log.Local.Join(session, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	m.log.mu.Lock()
	m.log.Local = next
	m.log.mu.Unlock()
	m.fs.RenewSession(session)
	m.manager.SetSession(session)
	if err := m.manager.BeginJournal(m.t.Context(), session); err != nil {
		m.t.Fatal(err)
	}
}

// A daemon may have several sessions, one after the other, if its peer was suspended. Its writes in one session must
// not cause a refusal of its ops in the next.
func TestSessionsOfOneDaemonDoNotConflict(t *testing.T) {
	queueCommitInSecondSession := func(t *testing.T, dir string) (*mountFixture, fstest.Tree) {
		mount := newMount(t, dir)
		mount.startJournaledTree(t)
		mount.renewSession(2)
		tree := subtree{fstest.Paths(mount.fs), "own/second"}
		mkdir(t, fstest.Paths(mount.fs), "own/second")
		writeFile(t, tree, "f", "0123456789")
		writeFile(t, tree, "g", "0123456789")
		mount.fs.FlushAll(t.Context())
		if err := mount.manager.WaitLogged(t.Context()); err != nil {
			t.Fatal(err)
		}

		mount.log.setPaused(true)
		overwriteFile(t, tree, "f", "ABCDE", 0)
		mount.fs.FlushAll(shortContext(t)) // the commit is queued
		return mount, tree
	}

	clocktest.Run(t, func(t *testing.T) { // the machine is suspended again
		mount, tree := queueCommitInSecondSession(t, "")
		defer mount.stop()
		mount.log.setPaused(false)
		mount.renewSession(3)
		if err := mount.manager.WaitLogged(t.Context()); err != nil {
			t.Error(err)
		}
		if got := readText(t, tree, "f"); got != "ABCDE56789" {
			t.Errorf("f is %q", got)
		}
	})

	clocktest.Run(t, func(t *testing.T) { // the daemon dies
		dir := t.TempDir()
		mount, tree := queueCommitInSecondSession(t, dir)
		defer mount.stop()
		overwriteFile(t, tree, "g", "FGHIJ", 5) // closed, and not flushed
		leftovers := mount.readLeftovers(dir)
		mount.log.mu.Lock()
		mount.log.dead = true
		mount.log.mu.Unlock()

		thirdLog, err := mount.log.Local.Join(3, 0)
		if err != nil {
			t.Fatal(err)
		}
		successor := newMountOn(t, &fakeLog{Local: thirdLog}, mount.blocks, "")
		defer successor.stop()
		replayJournal(t, successor, leftovers)
		tree = subtree{fstest.Paths(successor.fs), "own/second"}
		if f, g := readText(t, tree, "f"), readText(t, tree, "g"); f != "ABCDE56789" || g != "01234FGHIJ" {
			t.Errorf("f is %q, g is %q", f, g)
		}
	})
}

func shortContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

// The pieces of a delegated file are not defragmented, because an answered commit may rely on them.
func TestDelegatedFilesAreNotDefragmented(t *testing.T) {
	mount := newMount(t, "")
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "f", "0123456789")
	mount.fs.FlushAll(t.Context())
	ino := inoOf(t, tree, "f")

	mount.log.freeze()
	overwriteFile(t, tree, "f", "WRITTEN", 3)

	v, _ := mount.log.At(0)
	oldExtents, err := v.Extents(ino, 0, 512)
	v.Close()
	if err != nil || len(oldExtents) != 1 {
		t.Fatal(oldExtents, err)
	}

	data := make([]byte, 512)
	if err := mount.blocks.Read(t.Context(), oldExtents[0].Span, oldExtents[0].Location, data); err != nil {
		t.Fatal(err)
	}
	written, err := mount.blocks.Write(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{}, false)
	if err != nil {
		t.Fatal(err)
	}

	replacement := oldExtents[0]
	replacement.Span = written[0].Span
	if _, err := mount.log.Local.Apply(t.Context(), meta.ReplaceExtents{
		Ino: ino,
		Old: []extent.Extent{oldExtents[0]},
		New: []extent.Extent{replacement},
	}); fault.KindOf(err) != fault.Conflict {
		t.Errorf("replaced: %v", err)
	}

	mount.log.setPaused(false)
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Error(err)
	}
	mount.fs.FlushAll(t.Context())
	if got := readText(t, tree, "f"); got != "012WRITTEN" {
		t.Errorf("f is %q", got)
	}
}

// Closed files are flushed in the order of their closes, however often another file is written meanwhile.
func TestDelayedFlushIsNotStarvedByABusyFile(t *testing.T) {
	mount := newMount(t, t.TempDir())
	tree := mount.startJournaledTree(t)
	writeFile(t, tree, "status", "0")
	writeFile(t, tree, "other", "closed")
	ino := inoOf(t, tree, "other")

	deadline := time.After(3 * time.Second)
	for n := 0; ; n++ {
		v, _ := mount.log.At(0)
		st, err := v.Stat(ino)
		v.Close()
		if err == nil && st.Size == 6 {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("after %d writes of another file the log has %d bytes of the closed one, %v", n, st.Size, err)
		case <-time.After(20 * time.Millisecond):
		}
		writeFile(t, tree, "status", "1")
	}
}

// A close waits for bytes in flight to the stores, because no journal has them.
func TestCloseWaitsForBytesInFlight(t *testing.T) {
	mount := newMount(t, t.TempDir())
	tree := mount.startJournaledTree(t)
	gate := make(chan struct{})
	var writing atomic.Bool
	mount.blocks.OnWrite = func([]byte) error {
		writing.Store(true)
		<-gate
		return nil
	}

	f, err := tree.Open("f", fstest.Flags{Write: true, Create: true})
	if err != nil {
		t.Fatal(err)
	}
	big := []byte(strings.Repeat("x", 4<<20+100))
	for off := 0; off < len(big); off += 128 << 10 {
		if _, err := f.WriteAt(big[off:min(len(big), off+128<<10)], int64(off)); err != nil {
			t.Fatal(err)
		}
	}

	closed := make(chan error, 1)
	go func() { closed <- f.Close() }()
	select {
	case err := <-closed:
		t.Errorf("close returned %v with nothing stored, writing %v", err, writing.Load())
	case <-time.After(300 * time.Millisecond):
	}

	close(gate)
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

// A delegation may end to make room, and its inode be touched before the end. Nothing blocks then.
func TestOpDuringDelegationEvictionDoesNotBlock(t *testing.T) {
	var armed atomic.Bool
	var manager *delegate.Manager
	chmodDone := make(chan struct{})
	l := &fakeLog{}
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}
	l.Local = local

	manager = delegate.New(l, alwaysLeased{coherencetest.SingleMount{Store: l}}, delegate.Options{
		Session:      l.Session(),
		DelegatedMax: 8,
		InUse: func(i meta.Ino) bool {
			if armed.Swap(false) {
				go func() {
					defer close(chmodDone)
					if _, err := manager.Apply(context.Background(),
						meta.SetAttr{Ino: i, Mask: meta.SetMode, Mode: 0o600}); err != nil {
						t.Error(err)
					}
				}()
			}
			return false
		},
	})
	l.Machine().Subscribe(changeForwarder{manager})

	res, err := manager.Apply(t.Context(), meta.Create{Dir: meta.Root, Name: "d", Type: meta.Dir, Delegate: true})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	runDone := make(chan struct{})
	go func() { manager.Run(ctx); close(runDone) }()
	defer func() { cancel(); <-runDone }()

	armed.Store(true)
	for i := range 8 {
		if _, err := manager.Apply(t.Context(),
			meta.Create{Dir: res.Inode.Ino, Name: strconv.Itoa(i), Type: meta.Fifo}); err != nil {
			t.Fatal(err)
		}
		if err := manager.WaitLogged(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	<-chmodDone
	waitCtx, cancelWait := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancelWait()
	if err := manager.WaitLogged(waitCtx); err != nil {
		t.Errorf("stuck: %v, %+v", err, manager.Status())
	}
}

// A snapshot may contain the end of a delegation.
func TestResetDropsDelegationsThatTheStateEnded(t *testing.T) {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
	if err != nil {
		t.Fatal(err)
	}
	l := &fakeLog{Local: local}
	manager := delegate.New(l, alwaysLeased{coherencetest.SingleMount{Store: l}},
		delegate.Options{Session: l.Session()})

	res, err := manager.Apply(t.Context(), meta.Create{Dir: meta.Root, Name: "d", Type: meta.Dir, Delegate: true})
	if err != nil {
		t.Fatal(err)
	}
	dir := res.Inode.Ino
	manager.Applied(meta.Change{Session: l.Session(), Delegated: []meta.Ino{dir}})
	if _, err := manager.Apply(t.Context(), meta.Create{Dir: dir, Name: "x", Type: meta.Fifo}); err != nil {
		t.Fatal(err)
	}

	if _, err := l.Local.Apply(t.Context(), meta.EndDelegation{Session: l.Session()}); err != nil {
		t.Fatal(err)
	}
	if err := manager.Reset(); err != nil {
		t.Fatal(err)
	}

	if manager.Delegated(dir) {
		t.Error("the mount still counts the inode as delegated; the state does not")
	}
}

// A directory's layout changes to commit=close while ops are queued. An inode created there is then not delegated.
func TestOnlyTheLogConfirmsADelegation(t *testing.T) {
	mount := newMount(t, "")
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "first", "")
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	dir := inoOf(t, tree, ".")

	mount.log.freeze()
	if err := tree.Mkdir("sub"); err != nil {
		t.Fatal(err)
	}
	setLayout := meta.SetAttr{Ino: dir, Mask: meta.SetLayout}
	setLayout.Layout.CommitClose = true
	if _, err := mount.log.Local.Apply(t.Context(), setLayout); err != nil {
		t.Fatal(err)
	}

	mount.log.setPaused(false)
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	sub := inoOf(t, tree, "sub")
	v, _ := mount.log.At(0)
	defer v.Close()
	st, err := v.Stat(sub)
	if err != nil || mount.manager.Delegated(sub) != (st.DelegatedTo != 0) {
		t.Errorf("delegated here: %v; in the state: %x, %v", mount.manager.Delegated(sub), st.DelegatedTo, err)
	}
}

// Inodes with long link targets exceed the size of one op long before there are 1024 of them.
func TestManyLargeInodesEndInSeveralOps(t *testing.T) {
	mount := newMount(t, "")
	tree := mount.newDelegatedTree()
	dir := inoOf(t, tree, ".")

	for i := range 1000 {
		if _, err := mount.manager.Apply(t.Context(), meta.Create{
			Dir:    dir,
			Name:   strconv.Itoa(i),
			Type:   meta.Symlink,
			Target: strings.Repeat("x", 4000),
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	var inos []meta.Ino
	v, _ := mount.log.At(0)
	entries, err := v.List(dir, 0, 1000)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		inos = append(inos, e.Inode.Ino)
	}

	if err := mount.manager.EndAll(t.Context(), inos); err != nil || len(inos) != 1000 {
		t.Fatal(len(inos), err)
	}
	if mount.manager.Delegated(inos[0]) || mount.manager.Delegated(inos[999]) {
		t.Error("still delegated")
	}
}

// observedContext is a context that reports when a caller waits for its end.
type observedContext struct {
	context.Context
	onWait func()
}

func (c observedContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

// WaitLogged returns an error for each refused op, not only for the newest one. Refused was called for the inode before
// that.
func TestEachRefusalIsReported(t *testing.T) {
	var manager *delegate.Manager
	reports := 0
	reportedLate := false
	l, manager, fs, _, tree := startCustomMount(t, plainCoherence, delegate.Options{Refused: func(meta.Ino, error) {
		reports++
		reportedLate = reportedLate || manager.Status().Queue == 0
	}}, 0)

	writeFile(t, tree, "a", "")
	writeFile(t, tree, "b", "")
	fs.FlushAll(t.Context())

	l.freeze()
	if err := tree.Rename("a", "x"); err != nil {
		t.Fatal(err)
	}

	isWaiting, done := make(chan struct{}), make(chan error)
	go func() {
		done <- manager.WaitLogged(observedContext{t.Context(), sync.OnceFunc(func() { close(isWaiting) })})
	}()
	<-isWaiting
	if err := tree.Rename("b", "y"); err != nil {
		t.Fatal(err)
	}

	if _, err := l.Local.Apply(t.Context(), meta.EndDelegation{Session: l.Session()}); err != nil {
		t.Fatal(err)
	}
	other := subtree{fstest.Paths(newPlainFS(l.Local, fstest.NewBlocks(), vfs.Options{})), "own"}
	writeFile(t, other, "x", "")
	writeFile(t, other, "y", "")

	l.setPaused(false)
	if err := <-done; err == nil {
		t.Error("the first refusal was not reported")
	}
	_ = manager.WaitLogged(t.Context()) // the second op may have come in a batch of its own
	if reports == 0 || reportedLate {
		t.Errorf("%d reports, late: %v", reports, reportedLate)
	}
}

// A successfully closed file is not dropped when the drive is full for long afterwards.
func TestClosedFileOutlastsAFullDrive(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, t.TempDir())
		tree := mount.newDelegatedTree()
		full := mount.fillDrive()

		writeFile(t, tree, "kept", "closed in time")
		writeFile(t, tree, "gone", "and removed")
		synctest.Wait()
		time.Sleep(10 * time.Minute)
		if err := tree.Remove("gone"); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Minute)
		if n := mount.fs.DirtyBytes(); n > 200 {
			t.Errorf("%d bytes wait, including those of a removed file", n)
		}

		full.Store(false)
		time.Sleep(time.Minute)
		if got := readText(t, mount.otherMount(), "kept"); got != "closed in time" {
			t.Errorf("the log has %q", got)
		}
		mount.stop()
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
