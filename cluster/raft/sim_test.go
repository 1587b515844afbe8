package raft_test

import (
	"container/heap"
	"crypto/sha256"
	"flag"
	"fmt"
	"hash"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster"
	"dfs/cluster/lease"
	"dfs/net/simnet"
)

var (
	simSeed = flag.Uint64("sim.seed", 1, "first seed of the simulation")
	simRuns = flag.Int("sim.runs", 12, "seeds to run")
	simFor  = flag.Duration("sim.for", 40*time.Second, "virtual time with faults of each run")
)

// TestSimulation runs three to five replicas with crashes, power failures, partitions, message loss, membership
// changes and leadership transfers. It checks after every step that all replicas have the same entries, that nothing
// is applied twice, that no acknowledged op is lost, that no read misses one, and that no op is acknowledged before
// every mount with a lease has acknowledged it.
func TestSimulation(t *testing.T) {
	var total simCounts
	for i := range *simRuns {
		seed := *simSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			s := newSim(t, seed)
			s.run()
			total.add(s.counts)
		})
	}
	t.Logf("%+v", total)
	if *simRuns >= 40 && (total.Snapshots == 0 || total.Cheaper == 0 || total.Cuts == 0 || total.Elections == 0 ||
		total.Members == 0 || total.Early == 0 || total.Shortcuts == 0) {
		t.Error("a state that must be reached was not")
	}
}

// TestSimulationRepeats runs some seeds twice. Every event must be the same.
func TestSimulationRepeats(t *testing.T) {
	for seed := range uint64(2) {
		var sums [2]string
		for i := range sums {
			t.Run(fmt.Sprint(seed, i), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, seed)
				s := newSim(t, seed)
				s.run()
				sums[i] = fmt.Sprintf("%x", s.trace.Sum(nil))
			})
		}
		if sums[0] != sums[1] {
			t.Errorf("seed %d: two runs differ", seed)
		}
	}
}

type simCounts struct {
	Proposed, Released, Crashes, Cuts, Partitions, Snapshots, Cheaper, Rebuilt, Elections, Members, Early, Events int

	Shortcuts int // proposals whose commit no other replica knew when they were applied
}

func (a *simCounts) add(b simCounts) {
	a.Proposed += b.Proposed
	a.Released += b.Released
	a.Crashes += b.Crashes
	a.Cuts += b.Cuts
	a.Partitions += b.Partitions
	a.Snapshots += b.Snapshots
	a.Cheaper += b.Cheaper
	a.Rebuilt += b.Rebuilt
	a.Elections += b.Elections
	a.Members += b.Members
	a.Early += b.Early
	a.Events += b.Events
	a.Shortcuts += b.Shortcuts
}

type sim struct {
	t        *testing.T
	rng      *rand.Rand
	now      time.Duration
	net      *simnet.Net
	events   simQueue
	order    uint64
	all      []*simReplica
	quiet    bool  // no more faults, no more proposals
	far      bool  // proposals take shortcuts
	snapshot int64 // weight of a snapshot
	history  map[uint64]string
	told     map[string]uint64 // acknowledged bodies with their indexes; in the newest epoch
	epoch    int               // the newest
	lostAt   uint64            // the newest index when the majority was lost
	trace    hash.Hash
	counts   simCounts
}

type simEvent struct {
	at    time.Duration
	order uint64
	fn    func()
}

type simQueue []simEvent

func (q simQueue) Len() int { return len(q) }
func (q simQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].order < q[j].order
}
func (q simQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *simQueue) Push(x any)   { *q = append(*q, x.(simEvent)) }
func (q *simQueue) Pop() any {
	old := *q
	e := old[len(old)-1]
	*q = old[:len(old)-1]
	return e
}

func newSim(t *testing.T, seed uint64) *sim {
	rng := rand.New(rand.NewPCG(seed, 99))
	s := &sim{
		t: t, rng: rng, net: simnet.NewNet(rng),
		history: map[uint64]string{}, told: map[string]uint64{}, trace: sha256.New(), far: seed%3 != 0,
	}
	s.snapshot = []int64{16 << 20, 400 << 10, 80 << 10, 1}[rng.IntN(4)] // as heavy as 2000, 50, 10 and no entries
	s.net.SetWeather(simnet.Weather{Min: 200 * time.Microsecond, Max: 20 * time.Millisecond, Loss: 0.01})
	for n := range 3 + rng.IntN(3) {
		r := &simReplica{
			s: s, n: n, id: peerID(n), disk: disk.NewMemory(), machine: newJournal(), kept: newJournal(),
			session: uint64(n+1) << 32, skew: 1 + (rng.Float64()-0.5)/25,
			offset: time.Duration(rng.Int64N(int64(time.Hour))),
		}
		s.all = append(s.all, r)
		r.start()
	}
	return s
}

