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

// log is the metadata of one machine behind a log that the test can stop.
type log struct {
	*metatest.Local
	mu         sync.Mutex
	closed     bool // batches wait
	dead       bool // the daemon has died
	full       bool // ops without a batch fail
	batches    int
	ops        int
	throughLog int           // ops that came without a batch
	before     func(meta.Op) // for ops without a batch, like after
	after      func(meta.Op)
	refuse     func(meta.Op) bool // refuses a batch with such an op
	most       int                // refuses a batch with more ops; 0: none
	carried    func()             // called after each batch
	frozenAt   time.Time          // see freeze
	readOnly   atomic.Bool        // the mount is cut off, and waits for nothing
	died       chan struct{}      // made by the first Wait, and closed by die

	failCommit func(meta.Commit) error // replaces the next commit without a batch
}

func (l *log) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return l.Apply(ctx, op)
}
func (l *log) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return l.Apply(ctx, op)
}
func (l *log) Released(context.Context, uint64) error { return nil }
func (l *log) Admit(meta.Op) error                    { return nil }
func (l *log) Newest() (kv.Reader, uint64)            { return l.Machine().At(0) }

// die makes all further ops fail, and ends the waits for earlier ones.
func (l *log) die() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed, l.dead = true, true
	if l.died != nil {
		close(l.died)
		l.died = nil
	}
}

func (l *log) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	l.mu.Lock()
	if l.dead {
		l.mu.Unlock()
		return meta.Result{}, fault.Closed
	}

	l.throughLog++
	before := l.before
	after := l.after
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

func (l *log) ApplyBatch(ctx context.Context, b meta.Batch) ([]meta.BatchFailure, error) {
	for {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		l.mu.Lock()
		if !l.closed {
			l.batches++
			l.ops += len(b.Ops)
			refused := (l.refuse != nil && slices.ContainsFunc(b.Ops, l.refuse)) || (l.most > 0 && len(b.Ops) > l.most)
			carried := l.carried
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

func (l *log) Wait(ctx context.Context, done <-chan struct{}) error {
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

// freeze is hold(true) for tests in real time. It also stops the Manager's clock until hold(false): ops wait behind a
// queue that is a second old, and on a busy machine they would wait for ever.
func (l *log) freeze() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.frozenAt = time.Now()
}

func (l *log) now() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed && !l.frozenAt.IsZero() {
		return l.frozenAt
	}
	return time.Now()
}

func (l *log) hold(closed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = closed
}

// leased is the coherence of a mount that always has a lease.
type leased struct{ coherencetest.SingleMount }

func (leased) ReadDelegated(_ context.Context, _ coherence.CachedObject, fn func() error) (time.Duration, error) {
	return time.Second, fn()
}
func (leased) Ready(context.Context) error       { return nil }
func (leased) AwaitFresh(context.Context) error  { return nil }
func (leased) Wake(context.Context)              {}
func (leased) LeaseUntil() (time.Duration, bool) { return time.Hour, true }
func (leased) InvalidateAttrs(meta.Ino)          {}
func (leased) ForgetAll()                        {}
func (leased) LeaseNumber() uint64               { return 0 }

// follow passes on the changes of the log to a mount.
type follow struct{ m *delegate.Manager }

func (f follow) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		if ch, ok := c.What.(*meta.Change); ok {
			f.m.Applied(*ch)
		}
	}
}
func (follow) Reset(uint64) {}

// rig is a file system with delegations on the metadata of one machine.
type rig struct {
	t      testing.TB
	log    *log
	blocks *fstest.Blocks
	m      *delegate.Manager
	fs     *vfs.FS
	j      *journal.Journal
	undone []journal.Leftover // records that were in the journal's directory before
	stop   func()
	events *events // also of its successors
	heir   *rig    // see successor
}

// events has the paths of undone changes, and the word "rescued" for each rescued inode.
type events struct {
	mu  sync.Mutex
	all []string
}

func (e *events) add(some ...string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.all = append(e.all, some...)
}

