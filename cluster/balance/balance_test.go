package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/testenv"
)

const mib = 1 << 20

// modelCluster is a cluster of peers with replicas of extents on them.
type modelCluster struct {
	peers   []cluster.Peer
	extents [][]cluster.PeerID // all of 4 MiB
}

func newModelCluster(capacities ...int64) *modelCluster {
	c := &modelCluster{}
	for i, size := range capacities {
		p := cluster.Peer{Member: cluster.Member{
			ID:       cluster.PeerID{byte(i + 1)},
			Capacity: size * mib,
			Host:     fmt.Sprint("host", i),
		}}
		c.peers = append(c.peers, p)
	}
	return c
}

// addExtent stores an extent on the peers with the given numbers.
func (c *modelCluster) addExtent(holders ...int) {
	var ids []cluster.PeerID
	for _, i := range holders {
		ids = append(ids, c.peers[i].ID)
		c.peers[i].Stored += 4 * mib
	}
	c.extents = append(c.extents, ids)
}

func (c *modelCluster) newPlan() *Plan {
	return NewPlan(cluster.NewView(c.peers[0].ID, 0, slices.Clone(c.peers)), int64(len(c.extents))*4*mib)
}

// rebalanceOnce shows all extents to a new plan, carries out its moves, and returns their number.
func (c *modelCluster) rebalanceOnce(t *testing.T) (moves int) {
	t.Helper()
	plan := c.newPlan()
	for _, holders := range c.extents {
		from, to, ok := plan.Move(MoveCandidate{Bytes: 4 * mib, Holders: holders})
		if !ok {
			continue
		}
		if slices.Contains(holders, to) || !slices.Contains(holders, from) {
			t.Fatalf("%v moves from %v to %v", holders, from, to)
		}
		holders[slices.Index(holders, from)] = to
		c.peer(from).Stored -= 4 * mib
		c.peer(to).Stored += 4 * mib
		moves++
	}
	return moves
}

func (c *modelCluster) peer(id cluster.PeerID) *cluster.Peer {
	return &c.peers[slices.IndexFunc(c.peers, func(p cluster.Peer) bool { return p.ID == id })]
}

// fillPercents returns how full the peers are, in percent.
func (c *modelCluster) fillPercents() (percents []int) {
	for _, p := range c.peers {
		percents = append(percents, int(100*p.Stored/p.Capacity))
	}
	return percents
}

func TestNewPeerGetsItsShareOfAllData(t *testing.T) {
	c := newModelCluster(4000, 4000, 4000, 4000)
	for i := range 900 {
		c.addExtent(i%3, (i+1)%3)
	}

	if spread := c.newPlan().Spread(); spread < 0.59 || spread > 0.61 {
		t.Errorf("%v apart", spread)
	}
	if bytesLeft := c.newPlan().BytesLeft(); bytesLeft < 1790*mib || bytesLeft > 1800*mib {
		t.Errorf("%d MiB left", bytesLeft/mib)
	}

	if n := c.rebalanceOnce(t); n < 445 || n > 455 {
		t.Errorf("%d moves for a quarter of 1800 replicas", n)
	}
	if got := c.fillPercents(); slices.Max(got)-slices.Min(got) > 1 {
		t.Errorf("%v %%", got)
	}

	movesInFirstHalf := 0
	newPeer := c.peers[3].ID
	for _, holders := range c.extents[:450] {
		if slices.Contains(holders, newPeer) {
			movesInFirstHalf++
		}
	}
	if movesInFirstHalf < 200 || movesInFirstHalf > 250 {
		t.Errorf("%d of 450 moves are among the first half of the extents", movesInFirstHalf)
	}

	if n := c.rebalanceOnce(t); n > 3 {
		t.Errorf("%d more moves when all are equally full", n)
	}
}

// Peers with different capacities become equally full in percent.
func TestPeersOfUnequalSizeReachEqualFill(t *testing.T) {
	c := newModelCluster(8000, 4000, 4000, 2000)
	for i := range 600 {
		c.addExtent(i%4, (i+1)%4)
	}

	for range 8 { // data of the small peer goes to peers that must give something away first
		c.rebalanceOnce(t)
	}
	if got := c.fillPercents(); slices.Max(got)-slices.Min(got) > 2 {
		t.Errorf("%v %%", got)
	}
}

// A new peer gets its share even if each of the others must give less than one extent.
func TestNewPeerGetsItsShareInLargeCluster(t *testing.T) {
	c := newModelCluster(slices.Repeat([]int64{400}, 200)...)
	for i := range 4000 {
		c.addExtent(i%199, (i+1+i%7)%199)
	}
	if n := c.rebalanceOnce(t); n < 35 || n > 42 {
		t.Errorf("%d moves, and 8000 replicas on 200 peers", n)
	}
	if spread := c.newPlan().Spread(); spread > 0.05 {
		t.Errorf("%v apart", spread)
	}
}

// A peer that is much larger than the others holds one replica of everything. It cannot become fuller.
func TestUnavoidableImbalanceCausesNoMoreMoves(t *testing.T) {
	c := newModelCluster(1000, 1000, 100_000)
	for range 100 {
		c.addExtent(0, 1)
	}

	c.rebalanceOnce(t)
	if got := c.fillPercents(); got[0] != 20 || got[1] != 20 {
		t.Errorf("%v %%: the small ones share the other replicas", got)
	}
	if spread := c.newPlan().Spread(); spread > StopSpread {
		t.Errorf("%v apart", spread)
	}
	if n := c.rebalanceOnce(t); n != 0 {
		t.Errorf("%d moves", n)
	}
}

