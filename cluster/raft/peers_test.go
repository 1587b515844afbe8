package raft_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/raft"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/simnet"
)

// listMachine is a state machine whose state is the list of all ops, each once.
type listMachine struct {
	mu            sync.Mutex
	applied       uint64
	ops           []string
	results       map[[2]uint64][]byte
	lowSeq        map[uint64]uint64 // by session: smaller Seqs are settled and not applied again
	durable       uint64
	preparedIndex uint64 // the prepared entry; 0: none

	onApplied func(op string) // nil, or called when the state has the op, before any caller knows of it
	// nil, or called before each entry; its error simulates a disk error, and the entry is not applied
	applyFault func() error

	unknownOp   string // an op that this machine does not know; "": none
	prematureOp string // an op that others do not know yet, according to this machine; "": none

	restoreCalls atomic.Int32 // calls of Restore
	onRestored   func()       // nil, or called when a snapshot is installed, before any caller knows of it
}

// Prepare and Unprepare implement raft.SpeculativeApplier.
func (m *listMachine) Prepare(index uint64, _ []raft.Proposal) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.preparedIndex = index
	return nil
}

func (m *listMachine) Unprepare() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.preparedIndex = 0
}

func (m *listMachine) prepared() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.preparedIndex
}

// Knows implements raft.UnknownOpDetector.
func (m *listMachine) Knows(body []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unknownOp == "" || string(body) != m.unknownOp
}

// Admits implements raft.OpCompatibilityChecker.
func (m *listMachine) Admits(body []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.prematureOp == "" || string(body) != m.prematureOp {
		return nil
	}
	return fault.New("test", fault.Unsupported, "%s comes too early", body)
}

func (m *listMachine) setPrematureOp(op string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.prematureOp = op
}

func newListMachine() *listMachine {
	return &listMachine{results: map[[2]uint64][]byte{}, lowSeq: map[uint64]uint64{}}
}

func (m *listMachine) Apply(index uint64, proposals []raft.Proposal) ([][]byte, error) {
	if m.applyFault != nil {
		if err := m.applyFault(); err != nil {
			return nil, err
		}
	}

	results, err := m.appendOps(index, proposals)
	for _, p := range proposals {
		if m.onApplied != nil {
			m.onApplied(string(p.Body))
		}
	}
	return results, err
}

func (m *listMachine) appendOps(index uint64, proposals []raft.Proposal) ([][]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index <= m.applied {
		return nil, fmt.Errorf("entry %d after %d", index, m.applied)
	}
	m.applied = index
	m.preparedIndex = 0

	var out [][]byte
	for _, p := range proposals {
		key := [2]uint64{p.Session, p.Seq}
		m.lowSeq[p.Session] = max(m.lowSeq[p.Session], p.Low)
		if _, known := m.results[key]; !known && p.Seq >= m.lowSeq[p.Session] {
			m.ops = append(m.ops, string(p.Body))
			m.results[key] = binary.BigEndian.AppendUint64(nil, uint64(len(m.ops)))
		}
		out = append(out, m.results[key])
	}
	return out, nil
}

func (m *listMachine) Applied() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied
}

func (m *listMachine) Durable() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.durable
}

// Flush and Size implement raft.StateFlusher.
func (m *listMachine) Flush(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.durable = m.applied
	return nil
}

func (m *listMachine) Size() (bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, op := range m.ops {
		bytes += int64(len(op))
	}
	return bytes
}

// clone returns the machine as its disk would restore it.
func (m *listMachine) clone() *listMachine {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := newListMachine()
	c.applied = m.applied
	c.ops = slices.Clone(m.ops)
	c.durable = m.durable
	for k, v := range m.results {
		c.results[k] = v
	}
	maps.Copy(c.lowSeq, m.lowSeq)
	return c
}

func (m *listMachine) appliedOps() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.ops)
}

// listSnapshot sends one op or one result per chunk.
type listSnapshot struct {
	machine   *listMachine
	nextChunk int
	keys      [][2]uint64
	sessions  []uint64
}

