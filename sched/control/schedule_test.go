package control

import (
	"slices"
	"testing"

	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

// submitAs submits count tasks like spec, and returns the ID of the first.
func submitAs(t *testing.T, peer *linktest.Peer, owner string, count int, spec plane.Spec) uint64 {
	t.Helper()
	spec.Name = "x"
	spec.Runtime = "native"
	spec.Home = "host-a"
	spec.Command = []string{"x"}
	return mustPropose(t, peer, &plane.Submit{Owner: owner, Tasks: slices.Repeat([]plane.Spec{spec}, count)}).ID
}

func startTask(t *testing.T, peer *linktest.Peer, id uint64) {
	t.Helper()
	session := mustPropose(t, peer, &plane.Open{TTL: int64(plane.TTLMax)}).ID
	take := &plane.Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}
	if mustPropose(t, peer, take).Tokens[0] == 0 {
		t.Fatalf("task %d cannot be taken", id)
	}
}

func TestQueueAndWhyUseTheSchedulersOrder(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	bob := submitAs(t, peer, plane.MemberOwner(1001), 200, plane.Spec{})
	ann := submitAs(t, peer, plane.MemberOwner(1000), 1, plane.Spec{})
	startTask(t, peer, bob)

	next := must[RunQueue](t)(s.schedule.runQueue(t.Context(), struct{}{})).Next
	if want := []string{taskID(ann), taskID(bob + 1), taskID(bob + 2)}; !slices.Equal(next[:3], want) {
		t.Errorf("the queue begins with %v, want %v", next[:3], want)
	}

	for id, want := range map[uint64]string{
		ann:       "it is first in the queue",
		bob + 1:   "1 task is ahead of it in the queue",
		bob + 199: "199 tasks are ahead of it in the queue",
	} {
		req := WhyAsk{TaskName: TaskName{ID: taskID(id)}, CountAhead: true}
		if got := must[TaskInfo](t)(s.tasks.why(t.Context(), req)).Reasons[0]; got != want {
			t.Errorf("task %d: %q, want %q", id, got, want)
		}
	}
}
