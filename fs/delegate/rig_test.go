package delegate_test

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// fakeLog is the metadata of one machine behind a log that the test can stop.
type fakeLog struct {
	*metatest.Local
	mu          sync.Mutex
	paused      bool // batches wait
	dead        bool // the daemon has died
	full        bool // ops without a batch fail
	batches     int
	ops         int
	directOps   int           // ops that came without a batch
	beforeOp    func(meta.Op) // for ops without a batch, like afterOp
	afterOp     func(meta.Op)
	refuse      func(meta.Op) bool // refuses a batch with such an op
	maxBatchOps int                // refuses a batch with more ops; 0: none
	afterBatch  func()             // called after each batch
	frozenAt    time.Time          // see freeze
	readOnly    atomic.Bool        // the mount is cut off, and waits for nothing
	died        chan struct{}      // made by the first Wait, and closed by die

	failCommit func(meta.Commit) error // replaces the next commit without a batch
}

func (l *fakeLog) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return l.Apply(ctx, op)
}
func (l *fakeLog) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return l.Apply(ctx, op)
}
func (l *fakeLog) Released(context.Context, uint64) error { return nil }
func (l *fakeLog) Admit(meta.Op) error                    { return nil }
func (l *fakeLog) Newest() (kv.Reader, uint64)            { return l.Machine().At(0) }

// die makes all further ops fail, and ends the waits for earlier ones.
func (l *fakeLog) die() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paused, l.dead = true, true
	if l.died != nil {
		close(l.died)
		l.died = nil
	}
}

func (l *fakeLog) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	l.mu.Lock()
	if l.dead {
		l.mu.Unlock()
		return meta.Result{}, fault.Closed
	}

	l.directOps++
	before := l.beforeOp
	after := l.afterOp
	full := l.full
	failCommit := l.failCommit
	commit, isCommit := op.(meta.Commit)
	if isCommit {
		l.failCommit = nil
	}
	l.mu.Unlock()

	if isCommit && failCommit != nil {
		return meta.Result{}, failCommit(commit)
	}
	if full {
		return meta.Result{}, fault.NoSpace
	}

	if before != nil {
		before(op)
	}
	r, err := l.Local.Apply(ctx, op)
	if after != nil {
		after(op)
	}
	return r, err
}

func (l *fakeLog) ApplyBatch(ctx context.Context, b meta.Batch) ([]meta.BatchFailure, error) {
	for {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		l.mu.Lock()
		if !l.paused {
			l.batches++
			l.ops += len(b.Ops)
			refused := (l.refuse != nil && slices.ContainsFunc(b.Ops, l.refuse)) ||
				(l.maxBatchOps > 0 && len(b.Ops) > l.maxBatchOps)
			afterBatch := l.afterBatch
			l.mu.Unlock()
			if refused {
				return nil, fault.TooBig
			}
			failures, err := l.Local.ApplyBatch(b)
			if afterBatch != nil {
				afterBatch()
			}
			return failures, err
		}

		dead := l.dead
		l.mu.Unlock()
		if dead {
			return nil, fault.Closed
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (l *fakeLog) Wait(ctx context.Context, done <-chan struct{}) error {
	l.mu.Lock()
	if l.died == nil {
		l.died = make(chan struct{})
	}
	dead := l.dead
	died := l.died
	l.mu.Unlock()
	if dead {
		return fault.Closed
	}
	if l.readOnly.Load() {
		return fault.ReadOnly
	}
	select {
	case <-done:
		return nil
	case <-died:
		return fault.Closed
	case <-ctx.Done():
		return fault.WrapKind("wait", fault.Timeout, ctx.Err())
	}
}

// freeze is setPaused(true) for tests in real time. It also stops the Manager's clock until setPaused(false): ops wait
// behind a queue that is a second old, and on a busy machine they would wait for ever.
func (l *fakeLog) freeze() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paused = true
	l.frozenAt = time.Now()
}

func (l *fakeLog) now() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paused && !l.frozenAt.IsZero() {
		return l.frozenAt
	}
	return time.Now()
}

func (l *fakeLog) setPaused(paused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paused = paused
}

// alwaysLeased is the coherence of a mount that always has a lease.
type alwaysLeased struct{ coherencetest.SingleMount }

func (alwaysLeased) ReadDelegated(_ context.Context, _ coherence.CachedObject, fn func() error) (time.Duration, error) {
	return time.Second, fn()
}
func (alwaysLeased) Ready(context.Context) error       { return nil }
func (alwaysLeased) AwaitFresh(context.Context) error  { return nil }
func (alwaysLeased) Wake(context.Context)              {}
func (alwaysLeased) LeaseUntil() (time.Duration, bool) { return time.Hour, true }
func (alwaysLeased) InvalidateAttrs(meta.Ino)          {}
func (alwaysLeased) ForgetAll()                        {}
func (alwaysLeased) LeaseNumber() uint64               { return 0 }

// changeForwarder passes on the changes of the log to a mount.
type changeForwarder struct{ m *delegate.Manager }

func (f changeForwarder) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		if ch, ok := c.What.(*meta.Change); ok {
			f.m.Applied(*ch)
		}
	}
}
func (changeForwarder) Reset(uint64) {}

