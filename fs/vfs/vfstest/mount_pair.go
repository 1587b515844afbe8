package vfstest

import (
	"context"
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

// MountPair is two mounts of one drive with a session each.
type MountPair struct {
	A, B         *vfs.FS
	MetaA, MetaB *metatest.Local
	Blocks       *fstest.Blocks
	Ops          atomic.Int32                 // locks and unlocks that B asked for
	MuteChanges  atomic.Bool                  // applied changes are not reported
	MayReserve   atomic.Bool                  // see locking.Options.MayReserve
	BeforeOp     func(meta.Op)                // is called before each op of B's store
	AnswerWith   atomic.Pointer[func() error] // if set, B's ops are applied, but return this function's error

	Leaseless atomic.Bool  // B gets no lease
	ClockSkew atomic.Int64 // nanoseconds by which A's clock is ahead
}

// SessionOfB is the session of MountPair.B.
const SessionOfB = 77

// NewMountPair returns two mounts without delegations.
func NewMountPair(t *testing.T) *MountPair { return NewMountPairWith(t, nil) }

// NewMountPairWith gives B delegations. nil: it has none.
func NewMountPairWith(t *testing.T, delegations func(*MountPair) vfs.Delegations) *MountPair {
	t.Helper()
	metaA, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 3})
	Must(t, err)
	m := &MountPair{MetaA: metaA}
	metaA.Machine().Subscribe(m)
	m.MetaB, err = metaA.Join(SessionOfB, 1)
	Must(t, err)

	blocks := fstest.NewBlocks()
	blocks.Peer = metaA.Peers()[0]
	m.Blocks = blocks

	recall := func(fs **vfs.FS) func(context.Context, uint64, meta.Ino) error {
		return func(ctx context.Context, _ uint64, ino meta.Ino) error { return (*fs).AnswerRecall(ctx, ino) }
	}
	locks := locking.Options{MayReserve: m.MayReserve.Load}
	m.A = fstest.NewFS(metaA.Machine(), metaA, blocks, coherencetest.SingleMount{Store: metaA},
		vfs.Options{
			Session: metaA.Session(),
			Recall:  recall(&m.B),
			Locks:   locks,
			Now:     func() time.Time { return time.Now().Add(time.Duration(m.ClockSkew.Load())) },
		})

	opts := vfs.Options{Session: SessionOfB, Recall: recall(&m.A), Locks: locks}
	if delegations != nil {
		opts.Delegations = delegations(m)
	}
	m.B = fstest.NewFS(m.MetaB.Machine(), m.StoreOfB(), blocks,
		secondCoherence{coherencetest.SingleMount{Store: m.MetaB}, m}, opts)
	return m
}

// secondCoherence is B's coherence.
type secondCoherence struct {
	coherencetest.SingleMount
	mounts *MountPair
}

func (c secondCoherence) AwaitFresh(context.Context) error {
	if c.mounts.Leaseless.Load() {
		return fault.CutOff
	}
	return nil
}

// StoreOfB returns B's store, which counts Ops and obeys BeforeOp and AnswerWith.
func (m *MountPair) StoreOfB() meta.Store { return hookedStore{m.MetaB, m} }

type hookedStore struct {
	*metatest.Local
	mounts *MountPair
}

func (s hookedStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	switch op.(type) {
	case meta.Lock, meta.Unlock, meta.SwapLocksForReservation, meta.ReserveFile, meta.RegainLocks:
		s.mounts.Ops.Add(1)
	}
	if s.mounts.BeforeOp != nil {
		s.mounts.BeforeOp(op)
	}

	result, err := s.Local.Apply(ctx, op)
	if answer := s.mounts.AnswerWith.Load(); answer != nil && err == nil {
		err = (*answer)()
	}
	return result, err
}

// Applied implements state.Subscriber.
func (m *MountPair) Applied(entry state.AppliedEntry) {
	for _, c := range entry.Changes {
		if change, ok := c.What.(*meta.Change); ok && m.B != nil && !m.MuteChanges.Load() {
			m.A.Applying(*change)
			m.B.Applying(*change)
			m.A.Applied(*change)
			m.B.Applied(*change)
		}
	}
}

// Reset implements state.Subscriber.
func (m *MountPair) Reset(uint64) {
	m.A.Reset()
	m.B.Reset()
}

// OpenOnBoth creates a file that both mounts have open.
func (m *MountPair) OpenOnBoth(t *testing.T, name string) (ino meta.Ino, a, b vfs.Handle) {
	t.Helper()
	ino, a = Create(t, m.A, name)
	Must(t, m.A.Flush(bg, a))
	opened, err := m.B.Open(bg, ino, readWrite)
	Must(t, err)
	return ino, a, opened.Handle
}

// AwaitQueue waits until n requests for locks on ino are waiting.
func (m *MountPair) AwaitQueue(t *testing.T, ino meta.Ino, n int) {
	t.Helper()
	for start := time.Now(); len(m.LockTable(t, ino).Waits) != n; runtime.Gosched() {
		if time.Since(start) > time.Minute {
			t.Fatalf("want %d requests: %+v", n, m.LockTable(t, ino))
		}
	}
}

// LockTable returns the locks on a file in the log.
func (m *MountPair) LockTable(t *testing.T, ino meta.Ino) lock.Table {
	t.Helper()
	v, err := m.MetaA.At(0)
	Must(t, err)
	defer v.Close()
	table, err := v.Locks(ino)
	Must(t, err)
	return table
}