func TestUnsuitablePeerIsNoMoveTarget(t *testing.T) {
	for name, makeUnsuitable := range map[string]func(*cluster.Peer){
		"draining":    func(p *cluster.Peer) { p.State = cluster.Draining },
		"maintenance": func(p *cluster.Peer) { p.State = cluster.Maintenance },
		"announced":   func(p *cluster.Peer) { p.InMaintenance = true },
		"dead":        func(p *cluster.Peer) { p.State = cluster.Dead },
		"away":        func(p *cluster.Peer) { p.Seen = cluster.Dead },
		"suspect":     func(p *cluster.Peer) { p.Seen = cluster.Suspect },
		"in trouble":  func(p *cluster.Peer) { p.Trouble = "its disk is nearly full" },
		"nearly full": func(p *cluster.Peer) { p.Reserve = p.Capacity },
		"same host":   func(p *cluster.Peer) { p.Host = "host1" },
		"same zone":   func(p *cluster.Peer) { p.Zone = "b" },
		"same host of another shard": func(p *cluster.Peer) {
			p.Host = "host2"
		},
	} {
		c := newModelCluster(1000, 1000, 1000, 1000)
		for i := range c.peers {
			c.peers[i].Zone = string(rune('a' + i))
		}
		makeUnsuitable(&c.peers[3])

		c.peers[0].Stored = 800 * mib
		c.peers[1].Stored = 600 * mib
		c.peers[2].Stored = 600 * mib
		extent := MoveCandidate{
			Bytes:   400 * mib,
			Holders: []cluster.PeerID{c.peers[0].ID},
			Others:  []cluster.PeerID{c.peers[1].ID, c.peers[2].ID},
		}
		if _, to, ok := c.newPlan().Move(extent); ok {
			t.Errorf("%s: it goes to %v", name, to)
		}

		extent.Others = nil
		c.peers[1].Stored, c.peers[2].Stored = 0, 0
		if _, _, ok := c.newPlan().Move(extent); !ok {
			t.Errorf("%s: it can go to another peer", name)
		}
	}
}

func TestMovesFillNoPeerBeyondNinetyPercent(t *testing.T) {
	c := newModelCluster(1000, 1000)
	for range 245 {
		c.addExtent(0)
	}
	for range 222 {
		c.addExtent(1)
	}

	for range 5 {
		c.rebalanceOnce(t)
	}
	if got := c.fillPercents(); got[1] > 90 {
		t.Errorf("%v %%", got)
	}
}

// With any set of peers, the moves end. Copies stay on different hosts and in different zones, and nothing moves back.
func TestRebalanceConvergesInRandomClusters(t *testing.T) {
	slowClusters := 0 // about one cluster in a thousand has so few movable extents that it needs many walks
	for seed := range testenv.Seeds(t, 200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var sizes []int64
		for range 2 + rng.IntN(9) {
			sizes = append(sizes, 500+rng.Int64N(4000))
		}
		c := newModelCluster(sizes...)
		for i := range c.peers {
			c.peers[i].Host = fmt.Sprint(rng.IntN(len(sizes)))
			c.peers[i].Zone = fmt.Sprint(rng.IntN(3))
		}

		for range 100 + rng.IntN(400) {
			holders := rng.Perm(1 + rng.IntN(len(sizes)))
			c.addExtent(holders[:min(len(holders), 1+rng.IntN(3))]...)
		}

		pairsOnSameHost := func() (n int) {
			for _, holders := range c.extents {
				for i, id := range holders {
					for _, other := range holders[:i] {
						if c.peer(id).Host == c.peer(other).Host {
							n++
						}
					}
				}
			}
			return n
		}

		before := pairsOnSameHost()
		totalMoves := 0
		for round := 0; ; round++ {
			n := c.rebalanceOnce(t)
			totalMoves += n
			if n == 0 {
				break
			}
			if round == 21 {
				slowClusters++
			}
			if slowClusters > 4 || totalMoves > len(slices.Concat(c.extents...)) {
				t.Fatalf("seed %d: %d moves of %d extents, and no end", seed, totalMoves, len(c.extents))
			}
		}

		if after := pairsOnSameHost(); after > before {
			t.Errorf("seed %d: %d pairs of replicas share a host, were %d", seed, after, before)
		}
	}
}

func TestTriggerFiresAfterLastingImbalance(t *testing.T) {
	var trigger Trigger
	observe := func(minute int, spread, residual float64) bool {
		return trigger.Observe(time.Unix(0, 0).Add(time.Duration(minute)*time.Minute), spread, residual, StartAfter)
	}

	for i, c := range []struct {
		minute      int
		apart, rest float64
		want        bool
	}{
		{1, 0.2, 0, false}, {10, 0.2, 0, false}, {11, 0.2, 0, true},
		{12, 0.05, 0, false}, {13, 0.2, 0, false}, {22, 0.2, 0, false}, {23, 0.1, 0, true},
		{24, 0.2, 0.2, false}, {50, 0.2, 0.2, false}, // the last run could not improve it
		{51, 0.3, 0.2, false}, {61, 0.3, 0.2, true},
	} {
		if got := observe(c.minute, c.apart, c.rest); got != c.want {
			t.Errorf("look %d: %v", i, got)
		}
	}
}
