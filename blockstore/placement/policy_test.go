package placement

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

const gib = 1 << 30

func peerID(i int) cluster.PeerID { return cluster.PeerID{byte(i)} }

// healthyPeer returns a peer that every policy would choose, on a host of its own.
func healthyPeer(i int) cluster.Peer {
	return cluster.Peer{
		Member:  cluster.Member{ID: peerID(i), Host: fmt.Sprint("host", i), Capacity: 100 * gib},
		Latency: time.Millisecond,
	}
}

func seededRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 1)) }

func viewOf(peers ...cluster.Peer) cluster.View { return cluster.NewView(peerID(1), 1, peers) }

func mustPick(t *testing.T, p Policy, v cluster.View, n int, avoid ...cluster.PeerID) []cluster.PeerID {
	t.Helper()
	got, _, err := p.Pick(v, n, 8, avoid)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestPickReportsWhyPeerIsFiltered(t *testing.T) {
	for _, c := range []struct {
		want   string
		change func(*cluster.Peer)
	}{
		{FilterDead, func(p *cluster.Peer) { p.Seen = cluster.Dead }},
		{FilterDead, func(p *cluster.Peer) { p.State = cluster.Dead }},
		{FilterDraining, func(p *cluster.Peer) { p.State = cluster.Draining }},
		{FilterMaintenance, func(p *cluster.Peer) { p.State = cluster.Maintenance }},
		{FilterLost, func(p *cluster.Peer) { p.State = cluster.Lost }},
		{FilterErrors, func(p *cluster.Peer) { p.Errors = 0.6 }},
		{FilterNone, func(p *cluster.Peer) { p.Capacity = 0 }},
		{FilterFull, func(p *cluster.Peer) { p.Reserve = p.Capacity }},
		{FilterFull, func(p *cluster.Peer) { p.Stored = p.Capacity - 8*blockstore.Size + 1 }},
		{FilterFull, func(p *cluster.Peer) { p.InFlight = p.Capacity - 8*blockstore.Size + 1 }},
		{"", func(p *cluster.Peer) { p.Stored = p.Capacity - 8*blockstore.Size }},
		{"", func(p *cluster.Peer) { p.Seen = cluster.Suspect }},
		{"", func(p *cluster.Peer) { p.Errors = 0.4 }},
	} {
		p := healthyPeer(1)
		c.change(&p)
		got, reasons, err := PolicyFor(Balanced, seededRand(1)).Pick(viewOf(p), 1, 8, nil)
		if reasons[0].Filter != c.want {
			t.Errorf("filter %q, want %q", reasons[0].Filter, c.want)
		}
		if (c.want == "") != (len(got) == 1) || (c.want != "") != errors.Is(err, fault.NoSpace) {
			t.Errorf("%q: picked %v, error %v", c.want, got, err)
		}
	}

	_, reasons, err := PolicyFor(Balanced, seededRand(1)).Pick(viewOf(healthyPeer(1)), 1, 8,
		[]cluster.PeerID{peerID(1)})
	if reasons[0].Filter != FilterAvoid || !errors.Is(err, fault.NoSpace) {
		t.Error(reasons, err)
	}
}

func TestEachPolicyPicksByItsCriterion(t *testing.T) {
	full, slow, fine := healthyPeer(1), healthyPeer(2), healthyPeer(3)
	full.Stored = 90 * gib
	slow.Latency = 100 * time.Millisecond
	for _, c := range []struct {
		name  PolicyName
		peers []cluster.Peer
		want  int
	}{
		{LeastStored, []cluster.Peer{full, slow}, 2},
		{LowestLatency, []cluster.Peer{full, slow}, 1},
		{Balanced, []cluster.Peer{full, slow}, 2},
		{Balanced, []cluster.Peer{full, slow, fine}, 3},
		{LocalFirst, []cluster.Peer{full, slow, fine}, 1},
		{LocalFirst, []cluster.Peer{slow, fine}, 3},
		{"", []cluster.Peer{full, slow, fine}, 3},
	} {
		if got := mustPick(t, PolicyFor(c.name, seededRand(1)), viewOf(c.peers...), 1); got[0] != peerID(c.want) {
			t.Errorf("%s: %v, want %v", c.name, got[0], peerID(c.want))
		}
	}
}

func TestPickPrefersDistinctHostsOverScore(t *testing.T) {
	a, b, c := healthyPeer(1), healthyPeer(2), healthyPeer(3)
	b.Host = a.Host
	c.Stored = 90 * gib
	for seed := range uint64(20) {
		got := mustPick(t, PolicyFor(LeastStored, seededRand(seed)), viewOf(a, b, c), 2)
		if !slices.Contains(got, c.ID) {
			t.Fatalf("both copies on one host: %v", got)
		}
	}
	if got := mustPick(t, PolicyFor(LeastStored, seededRand(1)), viewOf(a, b, c), 3); len(got) != 3 {
		t.Errorf("want all three when three are asked for: %v", got)
	}
}

func TestOneMachineStillGetsItsCopies(t *testing.T) {
	a, b, c := healthyPeer(1), healthyPeer(2), healthyPeer(3)
	a.Host = "h"
	b.Host = "h"
	c.Host = "h"
	if got := mustPick(t, PolicyFor(Balanced, seededRand(1)), viewOf(a, b, c), 2); len(got) != 2 {
		t.Error(got)
	}
}

func TestPickSpreadsOverRequestedZones(t *testing.T) {
	var peers []cluster.Peer
	for i := range 6 {
		p := healthyPeer(i + 1)
		p.Zone = []string{"x", "x", "x", "y", "y", "z"}[i]
		if i > 2 {
			p.Stored = 50 * gib
		}
		peers = append(peers, p)
	}

	countZones := func(picked []cluster.PeerID) int {
		seen := map[string]bool{}
		for _, id := range picked {
			v := viewOf(peers...)
			seen[v.Find(id).Zone] = true
		}
		return len(seen)
	}

	for _, c := range []struct{ zones, n, want int }{{0, 3, 3}, {2, 3, 2}, {1, 3, 1}, {3, 3, 3}, {9, 3, 3}} {
		for seed := range uint64(20) {
			opts := Options{Name: LeastStored, Goal: RedundancyGoal{Zones: uint8(c.zones)}}
			got := mustPick(t, New(opts, seededRand(seed)), viewOf(peers...), c.n)
			if n := countZones(got); n < c.want {
				t.Fatalf("zones=%d: %d distinct, want %d", c.zones, n, c.want)
			}
		}
	}

	// Once the goal is met, the score decides. Only one of these four peers is fuller, so no sample has to pick it.
	for seed := range uint64(20) {
		opts := Options{Name: LeastStored, Goal: RedundancyGoal{Zones: 1}}
		got := mustPick(t, New(opts, seededRand(seed)), viewOf(peers[:4]...), 2)
		if countZones(got) != 1 {
			t.Fatalf("seed %d: a fuller peer was picked for a zone that nobody asked for: %v", seed, got)
		}
	}
}

func TestPickPrefersAlivePeersOverSuspect(t *testing.T) {
	a, b, c := healthyPeer(1), healthyPeer(2), healthyPeer(3)
	a.Seen = cluster.Suspect
	if got := mustPick(t, PolicyFor(LocalFirst, seededRand(1)), viewOf(b, c, a), 3); !slices.Contains(got, a.ID) {
		t.Errorf("a suspect peer is taken when nothing else is left: %v", got)
	}
	b.Stored = 90 * gib
	c.Stored = 90 * gib
	if got := mustPick(t, PolicyFor(LeastStored, seededRand(1)), viewOf(a, b, c), 2); slices.Contains(got, a.ID) {
		t.Errorf("a suspect peer was preferred: %v", got)
	}
}

func TestRelayedPeerIsPickedOnlyForAnotherHost(t *testing.T) {
	a, b, c := healthyPeer(1), healthyPeer(2), healthyPeer(3)
	a.Relayed = true
	b.Stored = 90 * gib
	c.Stored = 90 * gib
	for _, p := range []struct {
		hosts [3]string
		want  bool
	}{{[3]string{"a", "b", "c"}, false}, {[3]string{"a", "b", "b"}, true}} {
		a.Host = p.hosts[0]
		b.Host = p.hosts[1]
		c.Host = p.hosts[2]
		if got := mustPick(t, PolicyFor(LeastStored, seededRand(1)),
			viewOf(a, b, c), 2); slices.Contains(got, a.ID) != p.want {
			t.Errorf("hosts %v: %v", p.hosts, got)
		}
	}
}

func TestPickAvoidsHostsOfExistingCopies(t *testing.T) {
	a, b, c := healthyPeer(1), healthyPeer(2), healthyPeer(3)
	b.Host = a.Host
	c.Stored = 90 * gib
	got := mustPick(t, New(Options{Name: LeastStored, Have: []cluster.PeerID{a.ID}}, seededRand(1)),
		viewOf(a, b, c), 1, a.ID)
	if got[0] != c.ID {
		t.Error("second copy on the host that has the first")
	}
}

// TestPickKeepsInvariantsInRandomViews checks random views: Pick never returns a filtered peer, one peer twice or more
// than n, and returns as many as there are. The same seed gives the same choice, and the explanation agrees with it.
func TestPickKeepsInvariantsInRandomViews(t *testing.T) {
	for seed := range testenv.Seeds(t, 500) {
		rng := seededRand(seed)
		var peers []cluster.Peer
		for i := range 1 + rng.IntN(8) {
			p := healthyPeer(i + 1)
			p.Host, p.Zone = fmt.Sprint(rng.IntN(4)), fmt.Sprint(rng.IntN(3))
			p.State, p.Seen = cluster.State(rng.IntN(4)), []cluster.State{
				cluster.Alive, cluster.Alive, cluster.Suspect, cluster.Dead,
			}[rng.IntN(4)]
			p.Stored = rng.Int64N(110 * gib)
			p.Errors = rng.Float64() * 0.7
			p.Latency = time.Duration(rng.Int64N(int64(time.Second)))
			peers = append(peers, p)
		}

		view := viewOf(peers...)
		n := 1 + rng.IntN(4)
		avoid := []cluster.PeerID{peerID(rng.IntN(9))}
		opts := Options{Name: PolicyNames[rng.IntN(len(PolicyNames))], Goal: RedundancyGoal{Zones: uint8(rng.IntN(4))}}
		got, reasons, err := New(opts, seededRand(seed)).Pick(view, n, 8, avoid)
		repeated, _, _ := New(opts, seededRand(seed)).Pick(view, n, 8, avoid)
		if !slices.Equal(got, repeated) {
			t.Fatalf("seed %d: %v then %v", seed, got, repeated)
		}

		eligible := 0
		for i, reason := range reasons {
			if reason.Peer != view.Peers[i].ID || reason.Chosen != slices.Contains(got, reason.Peer) ||
				(reason.Chosen && reason.Filter != "") {
				t.Fatalf("seed %d: %+v against %v", seed, reason, got)
			}
			if reason.Filter == "" {
				eligible++
			}
		}
		if len(got) != min(n, eligible) || (eligible == 0) != errors.Is(err, fault.NoSpace) {
			t.Fatalf("seed %d: %d of %d eligible, want %d: %v", seed, len(got), eligible, n, err)
		}
		if slices.ContainsFunc(got, func(id cluster.PeerID) bool { return id == avoid[0] }) {
			t.Fatalf("seed %d: avoided peer picked", seed)
		}
		slices.SortFunc(got, cluster.PeerID.Compare)
		if len(slices.Compact(got)) != min(n, eligible) {
			t.Fatalf("seed %d: one peer twice", seed)
		}
	}
}

// TestBalancedEvensOutUsedShares places 1,000 extents of 4 MiB on 5 peers of unequal capacity.
func TestBalancedEvensOutUsedShares(t *testing.T) {
	var peers []cluster.Peer
	for i := range 5 {
		p := healthyPeer(i + 1)
		p.Capacity = int64(i+1) * 2 * gib
		peers = append(peers, p)
	}

	v := viewOf(peers...)
	p := PolicyFor(Balanced, seededRand(7))
	for range 1000 {
		for _, id := range mustPick(t, p, v, 2) {
			v.Find(id).Stored += 4 << 20
		}
	}

	low := 1.0
	high := 0.0
	for i := range v.Peers {
		low, high = min(low, usedShare(&v.Peers[i])), max(high, usedShare(&v.Peers[i]))
	}
	if high-low > 0.10 {
		t.Errorf("shares from %.2f to %.2f", low, high)
	}
}

func TestLeastStoredCountsBytes(t *testing.T) {
	a, b, large := healthyPeer(1), healthyPeer(2), healthyPeer(3)
	a.Capacity = 5 * gib
	b.Capacity = 5 * gib
	large.Capacity = 20 * gib
	a.Stored = gib
	b.Stored = gib
	large.Stored = 2 * gib

	p := PolicyFor(LeastStored, seededRand(1))
	for _, copies := range []int{1, 2} {
		if got := mustPick(t, p, viewOf(a, b, large), copies); slices.Contains(got, large.ID) {
			t.Errorf("the peer with the most data got one of %d copies", copies)
		}
	}

	a.Capacity = a.Stored
	if got := mustPick(t, p, viewOf(a, b, large), 2); !slices.Equal(got, []cluster.PeerID{b.ID, large.ID}) {
		t.Errorf("beside a full peer: %v", got)
	}
}

// Reports do not change while 100 extents are sent, so bytes in flight must count.
func TestBytesInFlightSpreadConcurrentWrites(t *testing.T) {
	for _, name := range []PolicyName{LeastStored, Balanced, LowestLatency} {
		fast := healthyPeer(1)
		fast.Latency = 900 * time.Microsecond
		v := viewOf(fast, healthyPeer(2), healthyPeer(3), healthyPeer(4), healthyPeer(5))
		p := PolicyFor(name, seededRand(3))
		v.Self = cluster.PeerID{} // this peer is not among them
		for range 100 {
			v.Find(mustPick(t, p, v, 1)[0]).InFlight += 4 << 20
		}
		for _, peer := range v.Peers {
			if n := peer.InFlight / (4 << 20); n < 10 || n > 35 {
				t.Errorf("%s: %d of 100 extents on one of 5 peers", name, n)
			}
		}
	}
}

// One of two copies of a new extent is on this peer, even with much in flight, until this peer is a tenth fuller than
// the others. Later copies, such as those of repair, need not be here.
func TestBalancedKeepsLocalCopyUntilPeerIsFuller(t *testing.T) {
	countLocalCopies := func(p Policy, stored int64, inFlight int64) (n int) {
		self := healthyPeer(1)
		self.Stored = stored
		self.InFlight = inFlight
		v := viewOf(self, healthyPeer(2), healthyPeer(3))
		for range 100 {
			if slices.Contains(mustPick(t, p, v, 2), self.ID) {
				n++
			}
		}
		return n
	}

	balanced := PolicyFor(Balanced, seededRand(5))
	for _, c := range []struct {
		stored, inFlight int64
		allLocal         bool
	}{{0, 0, true}, {0, 1 << 20, true}, {9 * gib, 0, true}, {11 * gib, 0, false}} {
		if n := countLocalCopies(balanced, c.stored, c.inFlight); (n == 100) != c.allLocal {
			t.Errorf("with %d bytes more here and %d in flight, %d of 100 extents have a copy here",
				c.stored, c.inFlight, n)
		}
	}

	repairPolicy := New(Options{Name: Balanced, Have: []cluster.PeerID{peerID(9)}}, seededRand(5))
	if n := countLocalCopies(repairPolicy, gib, 0); n == 100 {
		t.Error("every copy made by repair is here")
	}
}

// Peers of similar speed share new extents, even if one is a little faster.
func TestBalancedSpreadsOverSimilarPeers(t *testing.T) {
	v := viewOf(healthyPeer(1), healthyPeer(2), healthyPeer(3))
	// the first is this peer
	v.Peers[0].Latency = 50 * time.Microsecond
	v.Peers[1].Latency = 1500 * time.Microsecond
	p := PolicyFor(Balanced, seededRand(1))
	for range 100 {
		for _, id := range mustPick(t, p, v, 2) {
			v.Find(id).Stored += 4 << 20
		}
	}
	if a, b := v.Peers[1].Stored, v.Peers[2].Stored; a != b {
		t.Errorf("%d MiB at one, %d at the other", a>>20, b>>20)
	}
}
