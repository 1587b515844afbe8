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

// journal is a machine whose state is the list of all ops, each once.
type journal struct {
	mu      sync.Mutex
	applied uint64
	ops     []string
	results map[[2]uint64][]byte
	low     map[uint64]uint64 // by session: smaller Seqs are settled and not applied again
	durable uint64
	next    uint64 // the prepared entry; 0: none

	taken func(op string) // nil, or called when the state has the op, before any caller knows of it
	// nil, or called before each entry; its error simulates a disk error, and the entry is not applied
	fail func() error

	later string // an op that this machine does not know; "": none
	early string // an op that others do not know yet, according to this machine; "": none

	begun    atomic.Int32 // calls of Restore
	restored func()       // nil, or called when a snapshot is installed, before any caller knows of it
}

// Prepare and Unprepare implement raft.SpeculativeApplier.
func (j *journal) Prepare(index uint64, _ []raft.Proposal) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.next = index
	return nil
}

func (j *journal) Unprepare() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.next = 0
}

func (j *journal) prepared() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.next
}

// Knows implements raft.UnknownOpDetector.
func (j *journal) Knows(body []byte) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.later == "" || string(body) != j.later
}

// Admits implements raft.OpCompatibilityChecker.
func (j *journal) Admits(body []byte) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.early == "" || string(body) != j.early {
		return nil
	}
	return fault.New("test", fault.Unsupported, "%s comes too early", body)
}

func (j *journal) setEarly(op string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.early = op
}

func newJournal() *journal {
	return &journal{results: map[[2]uint64][]byte{}, low: map[uint64]uint64{}}
}

func (j *journal) Apply(index uint64, ps []raft.Proposal) ([][]byte, error) {
	if j.fail != nil {
		if err := j.fail(); err != nil {
			return nil, err
		}
	}
	results, err := j.take(index, ps)
	for _, p := range ps {
		if j.taken != nil {
			j.taken(string(p.Body))
		}
	}
	return results, err
}

func (j *journal) take(index uint64, ps []raft.Proposal) ([][]byte, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if index <= j.applied {
		return nil, fmt.Errorf("entry %d after %d", index, j.applied)
	}
	j.applied = index
	j.next = 0
	var out [][]byte
	for _, p := range ps {
		key := [2]uint64{p.Session, p.Seq}
		j.low[p.Session] = max(j.low[p.Session], p.Low)
		if _, known := j.results[key]; !known && p.Seq >= j.low[p.Session] {
			j.ops = append(j.ops, string(p.Body))
			j.results[key] = binary.BigEndian.AppendUint64(nil, uint64(len(j.ops)))
		}
		out = append(out, j.results[key])
	}
	return out, nil
}

func (j *journal) Applied() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.applied
}

func (j *journal) Durable() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.durable
}

// Flush and Size implement raft.StateFlusher.
func (j *journal) Flush(context.Context) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.durable = j.applied
	return nil
}

func (j *journal) Size() (bytes int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, op := range j.ops {
		bytes += int64(len(op))
	}
	return bytes
}

// clone returns the machine as its disk would restore it.
func (j *journal) clone() *journal {
	j.mu.Lock()
	defer j.mu.Unlock()
	c := newJournal()
	c.applied = j.applied
	c.ops = slices.Clone(j.ops)
	c.durable = j.durable
	for k, v := range j.results {
		c.results[k] = v
	}
	maps.Copy(c.low, j.low)
	return c
}

func (j *journal) list() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.ops)
}

// journalSnap sends one op or one result per chunk.
type journalSnap struct {
	j    *journal
	n    int
	keys [][2]uint64
	lows []uint64
}

func (j *journal) Snapshot() (raft.Snapshot, error) {
	s := &journalSnap{j: j.clone()}
	for k := range s.j.results {
		s.keys = append(s.keys, k)
	}
	s.lows = slices.Collect(maps.Keys(s.j.low))
	return s, nil
}

func (s *journalSnap) Index() uint64 { return s.j.applied }
func (s *journalSnap) Close()        {}
func (s *journalSnap) Next() ([]byte, error) {
	n := s.n
	s.n++
	switch {
	case n < len(s.j.ops):
		return append([]byte{'o'}, s.j.ops[n]...), nil
	case n < len(s.j.ops)+len(s.keys):
		k := s.keys[n-len(s.j.ops)]
		b := binary.BigEndian.AppendUint64([]byte{'r'}, k[0])
		return append(binary.BigEndian.AppendUint64(b, k[1]), s.j.results[k]...), nil
	case n < len(s.j.ops)+len(s.keys)+len(s.lows):
		session := s.lows[n-len(s.j.ops)-len(s.keys)]
		b := binary.BigEndian.AppendUint64([]byte{'l'}, session)
		return binary.BigEndian.AppendUint64(b, s.j.low[session]), nil
	}
	return nil, nil
}