func (m *listMachine) Snapshot() (raft.Snapshot, error) {
	s := &listSnapshot{machine: m.clone()}
	for k := range s.machine.results {
		s.keys = append(s.keys, k)
	}
	s.sessions = slices.Collect(maps.Keys(s.machine.lowSeq))
	return s, nil
}

func (s *listSnapshot) Index() uint64 { return s.machine.applied }
func (s *listSnapshot) Close()        {}
func (s *listSnapshot) Next() ([]byte, error) {
	n := s.nextChunk
	s.nextChunk++
	switch {
	case n < len(s.machine.ops):
		return append([]byte{'o'}, s.machine.ops[n]...), nil
	case n < len(s.machine.ops)+len(s.keys):
		k := s.keys[n-len(s.machine.ops)]
		b := binary.BigEndian.AppendUint64([]byte{'r'}, k[0])
		return append(binary.BigEndian.AppendUint64(b, k[1]), s.machine.results[k]...), nil
	case n < len(s.machine.ops)+len(s.keys)+len(s.sessions):
		session := s.sessions[n-len(s.machine.ops)-len(s.keys)]
		b := binary.BigEndian.AppendUint64([]byte{'l'}, session)
		return binary.BigEndian.AppendUint64(b, s.machine.lowSeq[session]), nil
	}
	return nil, nil
}

func (m *listMachine) Restore(index uint64, next func() ([]byte, error)) error {
	m.restoreCalls.Add(1)
	fresh := newListMachine()
	for {
		b, err := next()
		if err != nil {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.applied = 0
			m.ops = nil
			m.results = map[[2]uint64][]byte{}
			m.durable = 0
			return err
		}
		if b == nil {
			break
		}
		if b[0] == 'l' {
			fresh.lowSeq[binary.BigEndian.Uint64(b[1:])] = binary.BigEndian.Uint64(b[9:])
			continue
		}
		if b[0] == 'o' {
			fresh.ops = append(fresh.ops, string(b[1:]))
			continue
		}
		fresh.results[[2]uint64{binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:])}] = b[17:]
	}

	m.mu.Lock()
	m.applied = index
	m.ops = fresh.ops
	m.results = fresh.results
	m.lowSeq = fresh.lowSeq
	m.durable = index
	m.mu.Unlock()
	if m.onRestored != nil {
		m.onRestored()
	}
	return nil
}

// replica is one peer of a test's cluster. It can be stopped, killed and started again.
type replica struct {
	*raft.Group
	latest           atomic.Pointer[raft.Group] // Group, for the goroutines of other replicas
	t                *testing.T
	net              *simnet.RealTimeNet
	id               cluster.PeerID
	disk             *disktest.Memory
	diskFault        func(disktest.Op, string) error
	machine          *listMachine
	session          uint64
	opts             raft.Options
	stop             func() error
	snapshotInstalls int
	boot             time.Time
}

type testCluster struct {
	*testing.T
	net      *simnet.RealTimeNet
	replicas []*replica
}

func peerID(n int) cluster.PeerID { return cluster.PeerID{0: byte(n + 1), 19: 7} }

// startCluster creates n replicas. The first is the only voter of the cluster, and the others know nothing yet.
func startCluster(t *testing.T, n int) *testCluster {
	c := &testCluster{T: t, net: simnet.NewRealTimeNet(1)}
	for i := range n {
		r := &replica{
			t:       t,
			net:     c.net,
			id:      peerID(i),
			disk:    disktest.NewMemory(),
			machine: newListMachine(),
			session: uint64(i+1) << 32,
			boot:    time.Now().Add(-time.Hour),
		}
		r.opts.Bootstrap = i == 0
		r.start()
		c.replicas = append(c.replicas, r)
	}
	t.Cleanup(func() {
		for _, r := range c.replicas {
			r.kill(nil)
		}
	})
	return c
}

