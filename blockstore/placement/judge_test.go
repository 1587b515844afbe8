package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/net/cluster"
	"dfs/net/testenv"
)

// parsePeers returns peers 1, 2, ... from a text such as "house/a house/b garage/c": a zone and a machine for each. A
// trailing "!" marks a member that was declared dead.
func parsePeers(text string) (peers []cluster.Peer) {
	for i, place := range strings.Fields(text) {
		p := healthyPeer(i + 1)
		place, dead := strings.CutSuffix(place, "!")
		p.Zone, p.Host, _ = strings.Cut(place, "/")
		if dead {
			p.State = cluster.Dead
		}
		peers = append(peers, p)
	}
	return peers
}

func peerIDs(numbers ...int) (ids []cluster.PeerID) {
	for _, n := range numbers {
		ids = append(ids, peerID(n))
	}
	return ids
}

func TestVerdictReportsCrowdedSafeAndRepairable(t *testing.T) {
	const threeZones = "x/a x/b x/c x/d y/e y/f z/g z/h"
	twoCopies, fourPlusTwo := RedundancyGoal{Copies: 2}, RedundancyGoal{Data: 4, Parity: 2}
	for _, c := range []struct {
		name, members    string
		goal             RedundancyGoal
		holders          []int
		crowded          int
		safe, repairable bool
	}{
		{"one machine offers nothing better", "/a /a /a", twoCopies, []int{1, 2}, 0, true, false},
		{"a second machine does", "/a /a /b", twoCopies, []int{1, 2}, 1, false, true},
		{"a second zone does", "x/a x/b y/c", twoCopies, []int{1, 2}, 1, false, true},
		{"zones on one machine", "x/a x/a y/a", twoCopies, []int{1, 2}, 1, false, true},
		{"one zone is enough", "x/a x/b y/c", RedundancyGoal{Copies: 2, Zones: 1}, []int{1, 2}, 0, true, false},
		{"two of three zones are enough", "x/a x/b y/c z/d", RedundancyGoal{Copies: 3, Zones: 2}, []int{1, 2, 3}, 0,
			true, false},
		{"more zones than there are", "x/a x/b y/c", RedundancyGoal{Copies: 2, Zones: 5}, []int{1, 3}, 0, true, false},
		{"more copies than peers", "/a /b", RedundancyGoal{Copies: 3}, []int{1, 2}, 0, false, false},
		{"a missing copy", "/a /b /c", twoCopies, []int{1}, 0, false, true},
		{"a copy on a dead member", "/a /b /c!", twoCopies, []int{1, 3}, 0, false, true},
		{"a surplus copy is in the other zone", "x/a x/b y/c", twoCopies, []int{1, 2, 3}, 0, true, false},
		{"a dead zone is not offered", "x/a x/b y/c!", twoCopies, []int{1, 2}, 0, true, false},
		{"unless the layout names it", "x/a x/b y/c!", RedundancyGoal{Copies: 2, Zones: 2}, []int{1, 2}, 1, false,
			true},
		{"two shards in each zone", threeZones, fourPlusTwo, []int{1, 2, 5, 6, 7, 8}, 0, true, false},
		{"four shards in one zone", threeZones, fourPlusTwo, []int{1, 2, 3, 4, 5, 7}, 2, false, true},
		{"two zones cannot do better", "x/a x/b x/c x/d x/e y/f y/g", fourPlusTwo, []int{1, 2, 3, 4, 5, 6},
			0, true, false},
	} {
		got := RedundancyCheckerFor(viewOf(parsePeers(c.members)...)).Verdict(c.goal, peerIDs(c.holders...))
		if got.Crowded != c.crowded || got.Safe() != c.safe || got.Repairable != c.repairable {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

// In random clusters, following FindUncrowdingMove ends with a safe verdict. Where each machine is in one zone, the
// result is the best of all placements, and the policy finds such a one at once.
func TestUncrowdingMovesReachBestPlacement(t *testing.T) {
	for seed := range testenv.Seeds(t, 2000) {
		rng := seededRand(seed)
		nested := seed%4 > 0
		var places []string
		for range 3 + rng.IntN(6) {
			zone, host := rng.IntN(4), rng.IntN(3)
			if nested {
				host += 10 * zone
			}
			places = append(places, fmt.Sprintf("%d/%d", zone, host))
		}

		view := viewOf(parsePeers(strings.Join(places, " "))...)
		n := 2 + rng.IntN(len(places)-1)
		layout := Layout{Copies: uint8(n), Zones: uint8(rng.IntN(4))}
		if parity := 1 + rng.IntN(2); n-parity >= 2 && rng.IntN(2) == 0 {
			layout = Layout{Data: uint8(n - parity), Parity: uint8(parity)}
		}

		checker := RedundancyCheckerFor(view)
		goal := layout.Options(nil).Goal
		var holders []cluster.PeerID
		for _, i := range rng.Perm(len(places))[:n] {
			holders = append(holders, peerID(i+1))
		}

		for moves := 0; !checker.Verdict(goal, holders).Safe(); moves++ {
			from, to := checker.FindUncrowdingMove(goal, holders)
			if len(to) == 0 || moves > 4*n {
				t.Fatalf("seed %d: %v in %v: no end after %d moves", seed, layout, places, moves)
			}
			holders[slices.Index(holders, from)] = to[rng.IntN(len(to))]
		}

		if !nested {
			continue
		}
		if picked := mustPick(t, New(layout.Options(nil), rng), view, n); !checker.Verdict(goal, picked).Safe() {
			t.Fatalf("seed %d: %v in %v: the policy chose %v", seed, layout, places, picked)
		}

		got := survivableLosses(view, goal, holders)
		for set := range 1 << len(places) {
			var other []cluster.PeerID
			for i := range places {
				if set>>i&1 == 1 {
					other = append(other, peerID(i+1))
				}
			}
			if len(other) != n {
				continue
			}
			if otherLosses := survivableLosses(view, goal, other); (otherLosses.host && !got.host) ||
				(otherLosses.zone && !got.zone && goal.Zones != 1) {
				t.Fatalf("seed %d: %v in %v: %v survives more than %v", seed, layout, places, other, holders)
			}
		}
	}
}

// survivableLosses tells, without a RedundancyChecker, whether data can be read after the loss of any one machine, and
// of any one zone.
func survivableLosses(
	view cluster.View, goal RedundancyGoal, holders []cluster.PeerID,
) (survives struct{ host, zone bool }) {
	hosts, zones := map[string]int{}, map[string]int{}
	survives.host = true
	survives.zone = true
	spare := len(holders) - max(1, int(goal.Data))
	for _, id := range holders {
		p := view.Find(id)
		hosts[p.Host]++
		zones[p.Zone]++
		survives.host = survives.host && hosts[p.Host] <= spare
		survives.zone = survives.zone && zones[p.Zone] <= spare
	}
	return survives
}

func TestDrainedMemberIsNeededUntilReplaceable(t *testing.T) {
	replicas := func(holders ...int) ExtentLocation { return ExtentLocation{Data: 1, Peers: peerIDs(holders...)} }
	coded := Layout{Data: 2, Parity: 1}
	stripe := ExtentLocation{Data: 2, Parity: 1, Peers: peerIDs(1, 2, 3)}
	for _, c := range []struct {
		name, members string
		drained       int // so many of the first members
		layout        Layout
		location      ExtentLocation
		needed        bool
	}{
		{"one member stays", "/a /b", 1, Layout{}, replicas(1, 2), true},
		{"two members stay", "/a /b /c", 1, Layout{}, replicas(1, 2), false},
		{"one of them is dead", "/a /b /c!", 1, Layout{}, replicas(1, 2), true},
		{"three copies", "/a /b /c", 1, Layout{Copies: 3}, replicas(1, 2, 3), true},
		{"one copy is enough", "/a /b", 1, Layout{Copies: 1}, replicas(1, 2), false},
		{"the only copy may move", "/a /b", 1, Layout{}, replicas(1), false},
		{"two replicas are as safe as the stripe", "/a /b /c", 1, coded, stripe, false},
		{"one replica is not", "/a /b /c", 2, coded, stripe, true},
	} {
		peers := parsePeers(c.members)
		for i := range c.drained {
			peers[i].State = cluster.Draining
		}
		if got := RedundancyCheckerFor(viewOf(peers...)).NeedsDrained(c.layout, c.location); got != c.needed {
			t.Errorf("%s: needed is %v", c.name, got)
		}
	}
}