func (j *journal) Restore(index uint64, next func() ([]byte, error)) error {
	j.begun.Add(1)
	fresh := newJournal()
	for {
		b, err := next()
		if err != nil {
			j.mu.Lock()
			defer j.mu.Unlock()
			j.applied = 0
			j.ops = nil
			j.results = map[[2]uint64][]byte{}
			j.durable = 0
			return err
		}
		if b == nil {
			break
		}
		if b[0] == 'l' {
			fresh.low[binary.BigEndian.Uint64(b[1:])] = binary.BigEndian.Uint64(b[9:])
			continue
		}
		if b[0] == 'o' {
			fresh.ops = append(fresh.ops, string(b[1:]))
			continue
		}
		fresh.results[[2]uint64{binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:])}] = b[17:]
	}

	j.mu.Lock()
	j.applied = index
	j.ops = fresh.ops
	j.results = fresh.results
	j.low = fresh.low
	j.durable = index
	j.mu.Unlock()
	if j.restored != nil {
		j.restored()
	}
	return nil
}

// replica is one peer of a test's cluster. It can be stopped, killed and started again.
type replica struct {
	*raft.Group
	latest  atomic.Pointer[raft.Group] // Group, for the goroutines of other replicas
	t       *testing.T
	net     *simnet.RealTimeNet
	id      cluster.PeerID
	disk    *disktest.Memory
	fail    func(disktest.Op, string) error
	machine *journal
	session uint64
	opts    raft.Options
	stop    func() error
	resets  int
	boot    time.Time
}

type peers struct {
	*testing.T
	net *simnet.RealTimeNet
	all []*replica
}

func peerID(n int) cluster.PeerID { return cluster.PeerID{0: byte(n + 1), 19: 7} }

// newPeers creates n replicas. The first is the only voter of the cluster, and the others know nothing yet.
func newPeers(t *testing.T, n int) *peers {
	c := &peers{T: t, net: simnet.NewRealTimeNet(1)}
	for i := range n {
		r := &replica{t: t, net: c.net, id: peerID(i), disk: disktest.NewMemory(), machine: newJournal(),
			session: uint64(i+1) << 32, boot: time.Now().Add(-time.Hour)}
		r.opts.Bootstrap = i == 0
		r.start()
		c.all = append(c.all, r)
	}
	t.Cleanup(func() {
		for _, r := range c.all {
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
	port := r.net.NewEndpoint(r.id)
	opts := r.opts
	opts.Self = r.id
	opts.Cluster = "test"
	opts.Transport = port
	opts.Machine = r.machine
	opts.Session = r.session
	if opts.Dir == "" {
		opts.Disk = disktest.Faulty(r.disk, func(op disktest.Op, name string) error {
			if r.fail == nil {
				return nil
			}
			return r.fail(op, name)
		})
	}
	opts.Now = func() time.Duration { return time.Since(r.boot) }
	opts.Wall = time.Now
	opts.SegmentBytes = max(opts.SegmentBytes, 4<<10)
	if os.Getenv("RAFT_LOG") != "" {
		opts.Log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("self",
			r.id.Short())
	}
	opts.OnReset = func(uint64) { r.resets++ }

	g, err := raft.Open(opts)
	if err != nil {
		return err
	}
	r.Group = g
	r.latest.Store(g)

	ctx, cancel := context.WithCancel(context.Background())
	netCtx, netCancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { port.Run(netCtx) })
	ended := make(chan error, 1)
	wg.Go(func() { ended <- g.Run(ctx) })
	r.stop = sync.OnceValue(func() error {
		cancel()
		err := <-ended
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
		r.disk.Cut(rng)
	}
	machine := r.machine.clone()
	r.stop()
	r.disk.Cut(nil)
	r.machine = machine
	r.net.Heal()
}

func (c *peers) leader() *replica {
	c.Helper()
	for range 600 {
		for _, r := range c.all {
			if s := r.Status(); s.Leading {
				return r
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.Fatal("no leader within a minute")
	return nil
}

// members makes the first n replicas voters and the others learners.
func (c *peers) members(voters int) {
	c.Helper()
	var v, l []cluster.PeerID
	for i, r := range c.all {
		if i < voters {
			v = append(v, r.id)
		} else {
			l = append(l, r.id)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		err := c.leader().SetMembers(ctx, v, l)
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

// agree waits until all replicas have the same ops, and returns them.
func (c *peers) agree() []string {
	c.Helper()
	var want []string
	for range 600 {
		ls := c.leader()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		index, err := ls.ReadIndex(ctx)
		cancel()
		if err == nil {
			want = ls.machine.list()
			same := true
			for _, r := range c.all {
				same = same && r.Status().Applied >= index && slices.Equal(r.machine.list(), want)
			}
			if same {
				return want
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	for _, r := range c.all {
		c.Logf("%v: %v, %d ops", r.id.Short(), r.Status(), len(r.machine.list()))
	}
	c.Fatal("the replicas do not agree within a minute")
	return nil
}

// inBubble runs fn in virtual time.
func inBubble(t *testing.T, fn func(t *testing.T)) {
	t.Helper()
	clocktest.Run(t, fn)
}