// start opens the replica with the contents of its disk.
func (r *replica) start() {
	r.t.Helper()
	if err := r.tryStart(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *replica) tryStart() error {
	r.session++
	endpoint := r.net.NewEndpoint(r.id)
	opts := r.opts
	opts.Self = r.id
	opts.Cluster = "test"
	opts.Transport = endpoint
	opts.Machine = r.machine
	opts.Session = r.session

	if opts.Dir == "" {
		opts.Disk = disktest.Faulty(r.disk, func(op disktest.Op, name string) error {
			if r.diskFault == nil {
				return nil
			}
			return r.diskFault(op, name)
		})
	}

	opts.Now = func() time.Duration { return time.Since(r.boot) }
	opts.Wall = time.Now
	opts.SegmentBytes = max(opts.SegmentBytes, 4<<10)
	if os.Getenv("RAFT_LOG") != "" {
		opts.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("self",
			r.id.Short())
	}
	opts.OnReset = func(uint64) { r.snapshotInstalls++ }

	g, err := raft.Open(opts)
	if err != nil {
		return err
	}
	r.Group = g
	r.latest.Store(g)

	ctx, cancel := context.WithCancel(context.Background())
	netCtx, netCancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { endpoint.Run(netCtx) })
	runErr := make(chan error, 1)
	wg.Go(func() { runErr <- g.Run(ctx) })
	r.stop = sync.OnceValue(func() error {
		cancel()
		err := <-runErr
		netCancel()
		wg.Wait()
		return err
	})
	return nil
}

// kill ends the process without telling the others. With rng the power fails too, and the machine loses everything
// that is not durable.
func (r *replica) kill(rng *rand.Rand) {
	r.net.Isolate(r.id)
	if rng != nil {
		r.disk.Crash(rng)
	}
	machine := r.machine.clone()
	r.stop()
	r.disk.Crash(nil)
	r.machine = machine
	r.net.Heal()
}

func (c *testCluster) waitForLeader() *replica {
	c.Helper()
	for range 600 {
		for _, r := range c.replicas {
			if s := r.Status(); s.Leading {
				return r
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.Fatal("no leader within a minute")
	return nil
}

// setVoterCount makes the first n replicas voters and the others learners.
func (c *testCluster) setVoterCount(voters int) {
	c.Helper()
	var voterIDs, learnerIDs []cluster.PeerID
	for i, r := range c.replicas {
		if i < voters {
			voterIDs = append(voterIDs, r.id)
		} else {
			learnerIDs = append(learnerIDs, r.id)
		}
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		err := c.waitForLeader().SetMembers(ctx, voterIDs, learnerIDs)
		if err == nil {
			return
		}
		if !errors.Is(err, fault.NotLeader) || ctx.Err() != nil {
			c.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (r *replica) propose(body string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, _, err := r.Propose(ctx, []byte(body))
	return err
}

func (r *replica) mustPropose(body string) {
	r.t.Helper()
	if err := r.propose(body); err != nil {
		r.t.Fatal(err)
	}
}

// waitForAgreement waits until all replicas have the same ops, and returns them.
func (c *testCluster) waitForAgreement() []string {
	c.Helper()
	var want []string
	for range 600 {
		leader := c.waitForLeader()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		index, err := leader.ReadIndex(ctx)
		cancel()
		if err == nil {
			want = leader.machine.appliedOps()
			agreed := true
			for _, r := range c.replicas {
				agreed = agreed && r.Status().Applied >= index && slices.Equal(r.machine.appliedOps(), want)
			}
			if agreed {
				return want
			}
		}
		time.Sleep(100 * time.Millisecond)
	}

	for _, r := range c.replicas {
		c.Logf("%v: %v, %d ops", r.id.Short(), r.Status(), len(r.machine.appliedOps()))
	}
	c.Fatal("the replicas do not agree within a minute")
	return nil
}

// runInVirtualTime runs fn in a synctest bubble.
func runInVirtualTime(t *testing.T, fn func(t *testing.T)) {
	t.Helper()
	clocktest.Run(t, fn)
}