// mountFixture is a file system with delegations on the metadata of one machine.
type mountFixture struct {
	t         testing.TB
	log       *fakeLog
	blocks    *fstest.Blocks
	manager   *delegate.Manager
	fs        *vfs.FS
	journal   *journal.Journal
	leftovers []journal.Leftover // records that were in the journal's directory before
	stop      func()
	events    *eventRecorder // also of its successors
	next      *mountFixture  // see startSuccessor
}

// eventRecorder has the paths of undone changes, and the word "rescued" for each rescued inode.
type eventRecorder struct {
	mu     sync.Mutex
	events []string
}

func (e *eventRecorder) add(events ...string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events = append(e.events, events...)
}

func (e *eventRecorder) expect(t *testing.T, want ...string) {
	t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	slices.Sort(e.events)
	if !slices.Equal(e.events, want) {
		t.Errorf("the events have %q, want %q", e.events, want)
	}
}

func raiseFormatLevel(t testing.TB, l *metatest.Local, format uint32) {
	t.Helper()
	if _, err := l.Propose(state.Encode(state.RaiseFormatLevel{Level: format})); err != nil {
		t.Fatal(err)
	}
}

func newMount(t testing.TB, dir string) *mountFixture { return newMountAtLevel(t, dir, level.Newest) }

func newMountAtLevel(t testing.TB, dir string, format uint32) *mountFixture {
	t.Helper()
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2, Level: format})
	if err != nil {
		t.Fatal(err)
	}

	b := fstest.NewBlocks()
	b.Peer = local.Peers()[0]
	return newMountOn(t, &fakeLog{Local: local}, b, dir)
}

// fsOptions returns the options of a file system on m.
func fsOptions(m *delegate.Manager, session uint64, j *journal.Journal) vfs.Options {
	return vfs.Options{
		Session:     session,
		Journal:     j,
		Proposer:    m,
		Delegations: m,
		Labels:      m,
		Pusher:      m,
		Describe:    fstest.Describe,
	}
}

// newFS returns a file system on the fixture's delegations and journal. It does not run yet.
func (m *mountFixture) newFS() *vfs.FS {
	return fstest.NewFS(m.log.Machine(), m.manager, m.blocks, m.manager,
		fsOptions(m.manager, m.log.Session(), m.journal))
}

// newPlainFS returns a file system without delegated directories, in the session of l. It shows only the log's state:
// its recalls end a delegation without a flush, as the leader does for a silent mount.
func newPlainFS(l *metatest.Local, b vfs.BlockPool, opts vfs.Options) *vfs.FS {
	opts.Session = l.Session()
	opts.Recall = func(ctx context.Context, session uint64, ino meta.Ino) error {
		_, err := l.Apply(ctx, meta.EndDelegation{Session: session, Inos: []meta.Ino{ino}})
		return err
	}
	return fstest.NewFS(l.Machine(), l, b, coherencetest.SingleMount{Store: l}, opts)
}

