package assign

import (
	"strings"
	"testing"

	"dfs/sched/plane"
)

func newCandidate(name string, running, busy uint64) CandidatePeer {
	w := plane.Report{
		Peer:      name,
		Available: true,
		Slots:     2,
		Capacity:  2,
		OtherLoad: busy,
		Memory:    1 << 30,
		Runtimes:  plane.RuntimesOf("auto", "native"),
	}
	return CandidatePeer{Report: w, Running: running}
}

func TestLeastLoadedPeerGetsTask(t *testing.T) {
	one := []plane.Ready{{ID: 1, Runtime: "auto"}}
	for _, x := range []struct {
		peers []CandidatePeer
		want  string
	}{
		{[]CandidatePeer{newCandidate("a", 1, 0), newCandidate("b", 0, 0)}, "b"},
		{[]CandidatePeer{newCandidate("a", 0, 2000), newCandidate("b", 0, 0)}, "b"},
		{[]CandidatePeer{newCandidate("a", 0, 2000), newCandidate("b", 1, 0)}, "b"}, // measured load counts like tasks
		{[]CandidatePeer{newCandidate("a", 0, 2000), newCandidate("b", 2, 0)}, "a"}, // but a free slot comes first
	} {
		if plan := Plan(one, x.peers, nil); len(plan) != 1 || plan[0].Peer != x.want {
			t.Errorf("%+v, want %s", plan, x.want)
		}
	}
}

func TestUnableOrBusyPeersGetNoTask(t *testing.T) {
	away, full := newCandidate("a", 0, 0), newCandidate("a", 2, 0)
	away.Available = false
	for _, x := range []struct {
		p CandidatePeer
		t plane.Ready
	}{
		{away, plane.Ready{}}, {full, plane.Ready{}},
		{newCandidate("a", 0, 0), plane.Ready{Runtime: "wasm"}},
		{newCandidate("a", 0, 0), plane.Ready{Memory: 2 << 30}},
		{newCandidate("a", 0, 0), plane.Ready{OnlyPeer: "b"}},
	} {
		if !x.p.Refuses(x.t) {
			t.Errorf("%+v runs %+v", x.p, x.t)
		}
		if plan := Plan([]plane.Ready{x.t}, []CandidatePeer{x.p}, nil); len(plan) != 0 {
			t.Errorf("%+v", plan)
		}
	}
	if (&CandidatePeer{Report: newCandidate("a", 0, 0).Report}).Refuses(plane.Ready{OnlyPeer: "a"}) {
		t.Error("a does not run what is for it alone")
	}
}

// Tasks with a terminal take no slot, and find a place even if all peers are busy.
func TestTerminalsTakeNoSlot(t *testing.T) {
	work := []plane.Ready{
		{ID: 1, Terminal: true},
		{ID: 2, Terminal: true},
		{ID: 3, Terminal: true},
		{ID: 4},
		{ID: 5},
		{ID: 6},
		{ID: 7, Terminal: true},
	}
	given := map[uint64]bool{}
	for _, c := range Plan(work, []CandidatePeer{newCandidate("a", 0, 0)}, nil) {
		given[c.Task] = true
	}
	if len(given) != 6 || given[6] {
		t.Errorf("%v", given)
	}

	full := newCandidate("a", 0, 0)
	full.Terminals = terminalsMax
	if !full.Refuses(work[0]) || full.Refuses(work[3]) {
		t.Error("it has more terminals than there are, or no room for work")
	}
}

// All peers get the same number of tasks, up to their room. Tasks that wait for a resource do not hold up others.
func TestPlanFillsEveryFreeSlotInOrder(t *testing.T) {
	work := []plane.Ready{{ID: 1, Runtime: "wasm"}}
	for id := uint64(2); id < 20; id++ {
		work = append(work, plane.Ready{ID: id, Runtime: "auto"})
	}

	count := map[string]int{}
	plan := Plan(work, []CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 0, 0), newCandidate("c", 1, 0)}, nil)
	for i, c := range plan {
		count[c.Peer]++
		if c.Task != uint64(i)+2 {
			t.Errorf("%+v is out of order", c)
		}
	}
	if count["a"] != 2 || count["b"] != 2 || count["c"] != 1 {
		t.Error(count)
	}
}

// Equal peers take turns.
func TestEqualPeersGetSimilarShares(t *testing.T) {
	count := map[string]int{}
	for id := range uint64(300) {
		count[Plan([]plane.Ready{{ID: id}},
			[]CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 0, 0), newCandidate("c", 0, 0)}, nil)[0].Peer]++
	}
	for name, n := range count {
		if n < 60 || n > 140 {
			t.Errorf("%s has %d of 300", name, n)
		}
	}
}

// Among peers with similar load, the one that holds most of the input gets the task. A lower load comes first.
func TestPeerWithMostInputGetsTask(t *testing.T) {
	task := plane.Ready{ID: 1, Input: 100, Near: []plane.PeerBlocks{{Peer: "c", Blocks: 80}, {Peer: "b", Blocks: 20}}}
	for _, x := range []struct {
		peers     []CandidatePeer
		want, why string
	}{
		{
			[]CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 0, 0), newCandidate("c", 0, 0)},
			"c", "80% of the input",
		},
		{
			[]CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 0, 0), newCandidate("c", 0, 400)},
			"c", "80% of the input",
		},
		{
			[]CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 0, 0), newCandidate("c", 1, 0)},
			"b", "20% of the input",
		},
		{
			[]CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 1, 0), newCandidate("c", 1, 0)},
			"a", "0% of the input",
		},
	} {
		if plan := Plan([]plane.Ready{task}, x.peers, nil); plan[0].Peer != x.want ||
			!strings.Contains(plan[0].Why, x.why) {
			t.Errorf("%+v, want %s", plan, x.want)
		}
	}
}

// All claims of a task are met together or not at all. A task that waits for a claim does not hold up others.
func TestUnmetClaimDoesNotBlockOtherTasks(t *testing.T) {
	two := []plane.Amount{{Resource: "gpu", N: 2}}
	work := []plane.Ready{{ID: 1, Claims: two}, {ID: 2, Claims: two}, {ID: 3}}
	plan := Plan(work, []CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 0, 0)}, map[string]int64{"gpu": 3})
	if len(plan) != 2 || plan[0].Task != 1 || plan[1].Task != 3 {
		t.Error(plan)
	}
}