func (s *sim) at(d time.Duration, fn func()) {
	s.order++
	heap.Push(&s.events, simEvent{s.now + d, s.order, fn})
}

func (s *sim) between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(s.rng.Int64N(int64(hi-lo)))
}

func (s *sim) failf(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("seed run at %v: %s", s.now, fmt.Sprintf(format, args...))
}

// run simulates the faults, and then a quiet time in which all replicas must recover.
func (s *sim) run() {
	s.at(0, s.fault)
	s.at(time.Second, s.members)
	s.until(*simFor)
	s.calm()
}

func (s *sim) until(end time.Duration) {
	for {
		netAt, netOK := s.net.Due()
		if len(s.events) == 0 && !netOK {
			return
		}
		s.counts.Events++
		if netOK && (len(s.events) == 0 || netAt <= s.events[0].at) {
			if netAt > end {
				break
			}
			e, _ := s.net.Next()
			s.now = e.At
			fmt.Fprint(s.trace, "n", e.At, e.From[0], e.To[0], e.Kind, e.Body.Fields)
			r := s.all[int(e.To[0])-1]
			if r.core == nil || r.epoch != s.all[int(e.From[0])-1].epoch {
				continue
			}
			if err := r.core.Receive(r.clock(), e.From, e.Kind, e.Body); err != nil {
				s.failf("message from %d to %d: %v", e.From[0], e.To[0], err)
			}
			r.work()
			continue
		}
		if s.events[0].at > end {
			break
		}
		e := heap.Pop(&s.events).(simEvent)
		s.now = e.at
		fmt.Fprint(s.trace, "e", e.at, e.order)
		e.fn()
	}
	s.now = end
}

// fault causes one fault, and schedules the next.
func (s *sim) fault() {
	if s.quiet {
		return
	}
	s.at(s.between(300*time.Millisecond, 3*time.Second), s.fault)
	r := s.all[s.rng.IntN(len(s.all))]
	other := s.all[s.rng.IntN(len(s.all))]
	switch s.rng.IntN(8) {
	case 0, 1, 2:
		if r.core == nil {
			return
		}
		r.crash(s.rng.IntN(2) == 0)
		s.at(s.between(0, 4*time.Second), func() {
			if r.core == nil {
				r.start()
			}
		})
	case 3:
		s.counts.Partitions++
		s.net.Cut(r.id, other.id)
	case 4:
		s.counts.Partitions++
		for _, o := range s.all {
			if o != r {
				s.net.Cut(r.id, o.id)
				s.net.Cut(o.id, r.id)
			}
		}
	case 5:
		s.net.Heal()
	case 6:
		s.net.SetWeather(simnet.Weather{
			Min: 100 * time.Microsecond, Max: s.between(time.Millisecond, 60*time.Millisecond),
			Loss: s.rng.Float64() / 15,
		})
	case 7:
		if r.core != nil && r.core.Transfer(r.clock(), other.id) == nil {
			r.work()
		}
	}
	if s.rng.IntN(2) == 0 {
		s.net.Heal()
	}
}

// members asks each leader for another membership.
func (s *sim) members() {
	peers := map[int][]cluster.PeerID{} // by epoch
	for _, i := range s.rng.Perm(len(s.all)) {
		peers[s.all[i].epoch] = append(peers[s.all[i].epoch], s.all[i].id)
	}
	wish := []int{1, 3, 3, 5}[s.rng.IntN(4)]
	if !s.quiet {
		s.at(s.between(2*time.Second, 8*time.Second), s.members)
	}
	for _, r := range s.all {
		if r.core == nil {
			continue
		}
		all := peers[r.epoch]
		voters := min(wish, len(all)-1+len(all)%2)
		if _, err := r.core.SetMembers(r.clock(), all[:voters], all[voters:]); err == nil {
			s.counts.Members++
			r.work()
		}
	}
}

// whole checks the invariants that must hold in the quiet time.
func (s *sim) whole() {
	var want []string
	for _, r := range s.all {
		if r.epoch != s.epoch {
			continue
		}
		st := r.core.Status(r.clock())
		if st.Window != 0 {
			s.failf("replica %d: %d proposals are not settled: %v", r.n, st.Window, st)
		}
		ops := r.machine.list()
		if want == nil {
			want = ops
		}
		if !slices.Equal(want, ops) {
			s.failf("replica %d has %d ops, replica 0 has %d", r.n, len(ops), len(want))
		}
		if st.Lease != lease.Held {
			s.failf("replica %d has no lease: %v", r.n, st.Lease)
		}
	}
	seen := map[string]bool{}
	for _, op := range want {
		if seen[op] {
			s.failf("%q was applied twice", op)
		}
		seen[op] = true
	}
	for op, index := range s.told {
		if !seen[op] {
			s.failf("%q, told at %d, is lost", op, index)
		}
	}
	if len(want) < 20 {
		s.failf("only %d ops", len(want))
	}
}