func newMountOn(t testing.TB, l *fakeLog, blocks *fstest.Blocks, dir string) *mountFixture {
	t.Helper()
	mount := &mountFixture{t: t, log: l, blocks: blocks, events: &eventRecorder{}}
	if dir != "" {
		j, leftovers, err := journal.Open(dir, l.Session(), journal.Options{Boot: fixedBoot("this")})
		if err != nil {
			t.Fatal(err)
		}
		mount.journal = j
		mount.leftovers = leftovers
	}

	var flushClosed func()
	mount.manager = delegate.New(l, alwaysLeased{coherencetest.SingleMount{Store: l}},
		delegate.Options{
			Session:     l.Session(),
			Peer:        l.Peers()[0],
			Journal:     mount.journal,
			FlushClosed: func() { flushClosed() },
			LogClosedIn: func(ctx context.Context, include func(meta.Ino) bool) error {
				return mount.fs.LogClosedIn(ctx, include)
			},
			AnsweredEarly: func(ctx context.Context, op meta.Op, ino meta.Ino) {
				mount.fs.NoteEarlyAnswer(ctx, op, ino)
			},
			LateLoss:   func(ino meta.Ino) { mount.fs.NoteLateLoss(ino) },
			IsTaskFile: func(ino meta.Ino) bool { return mount.fs.IsTaskFile(ino) },
			Overtaken: func(
				ctx context.Context, file meta.LastKnownFileAttrs, cs []meta.Commit, wait bool, done func(),
			) {
				mount.fs.Overtaken(ctx, file, cs, wait, done)
			},
			LockedIn: func(dir meta.Ino) bool { return mount.fs.Locks().LockedIn(dir) },
			Undone:   func(paths []string) { mount.events.add(paths...) },
			Rescued:  func(meta.Ino, bool) { mount.events.add("rescued") },
			Now:      l.now,
		})
	l.Machine().Subscribe(changeForwarder{mount.manager})

	mount.fs = mount.newFS()
	flushClosed = mount.fs.FlushClosed

	ctx, cancel := context.WithCancel(context.Background())
	var managerDone sync.WaitGroup
	managerCtx, stopManager := context.WithCancel(context.Background())
	managerDone.Go(func() { mount.manager.Run(managerCtx) })
	var fsDone sync.WaitGroup
	fsDone.Go(func() { mount.fs.Run(ctx) })
	mount.stop = sync.OnceFunc(func() {
		cancel()
		fsDone.Wait()
		stopManager()
		managerDone.Wait()
	})
	t.Cleanup(mount.stop)
	return mount
}

// subtree is a tree inside a directory of another tree.
type subtree struct {
	fstest.Tree
	dir string
}

func (s subtree) Open(p string, f fstest.Flags) (fstest.File, error) {
	return s.Tree.Open(path.Join(s.dir, p), f)
}
func (s subtree) Mkdir(p string) error              { return s.Tree.Mkdir(path.Join(s.dir, p)) }
func (s subtree) Symlink(target, p string) error    { return s.Tree.Symlink(target, path.Join(s.dir, p)) }
func (s subtree) Readlink(p string) (string, error) { return s.Tree.Readlink(path.Join(s.dir, p)) }
func (s subtree) Link(old, p string) error {
	return s.Tree.Link(path.Join(s.dir, old), path.Join(s.dir, p))
}
func (s subtree) Remove(p string) error { return s.Tree.Remove(path.Join(s.dir, p)) }
func (s subtree) Rmdir(p string) error  { return s.Tree.Rmdir(path.Join(s.dir, p)) }
func (s subtree) Rename(old, p string) error {
	return s.Tree.Rename(path.Join(s.dir, old), path.Join(s.dir, p))
}
func (s subtree) Truncate(p string, size int64) error {
	return s.Tree.Truncate(path.Join(s.dir, p), size)
}
func (s subtree) Chmod(p string, perm uint32) error { return s.Tree.Chmod(path.Join(s.dir, p), perm) }
func (s subtree) Chtimes(p string, mtime int64) error {
	return s.Tree.Chtimes(path.Join(s.dir, p), mtime)
}
func (s subtree) Stat(p string) (fstest.Stat, error) { return s.Tree.Stat(path.Join(s.dir, p)) }
func (s subtree) List(p string) ([]string, error)    { return s.Tree.List(path.Join(s.dir, p)) }

// newDelegatedTree returns a tree inside a delegated directory.
func (m *mountFixture) newDelegatedTree() fstest.Tree {
	m.t.Helper()
	root := fstest.Paths(m.fs)
	if err := root.Mkdir("own"); err != nil {
		m.t.Fatal(err)
	}
	return subtree{root, "own"}
}

