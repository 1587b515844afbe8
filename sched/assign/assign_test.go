package assign

import (
	"strings"
	"testing"

	"dfs/sched/plane"
)

func newCandidate(name string, running, otherLoad uint64) CandidatePeer {
	report := plane.Report{
		Peer:      name,
		Available: true,
		Slots:     2,
		Capacity:  2,
		OtherLoad: otherLoad,
		Memory:    1 << 30,
		Runtimes:  plane.RuntimesOf("auto", "native"),
	}
	return CandidatePeer{Report: report, running: load{Resources: plane.Resources{CPUs: running}}}
}

func TestLeastLoadedPeerGetsTask(t *testing.T) {
	work := []plane.Ready{{ID: 1, Runtime: "auto"}}
	for _, tc := range []struct {
		peers []CandidatePeer
		want  string
	}{
		{[]CandidatePeer{newCandidate("a", 1, 0), newCandidate("b", 0, 0)}, "b"},
		{[]CandidatePeer{newCandidate("a", 0, 2000), newCandidate("b", 0, 0)}, "b"},
		{[]CandidatePeer{newCandidate("a", 0, 2000), newCandidate("b", 1, 0)}, "b"}, // measured load counts like tasks
		{[]CandidatePeer{newCandidate("a", 0, 2000), newCandidate("b", 2, 0)}, "a"}, // but a free slot comes first
	} {
		if plan := Plan(work, tc.peers, nil); len(plan) != 1 || plan[0].Peer != tc.want {
			t.Errorf("%+v, want %s", plan, tc.want)
		}
	}
}

func TestUnableOrBusyPeersGetNoTask(t *testing.T) {
	away, full := newCandidate("a", 0, 0), newCandidate("a", 2, 0)
	away.Available = false
	for _, tc := range []struct {
		peer CandidatePeer
		task plane.Ready
	}{
		{away, plane.Ready{}}, {full, plane.Ready{}},
		{newCandidate("a", 0, 0), plane.Ready{Runtime: "wasm"}},
		{newCandidate("a", 0, 0), plane.Ready{Memory: 2 << 30}},
		{newCandidate("a", 0, 0), plane.Ready{OnlyPeer: "b"}},
	} {
		if !tc.peer.Refuses(tc.task) {
			t.Errorf("%+v runs %+v", tc.peer, tc.task)
		}
		if plan := Plan([]plane.Ready{tc.task}, []CandidatePeer{tc.peer}, nil); len(plan) != 0 {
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
	assigned := map[uint64]bool{}
	for _, choice := range Plan(work, []CandidatePeer{newCandidate("a", 0, 0)}, nil) {
		assigned[choice.Task] = true
	}
	if len(assigned) != 6 || assigned[6] {
		t.Errorf("%v", assigned)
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
	for i, choice := range plan {
		count[choice.Peer]++
		if choice.Task != uint64(i)+2 {
			t.Errorf("%+v is out of order", choice)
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
	for _, tc := range []struct {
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
		if plan := Plan([]plane.Ready{task}, tc.peers, nil); plan[0].Peer != tc.want ||
			!strings.Contains(plan[0].Why, tc.why) {
			t.Errorf("%+v, want %s", plan, tc.want)
		}
	}
}

// All claims of a task are met together or not at all. A task that waits for a claim does not hold up others.
func TestUnmetClaimDoesNotBlockOtherTasks(t *testing.T) {
	twoGPUs := []plane.Amount{{Resource: "gpu", N: 2}}
	work := []plane.Ready{{ID: 1, Claims: twoGPUs}, {ID: 2, Claims: twoGPUs}, {ID: 3}}
	plan := Plan(work, []CandidatePeer{newCandidate("a", 0, 0), newCandidate("b", 0, 0)}, map[string]int64{"gpu": 3})
	if len(plan) != 2 || plan[0].Task != 1 || plan[1].Task != 3 {
		t.Error(plan)
	}
}

func TestReasonTellsBusyPeersFromUnableOnes(t *testing.T) {
	unable := newCandidate("b", 0, 0)
	unable.Runtimes = 0

	for want, other := range map[string]CandidatePeer{
		"the only peer with room for it": newCandidate("b", 2, 0),
		"the only peer that can run it":  unable,
	} {
		plan := Plan([]plane.Ready{{ID: 1, Runtime: "auto"}}, []CandidatePeer{newCandidate("a", 0, 0), other}, nil)
		if len(plan) != 1 || plan[0].Why != want {
			t.Errorf("%+v, want %q", plan, want)
		}
	}
}
