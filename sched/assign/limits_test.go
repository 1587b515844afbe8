package assign

import (
	"slices"
	"testing"

	"dfs/sched/plane"
)

func TestPlanStaysWithinEachOwnersLimits(t *testing.T) {
	ann := plane.Headroom{Owner: 1, CPUs: 2}
	tasks := []plane.Ready{
		{ID: 1, Headroom: ann},
		{ID: 2, Headroom: ann, CPUs: 2}, // it would keep the peer's remaining slots
		{ID: 3, Headroom: ann},
		{ID: 4, Headroom: ann},
		{ID: 5},
	}
	peers := []CandidatePeer{newCandidate("host-a", 0, 0)}
	peers[0].Slots = 3
	peers[0].Capacity = 3

	plan := Plan(tasks, peers, nil)
	var got []uint64
	for _, assignment := range plan {
		got = append(got, assignment.Task)
	}
	if want := []uint64{1, 3, 5}; !slices.Equal(got, want) {
		t.Errorf("planned %v, want %v", got, want)
	}
	if task := peers[0].KeepsRoomFor(); task != 0 {
		t.Errorf("the peer keeps room for task %d", task)
	}

	if !ExhaustsLimits(tasks[:4], plan) {
		t.Error("Ann may start more after the plan")
	}
	if ExhaustsLimits(tasks, plan) || ExhaustsLimits(tasks[:4], plan[:1]) {
		t.Error("the limits count as exhausted although an owner has room")
	}
}
