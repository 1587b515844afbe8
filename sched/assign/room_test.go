package assign

import (
	"slices"
	"testing"
	"time"

	"dfs/sched/plane"
)

func TestRoomIsKeptForFirstLargeTask(t *testing.T) {
	large := plane.Ready{ID: 1, CPUs: 2}
	small := plane.Ready{ID: 2}
	for name, tc := range map[string]struct {
		work    []plane.Ready
		started []uint64
		keptFor [2]uint64
	}{
		"on one peer": {[]plane.Ready{large, small, {ID: 3}}, []uint64{2}, [2]uint64{1, 0}},
		"for the first large task only": {[]plane.Ready{large, {ID: 3, CPUs: 2}, small}, []uint64{2},
			[2]uint64{1, 0}},
		"not against earlier tasks": {[]plane.Ready{small, {ID: 3}, large}, []uint64{2, 3}, [2]uint64{1, 0}},
		"not for one that fits nowhere": {[]plane.Ready{{ID: 1, CPUs: 3}, small, {ID: 3}}, []uint64{2, 3},
			[2]uint64{}},
		"not against children": {[]plane.Ready{large, small, {ID: 3, Parent: 7}}, []uint64{2, 3}, [2]uint64{1, 0}},
		"but against orphans":  {[]plane.Ready{large, small, {ID: 3, Parent: 8}}, []uint64{2}, [2]uint64{1, 0}},
		"not against shells": {[]plane.Ready{large, {ID: 2, Terminal: true, OnlyPeer: "a"}}, []uint64{2},
			[2]uint64{1, 0}},
		"not without a mount": {[]plane.Ready{{ID: 1, CPUs: 2, OnDrive: true}}, nil, [2]uint64{0, 1}},
		"also beside a bound task": {[]plane.Ready{{ID: 3, CPUs: 2, OnlyPeer: "a"}, large, small}, nil,
			[2]uint64{3, 1}},
	} {
		reply := plane.Reply{
			Reports:  []plane.Report{newCandidate("a", 0, 0).Report, newCandidate("b", 0, 0).Report},
			Attempts: []plane.Attempt{{Peer: "a", PID: 7}, {Peer: "b"}},
			Schedule: plane.Schedule{Discipline: "fcfs"},
		}
		reply.Reports[0].Runtimes |= plane.Unmounted
		peers := Candidates(reply)

		var started []uint64
		for _, choice := range Plan(tc.work, peers, nil) {
			started = append(started, choice.Task)
		}
		keptFor := [2]uint64{peers[0].KeepsRoomFor(), peers[1].KeepsRoomFor()}
		if !slices.Equal(started, tc.started) || keptFor != tc.keptFor {
			t.Errorf("%s: %v start, and room is kept for %v", name, started, keptFor)
		}
	}
}

func TestKeptRoomMovesOnlyToPeerWithMuchYoungerTasks(t *testing.T) {
	const now = 1_000
	for name, tc := range map[string]struct {
		ages                   [2]int64 // of the task on a, and of that on b
		recorded               string
		wantKeeper, wantRecord string
	}{
		"the first choice":      {[2]int64{30, 20}, "", "b", "b"},
		"almost four times":     {[2]int64{79, 20}, "a", "a", ""},
		"four times":            {[2]int64{80, 20}, "a", "a", "b"},
		"the keeper is younger": {[2]int64{80, 20}, "b", "b", ""},
		"the keeper has gone":   {[2]int64{20, 30}, "c", "a", "a"},
	} {
		peers := Candidates(plane.Reply{
			Reports:  []plane.Report{newCandidate("a", 0, 0).Report, newCandidate("b", 0, 0).Report},
			Attempts: []plane.Attempt{{Peer: "a"}, {Peer: "b"}},
			Schedule: plane.Schedule{Discipline: "fcfs"},
			Room: plane.RoomFacts{
				Starts: []int64{now - tc.ages[0], now - tc.ages[1]},
				Kept:   []plane.KeptRoom{{ID: 1, Peer: tc.recorded, Since: now}},
			},
		})

		Plan([]plane.Ready{{ID: 1, CPUs: 2}}, peers, nil)

		var gotKeeper, gotRecord string
		for _, p := range peers {
			if p.KeepsRoomFor() == 1 {
				gotKeeper += p.Peer
			}
			if op := p.RoomOp(time.Unix(0, now)); op != nil {
				gotRecord += op.Peer
			}
		}
		if gotKeeper != tc.wantKeeper || gotRecord != tc.wantRecord {
			t.Errorf("%s: %q keeps the room, and %q is recorded", name, gotKeeper, gotRecord)
		}
	}
}

func TestFairShareCountsCPUsNotTasks(t *testing.T) {
	work := tasksOwnedBy("ab")
	running := tasksOwnedBy("abb")
	for i := range running {
		running[i].State = plane.TaskRunning
	}
	running[0].CPUs = 3

	p := newCandidate("a", 1, 0)
	p.Runtimes |= plane.WholeSandbox
	plan := Plan([]plane.Ready{work[0].Ready(), work[1].Ready()}, []CandidatePeer{p}, nil, running...)
	if len(plan) != 1 || plan[0].Task != work[1].ID {
		t.Errorf("%+v: the member with two small tasks has fewer CPUs", plan)
	}
}

// A peer that pauses gets the same tasks in the plans of earlier versions, which do not know its bit.
func TestPausingPeerGetsOnlyConfidentialTasks(t *testing.T) {
	p := newCandidate("a", 0, 0)
	p.Runtimes |= plane.OnlyConfidential
	legacy := CandidatePeer{Report: p.ForEarlierVersions()}
	legacy.Runtimes &^= plane.OnlyConfidential

	for _, p := range []CandidatePeer{p, legacy} {
		if !p.Refuses(plane.Ready{Runtime: "auto", OnlyPeer: "a"}) || p.Refuses(plane.Ready{OnlyPeer: "a"}) {
			t.Errorf("%+v", p)
		}
	}
}

func TestUsedReservationsCountOnceTowardsAnEmptyPeer(t *testing.T) {
	peer := newCandidate("a", 0, 0)
	peer.Memory = 1 * gib
	peer.TaskMemory.UsedReserved = 3 * gib

	for memory, want := range map[int64]bool{4 * gib: true, 5 * gib: false} {
		if got := peer.FitsWhenEmpty(plane.Ready{Memory: memory, Reserves: true}); got != want {
			t.Errorf("a task of %d GiB fits on an empty peer with 4 GiB: got %v, want %v", memory/gib, got, want)
		}
	}
}