func (e *events) expect(t *testing.T, want ...string) {
	t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	slices.Sort(e.all)
	if !slices.Equal(e.all, want) {
		t.Errorf("the events have %q, want %q", e.all, want)
	}
}

func raise(t testing.TB, l *metatest.Local, format uint32) {
	t.Helper()
	if _, err := l.Propose(state.Encode(state.RaiseFormatLevel{Level: format})); err != nil {
		t.Fatal(err)
	}
}

func newRig(t testing.TB, dir string) *rig { return newRigAt(t, dir, level.Newest) }

func newRigAt(t testing.TB, dir string, format uint32) *rig {
	t.Helper()
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2})
	if err != nil {
		t.Fatal(err)
	}

	if format > level.First {
		raise(t, local, format)
	}

	b := fstest.NewBlocks()
	b.Peer = local.Peers()[0]
	return newRigOn(t, &log{Local: local}, b, dir)
}

// options are those of a file system on m.
func options(m *delegate.Manager, session uint64, j *journal.Journal) vfs.Options {
	return vfs.Options{Session: session, Journal: j, Proposer: m, Delegations: m, Labels: m, Pusher: m,
		Describe: fstest.Describe}
}

// newFS returns a file system on the rig's delegations and journal. It does not run yet.
func (r *rig) newFS() *vfs.FS {
	return fstest.NewFS(r.log.Machine(), r.m, r.blocks, r.m, options(r.m, r.log.Session(), r.j))
}

// bare returns a file system without delegated directories, in the session of l. It shows only what the log has: its
// recalls end a delegation without a flush, as the leader does for a silent mount.
func bare(l *metatest.Local, b vfs.BlockPool, opts vfs.Options) *vfs.FS {
	opts.Session = l.Session()
	opts.Recall = func(ctx context.Context, session uint64, ino meta.Ino) error {
		_, err := l.Apply(ctx, meta.EndDelegation{Session: session, Inos: []meta.Ino{ino}})
		return err
	}
	return fstest.NewFS(l.Machine(), l, b, coherencetest.SingleMount{Store: l}, opts)
}

func newRigOn(t testing.TB, l *log, b *fstest.Blocks, dir string) *rig {
	t.Helper()
	r := &rig{t: t, log: l, blocks: b, events: &events{}}
	if dir != "" {
		j, left, err := journal.Open(dir, l.Session(), journal.Options{Boot: on("this")})
		if err != nil {
			t.Fatal(err)
		}
		r.j = j
		r.undone = left
	}

	var flushClosed func()
	r.m = delegate.New(l, leased{coherencetest.SingleMount{Store: l}},
		delegate.Options{Session: l.Session(), Peer: l.Peers()[0], Journal: r.j, FlushClosed: func() { flushClosed() },
			IsTaskFile: func(ino meta.Ino) bool { return r.fs.IsTaskFile(ino) },
			Overtaken: func(
				ctx context.Context, file meta.LastKnownFileAttrs, cs []meta.Commit, wait bool, done func(),
			) {
				r.fs.Overtaken(ctx, file, cs, wait, done)
			},
			LockedIn: func(dir meta.Ino) bool { return r.fs.Locks().LockedIn(dir) },
			Undone:   func(paths []string) { r.events.add(paths...) },
			Rescued:  func(meta.Ino, bool) { r.events.add("rescued") },
			Now:      l.now})
	l.Machine().Subscribe(follow{r.m})

	r.fs = r.newFS()
	flushClosed = r.fs.FlushClosed

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	own, end := context.WithCancel(context.Background())
	wg.Go(func() { r.m.Run(own) })
	var files sync.WaitGroup
	files.Go(func() { r.fs.Run(ctx) })
	r.stop = sync.OnceFunc(func() {
		cancel()
		files.Wait()
		end()
		wg.Wait()
	})
	t.Cleanup(r.stop)
	return r
}

// below is a tree inside a directory of another tree.
type below struct {
	fstest.Tree
	dir string
}

