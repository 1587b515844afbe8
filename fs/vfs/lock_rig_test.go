package vfs_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/state"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/fs/vfs/locking"
	"dfs/net/fault"
)

// mates are two mounts of one drive with a session each.
type mates struct {
	a, b   *vfs.FS
	am, bm *metatest.Local
	blocks *fstest.Blocks
	ops    atomic.Int32                 // locks and unlocks that b asked for
	deaf   atomic.Bool                  // applied changes are not reported
	tying  atomic.Bool                  // see Options.MayReserve
	hold   func(meta.Op)                // of b's store: comes before each op
	refuse atomic.Pointer[func() error] // its ops happen, and this is what is heard of them

	leaseless atomic.Bool  // b gets no lease
	skipped   atomic.Int64 // a's clock is so many nanoseconds ahead
}

const mateSession = 77

func newMates(t *testing.T) *mates { return newMatesWith(t, nil) }

// newMatesWith gives b delegations. nil: it has none.
func newMatesWith(t *testing.T, alone func(*mates) vfs.Delegations) *mates {
	t.Helper()
	am, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 3})
	must(t, err)
	m := &mates{am: am}
	am.Machine().Subscribe(m)
	m.bm, err = am.Join(mateSession, 1)
	must(t, err)
	blocks := fstest.NewBlocks()
	blocks.Peer = am.Peers()[0]
	m.blocks = blocks
	recall := func(fs **vfs.FS) func(context.Context, uint64, meta.Ino) error {
		return func(ctx context.Context, _ uint64, ino meta.Ino) error { return (*fs).AnswerRecall(ctx, ino) }
	}
	m.a = fstest.NewFS(am.Machine(), am, blocks, coherencetest.SingleMount{Store: am},
		vfs.Options{Session: am.Session(), Recall: recall(&m.b), Locks: locking.Options{MayReserve: m.tying.Load},
			Now: func() time.Time { return time.Now().Add(time.Duration(m.skipped.Load())) }})
	o := vfs.Options{Session: mateSession, Recall: recall(&m.a), Locks: locking.Options{MayReserve: m.tying.Load}}
	if alone != nil {
		o.Delegations = alone(m)
	}
	m.b = fstest.NewFS(m.bm.Machine(), mate{m.bm, m}, blocks, mateLease{coherencetest.SingleMount{Store: m.bm}, m}, o)
	return m
}

// mateLease is b's coherence.
type mateLease struct {
	coherencetest.SingleMount
	m *mates
}

func (c mateLease) AwaitFresh(context.Context) error {
	if c.m.leaseless.Load() {
		return fault.CutOff
	}
	return nil
}

// mate is b's store.
type mate struct {
	*metatest.Local
	m *mates
}

func (s mate) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	switch op.(type) {
	case meta.Lock, meta.Unlock, meta.ReserveLocks, meta.Regain:
		s.m.ops.Add(1)
	}
	if s.m.hold != nil {
		s.m.hold(op)
	}
	r, err := s.Local.Apply(ctx, op)
	if f := s.m.refuse.Load(); f != nil && err == nil {
		err = (*f)()
	}
	return r, err
}

// Applied implements state.Subscriber.
func (m *mates) Applied(a state.Applied) {
	for _, c := range a.Changes {
		if ch, ok := c.What.(*meta.Change); ok && m.b != nil && !m.deaf.Load() {
			m.a.Applied(*ch)
			m.b.Applied(*ch)
		}
	}
}

func (m *mates) Reset(uint64) {
	m.a.Reset()
	m.b.Reset()
}

// shared creates a file that both mounts have open.
func (m *mates) shared(t *testing.T, name string) (ino meta.Ino, a, b vfs.Handle) {
	t.Helper()
	ino, a = create(t, m.a, name)
	must(t, m.a.Flush(bg, a))
	o, err := m.b.Open(bg, ino, update)
	must(t, err)
	return ino, a, o.Handle
}

// queued waits until n requests for locks on ino are waiting.
func (m *mates) queued(t *testing.T, ino meta.Ino, n int) {
	t.Helper()
	for began := time.Now(); len(m.table(t, ino).Waits) != n; runtime.Gosched() {
		if time.Since(began) > time.Minute {
			t.Fatalf("want %d requests: %+v", n, m.table(t, ino))
		}
	}
}

func (m *mates) table(t *testing.T, ino meta.Ino) lock.Table {
	t.Helper()
	v, err := m.am.At(0)
	must(t, err)
	defer v.Close()
	tab, err := v.Locks(ino)
	must(t, err)
	return tab
}

// excl returns an exclusive lock of all bytes, shar a shared one, and flock an exclusive flock.
func excl(owner uint64) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: owner}, PID: 1000 + uint32(owner), Write: true, End: lock.EndOfAll}
}

func shar(owner uint64) lock.Lock {
	l := excl(owner)
	l.Write = false
	return l
}

func flock(owner uint64) lock.Lock {
	l := excl(owner)
	l.Whole = true
	return l
}

func isKind(t *testing.T, err error, k fault.Kind) {
	t.Helper()
	if !errors.Is(err, k) {
		t.Fatalf("%v, want %v", err, k)
	}
}

func emptyTable(m *mates, t *testing.T, ino meta.Ino) bool {
	tab := m.table(t, ino)
	return tab.Empty()
}
