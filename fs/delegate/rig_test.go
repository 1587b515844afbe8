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
	fail := l.failCommit
	commit, writes := op.(meta.Commit)
	if writes {
		l.failCommit = nil
	}
	l.mu.Unlock()

	if writes && fail != nil {
		return meta.Result{}, fail(commit)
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
			carried := l.afterBatch
			l.mu.Unlock()
			if refused {
				return nil, fault.TooBig
			}
			failures, err := l.Local.ApplyBatch(b)
			if carried != nil {
				carried()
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

func (l *fakeLog) setPaused(closed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paused = closed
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

func (e *eventRecorder) add(some ...string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events = append(e.events, some...)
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
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2})
	if err != nil {
		t.Fatal(err)
	}

	if format > level.First {
		raiseFormatLevel(t, local, format)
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
func (r *mountFixture) newFS() *vfs.FS {
	return fstest.NewFS(r.log.Machine(), r.manager, r.blocks, r.manager,
		fsOptions(r.manager, r.log.Session(), r.journal))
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

func newMountOn(t testing.TB, l *fakeLog, b *fstest.Blocks, dir string) *mountFixture {
	t.Helper()
	r := &mountFixture{t: t, log: l, blocks: b, events: &eventRecorder{}}
	if dir != "" {
		j, left, err := journal.Open(dir, l.Session(), journal.Options{Boot: fixedBoot("this")})
		if err != nil {
			t.Fatal(err)
		}
		r.journal = j
		r.leftovers = left
	}

	var flushClosed func()
	r.manager = delegate.New(l, alwaysLeased{coherencetest.SingleMount{Store: l}},
		delegate.Options{
			Session:     l.Session(),
			Peer:        l.Peers()[0],
			Journal:     r.journal,
			FlushClosed: func() { flushClosed() },
			IsTaskFile:  func(ino meta.Ino) bool { return r.fs.IsTaskFile(ino) },
			Overtaken: func(
				ctx context.Context, file meta.LastKnownFileAttrs, cs []meta.Commit, wait bool, done func(),
			) {
				r.fs.Overtaken(ctx, file, cs, wait, done)
			},
			LockedIn: func(dir meta.Ino) bool { return r.fs.Locks().LockedIn(dir) },
			Undone:   func(paths []string) { r.events.add(paths...) },
			Rescued:  func(meta.Ino, bool) { r.events.add("rescued") },
			Now:      l.now,
		})
	l.Machine().Subscribe(changeForwarder{r.manager})

	r.fs = r.newFS()
	flushClosed = r.fs.FlushClosed

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	managerCtx, stopManager := context.WithCancel(context.Background())
	wg.Go(func() { r.manager.Run(managerCtx) })
	var files sync.WaitGroup
	files.Go(func() { r.fs.Run(ctx) })
	r.stop = sync.OnceFunc(func() {
		cancel()
		files.Wait()
		stopManager()
		wg.Wait()
	})
	t.Cleanup(r.stop)
	return r
}

// subtree is a tree inside a directory of another tree.
type subtree struct {
	fstest.Tree
	dir string
}

func (b subtree) Open(p string, f fstest.Flags) (fstest.File, error) {
	return b.Tree.Open(path.Join(b.dir, p), f)
}
func (b subtree) Mkdir(p string) error              { return b.Tree.Mkdir(path.Join(b.dir, p)) }
func (b subtree) Symlink(target, p string) error    { return b.Tree.Symlink(target, path.Join(b.dir, p)) }
func (b subtree) Readlink(p string) (string, error) { return b.Tree.Readlink(path.Join(b.dir, p)) }
func (b subtree) Link(old, p string) error {
	return b.Tree.Link(path.Join(b.dir, old), path.Join(b.dir, p))
}
func (b subtree) Remove(p string) error { return b.Tree.Remove(path.Join(b.dir, p)) }
func (b subtree) Rmdir(p string) error  { return b.Tree.Rmdir(path.Join(b.dir, p)) }
func (b subtree) Rename(old, p string) error {
	return b.Tree.Rename(path.Join(b.dir, old), path.Join(b.dir, p))
}
func (b subtree) Truncate(p string, size int64) error {
	return b.Tree.Truncate(path.Join(b.dir, p), size)
}
func (b subtree) Chmod(p string, perm uint32) error { return b.Tree.Chmod(path.Join(b.dir, p), perm) }
func (b subtree) Chtimes(p string, mtime int64) error {
	return b.Tree.Chtimes(path.Join(b.dir, p), mtime)
}
func (b subtree) Stat(p string) (fstest.Stat, error) { return b.Tree.Stat(path.Join(b.dir, p)) }
func (b subtree) List(p string) ([]string, error)    { return b.Tree.List(path.Join(b.dir, p)) }

// newDelegatedTree returns a tree inside a delegated directory.
func (r *mountFixture) newDelegatedTree() fstest.Tree {
	r.t.Helper()
	top := fstest.Paths(r.fs)
	if err := top.Mkdir("own"); err != nil {
		r.t.Fatal(err)
	}
	return subtree{top, "own"}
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
	do := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	do(tree.Mkdir("a"))
	do(tree.Mkdir("a/b"))
	for i := range 40 {
		writeFile(t, tree, fmt.Sprintf("a/b/f%d", i), strings.Repeat("x", i*37))
	}

	do(tree.Rename("a/b/f1", "a/g1"))
	do(tree.Rename("a/b/f2", "a/b/f3"))
	do(tree.Link("a/b/f4", "a/l4"))
	do(tree.Remove("a/b/f4"))
	do(tree.Remove("a/b/f5"))
	do(tree.Truncate("a/b/f30", 100))
	do(tree.Chmod("a/b/f31", 0o600))
	writeFile(t, tree, "a/b/f32", "again")
	do(tree.Symlink("b/f32", "a/s"))
	do(tree.Mkdir("a/gone"))
	do(tree.Rmdir("a/gone"))
	do(tree.Rename("a/b", "a/c"))
}

func mkdir(t *testing.T, tree fstest.Tree, p string) string {
	t.Helper()
	if err := tree.Mkdir(p); err != nil {
		t.Fatal(err)
	}
	return p
}

// startSuccessor returns the next daemon of r's peer. Nothing that r does reaches the log any more.
func (r *mountFixture) startSuccessor(dir string) *mountFixture {
	r.t.Helper()
	r.log.die()
	next, err := r.log.Local.Join(r.log.Session()+1, 0)
	if err != nil {
		r.t.Fatal(err)
	}
	heir := newMountOn(r.t, &fakeLog{Local: next, failCommit: r.log.failCommit}, r.blocks, dir)
	heir.events = r.events
	r.next = heir
	return heir
}

// replayJournal sends the journal of an earlier daemon, as the next daemon does at its start.
func replayJournal(t *testing.T, next *mountFixture, left []journal.Leftover) {
	t.Helper()
	if err := next.replay(t.Context(), left); err != nil {
		t.Fatal(err)
	}
	next.fs.FlushAll(t.Context())
}

func (r *mountFixture) replay(ctx context.Context, left []journal.Leftover) error {
	kv, index := r.log.Newest()
	v := meta.NewView(kv, index)
	skip, err := vfs.RevokedRecords(left, v)
	v.Close()
	if err != nil {
		return err
	}
	return r.manager.Redo(ctx, left, r.fs, skip)
}

// readLeftovers reads the journal as the next daemon will.
func (r *mountFixture) readLeftovers(dir string) []journal.Leftover {
	r.t.Helper()
	_, left, err := journal.Open(dir, 99, journal.Options{Boot: fixedBoot("this")})
	if err != nil {
		r.t.Fatal(err)
	}
	return left
}