func (b below) Open(p string, f fstest.Flags) (fstest.File, error) {
	return b.Tree.Open(path.Join(b.dir, p), f)
}
func (b below) Mkdir(p string) error              { return b.Tree.Mkdir(path.Join(b.dir, p)) }
func (b below) Symlink(target, p string) error    { return b.Tree.Symlink(target, path.Join(b.dir, p)) }
func (b below) Readlink(p string) (string, error) { return b.Tree.Readlink(path.Join(b.dir, p)) }
func (b below) Link(old, p string) error {
	return b.Tree.Link(path.Join(b.dir, old), path.Join(b.dir, p))
}
func (b below) Remove(p string) error { return b.Tree.Remove(path.Join(b.dir, p)) }
func (b below) Rmdir(p string) error  { return b.Tree.Rmdir(path.Join(b.dir, p)) }
func (b below) Rename(old, p string) error {
	return b.Tree.Rename(path.Join(b.dir, old), path.Join(b.dir, p))
}
func (b below) Truncate(p string, size int64) error {
	return b.Tree.Truncate(path.Join(b.dir, p), size)
}
func (b below) Chmod(p string, perm uint32) error { return b.Tree.Chmod(path.Join(b.dir, p), perm) }
func (b below) Chtimes(p string, mtime int64) error {
	return b.Tree.Chtimes(path.Join(b.dir, p), mtime)
}
func (b below) Stat(p string) (fstest.Stat, error) { return b.Tree.Stat(path.Join(b.dir, p)) }
func (b below) List(p string) ([]string, error)    { return b.Tree.List(path.Join(b.dir, p)) }

// own returns a tree inside a delegated directory.
func (r *rig) own() fstest.Tree {
	r.t.Helper()
	top := fstest.Paths(r.fs)
	if err := top.Mkdir("own"); err != nil {
		r.t.Fatal(err)
	}
	return below{top, "own"}
}

func write(t *testing.T, tree fstest.Tree, p, text string) {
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

// snap describes a tree: every path with its type, links, size and bytes.
func snap(t *testing.T, tree fstest.Tree, dir string) []string {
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
			out = append(out, snap(t, tree, p)...)
		}
	}
	slices.Sort(out)
	return out
}

// work makes many kinds of changes.
func work(t *testing.T, tree fstest.Tree) {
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
		write(t, tree, fmt.Sprintf("a/b/f%d", i), strings.Repeat("x", i*37))
	}

	do(tree.Rename("a/b/f1", "a/g1"))
	do(tree.Rename("a/b/f2", "a/b/f3"))
	do(tree.Link("a/b/f4", "a/l4"))
	do(tree.Remove("a/b/f4"))
	do(tree.Remove("a/b/f5"))
	do(tree.Truncate("a/b/f30", 100))
	do(tree.Chmod("a/b/f31", 0o600))
	write(t, tree, "a/b/f32", "again")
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

// successor returns the next daemon of r's peer. Nothing that r does reaches the log any more.
func (r *rig) successor(dir string) *rig {
	r.t.Helper()
	r.log.die()
	next, err := r.log.Local.Join(r.log.Session()+1, 0)
	if err != nil {
		r.t.Fatal(err)
	}
	heir := newRigOn(r.t, &log{Local: next, failCommit: r.log.failCommit}, r.blocks, dir)
	heir.events = r.events
	r.heir = heir
	return heir
}

// redo sends the journal of an earlier daemon, as the next daemon does at its start.
func redo(t *testing.T, next *rig, left []journal.Leftover) {
	t.Helper()
	if err := next.redo(t.Context(), left); err != nil {
		t.Fatal(err)
	}
	next.fs.FlushAll(t.Context())
}

func (r *rig) redo(ctx context.Context, left []journal.Leftover) error {
	kv, index := r.log.Newest()
	v := meta.NewView(kv, index)
	skip, err := vfs.RevokedRecords(left, v)
	v.Close()
	if err != nil {
		return err
	}
	return r.m.Redo(ctx, left, r.fs, skip)
}

// left reads the journal as the next daemon will.
func (r *rig) left(dir string) []journal.Leftover {
	r.t.Helper()
	_, left, err := journal.Open(dir, 99, journal.Options{Boot: on("this")})
	if err != nil {
		r.t.Fatal(err)
	}
	return left
}