func writeFile(t *testing.T, tree fstest.Tree, p, text string) {
	t.Helper()
	f, err := tree.Open(p, fstest.Flags{Write: true, Create: true, Trunc: true})
	if err == nil {
		_, err = f.WriteAt([]byte(text), 0)
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatalf("%s: %v", p, err)
	}
}

// describeTree describes a tree: every path with its type, links, size and bytes.
func describeTree(t *testing.T, tree fstest.Tree, dir string) []string {
	t.Helper()
	names, err := tree.List(dir)
	if err != nil {
		t.Fatal(err)
	}

	var out []string
	for _, n := range names {
		p := path.Join(dir, n)
		st, err := tree.Stat(p)
		if err != nil {
			t.Fatal(p, err)
		}

		line := fmt.Sprintf("%s dir %v link %v %o links %d size %d", p, st.Dir, st.Link, st.Perm, st.Nlink, st.Size)
		if !st.Dir && !st.Link {
			f, err := tree.Open(p, fstest.Flags{Read: true})
			if err != nil {
				t.Fatal(err)
			}
			b := make([]byte, st.Size)
			if _, err := f.ReadAt(b, 0); err != nil && st.Size > 0 {
				t.Fatal(p, err)
			}
			f.Close()
			line += " " + string(b)
		}

		out = append(out, line)
		if st.Dir {
			out = append(out, describeTree(t, tree, p)...)
		}
	}
	slices.Sort(out)
	return out
}

// applyMixedChanges makes many kinds of changes.
func applyMixedChanges(t *testing.T, tree fstest.Tree) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	check(tree.Mkdir("a"))
	check(tree.Mkdir("a/b"))
	for i := range 40 {
		writeFile(t, tree, fmt.Sprintf("a/b/f%d", i), strings.Repeat("x", i*37))
	}

	check(tree.Rename("a/b/f1", "a/g1"))
	check(tree.Rename("a/b/f2", "a/b/f3"))
	check(tree.Link("a/b/f4", "a/l4"))
	check(tree.Remove("a/b/f4"))
	check(tree.Remove("a/b/f5"))
	check(tree.Truncate("a/b/f30", 100))
	check(tree.Chmod("a/b/f31", 0o600))
	writeFile(t, tree, "a/b/f32", "again")
	check(tree.Symlink("b/f32", "a/s"))
	check(tree.Mkdir("a/gone"))
	check(tree.Rmdir("a/gone"))
	check(tree.Rename("a/b", "a/c"))
}

func mkdir(t *testing.T, tree fstest.Tree, p string) string {
	t.Helper()
	if err := tree.Mkdir(p); err != nil {
		t.Fatal(err)
	}
	return p
}

// startSuccessor returns the next daemon of this peer. The old daemon no longer reaches the log.
func (m *mountFixture) startSuccessor(dir string) *mountFixture {
	m.t.Helper()
	m.log.die()
	next, err := m.log.Local.Join(m.log.Session()+1, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	successor := newMountOn(m.t, &fakeLog{Local: next, failCommit: m.log.failCommit}, m.blocks, dir)
	successor.events = m.events
	m.next = successor
	return successor
}

// replayJournal sends the journal of an earlier daemon, as the next daemon does at its start.
func replayJournal(t *testing.T, successor *mountFixture, leftovers []journal.Leftover) {
	t.Helper()
	if err := successor.replay(t.Context(), leftovers); err != nil {
		t.Fatal(err)
	}
	successor.fs.FlushAll(t.Context())
}

func (m *mountFixture) replay(ctx context.Context, leftovers []journal.Leftover) error {
	kv, index := m.log.Newest()
	v := meta.NewView(kv, index)
	skip, err := vfs.RevokedRecords(leftovers, v)
	v.Close()
	if err != nil {
		return err
	}
	return m.manager.Redo(ctx, leftovers, m.fs, skip)
}

// readLeftovers reads the journal as the next daemon will.
func (m *mountFixture) readLeftovers(dir string) []journal.Leftover {
	m.t.Helper()
	_, leftovers, err := journal.Open(dir, 99, journal.Options{Boot: fixedBoot("this")})
	if err != nil {
		m.t.Fatal(err)
	}
	return leftovers
}
