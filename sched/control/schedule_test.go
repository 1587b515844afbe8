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

func TestWhyNamesTheLimitAndTheParent(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	ann := plane.MemberOwner(1000)
	large := submitAs(t, peer, ann, 1, plane.Spec{Login: "ann", CPUs: 4})
	mustPropose(t, peer, &plane.SetQuota{Account: "user:*", Limits: []plane.Limit{{Of: plane.OfCPUs, Most: 2}}})
	parent := submitAs(t, peer, ann, 1, plane.Spec{Login: "ann", CPUs: 2})
	startTask(t, peer, parent)
	pid := must[plane.Task](t)(s.tasks.find(t.Context(), taskID(parent))).PID
	child := submitAs(t, peer, ann, 1, plane.Spec{Login: "ann", Parent: pid})

	for id, want := range map[uint64][]string{
		large: {"it needs 4 CPUs, more than the quota user:* cpus=2, so it waits until an admin raises that"},
		child: {
			"it needs 1 CPU, and its owner's tasks use 2 of the quota user:* cpus=2",
			"its parent, task " + taskID(parent) + ", holds 2 of these CPUs, and keeps them while it waits for a child",
		},
	} {
		reasons := must[TaskInfo](t)(s.tasks.info(asMember(t.Context(), ann), TaskName{ID: taskID(id)})).Reasons
		if got := reasons[:len(reasons)-1]; !slices.Equal(got, want) { // the last is about the peer
			t.Errorf("task %d: %q, want %q", id, got, want)
		}
	}
}
