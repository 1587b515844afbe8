package control

import (
	"slices"
	"strings"
	"testing"

	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

// The reasons name everything that a task waits for: earlier tasks, resources of the bank, and each peer's obstacles.
func TestPendingTaskListsAllReasonsToWait(t *testing.T) {
	cluster := linktest.New(t)
	hostA, hostB := cluster.Peer("host-a"), cluster.Peer("host-b")
	cluster.Peer("host-c") // has no sidecar
	s := startService(t, hostA)
	native := plane.Report{Slots: 1, Capacity: 1, Memory: 8 << 20, Runtimes: plane.RuntimesOf("native")}
	wasm := plane.Report{Slots: 1, Capacity: 1, Memory: 1 << 40, Runtimes: plane.RuntimesOf("wasm") | plane.Unmounted}
	if hostA.ReportCapacity(t.Context(), native) != nil || hostB.ReportCapacity(t.Context(), wasm) != nil {
		t.Fatal("peers cannot announce their capacity")
	}

	mustPropose(t, hostA, &plane.SetResource{Name: "gpu", Total: 2})
	mustPropose(t, hostA, &plane.SetResource{Name: "licence", Total: 1})
	session := mustPropose(t, hostA, &plane.Open{TTL: int64(plane.TTLMax)}).ID

	submit := func(op plane.Submit, specs ...plane.Spec) uint64 {
		for i := range specs {
			specs[i].Name, specs[i].Runtime, specs[i].Home, specs[i].Command = "x", "wasm", "host-a", []string{"x"}
		}
		op.Tasks = specs
		return mustPropose(t, hostA, &op).ID
	}
	take := func(id uint64) uint64 {
		return mustPropose(t, hostA,
			&plane.Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
	}

	allClaims := []plane.Amount{{Resource: "gpu", N: 2}, {Resource: "licence", N: 1}}
	holder := submit(plane.Submit{}, plane.Spec{Claims: allClaims})
	take(holder)
	retrying := submit(plane.Submit{}, plane.Spec{Retries: 1, Claims: allClaims[:1]})

	for _, tc := range []struct {
		id   uint64
		want []string
	}{
		{submit(plane.Submit{}, plane.Spec{Claims: allClaims, Memory: 16 << 20}),
			[]string{"it claims 2 gpu, and 0 are free: dfsctl bank state",
				"it claims 1 licence, and 0 are free: dfsctl bank state", "host-a: it cannot run wasm programs",
				"host-a: it has 8 MiB of memory for tasks, and the task needs 16", "host-b: it could run it"}},
		{submit(plane.Submit{}, plane.Spec{After: []uint64{holder, retrying}}),
			[]string{taskID(holder) + ", which is running", taskID(retrying) + ", which is pending",
				"host-a: it cannot run wasm programs", "host-a: it has 1 task, and capacity for 1",
				"host-b: it could run it"}},
		{submit(plane.Submit{AtOnce: 1}, plane.Spec{}, plane.Spec{}) + 1,
			[]string{"as many tasks of its array run as may at once",
				"host-a: it cannot run wasm programs", "host-a: it has 1 task, and capacity for 1",
				"host-b: it could run it"}},
		{submit(plane.Submit{}, plane.Spec{Dir: "/films"}), []string{"host-a: it cannot run wasm programs",
			"host-a: it has 1 task, and capacity for 1",
			"host-b: it has not mounted the drive, on which the task works"}},
		{submit(plane.Submit{}, plane.Spec{}), []string{"host-a: it cannot run wasm programs",
			"host-a: it has 1 task, and capacity for 1",
			"host-b: it is about to take it, or another that is before it"}},
	} {
		got := must[TaskInfo](t)(s.tasks.info(t.Context(), TaskName{ID: taskID(tc.id)})).Reasons
		want := append(tc.want, "host-c: it does not answer, is being emptied, or its control plane takes no tasks")
		if !slices.EqualFunc(got, want, strings.HasSuffix) {
			t.Errorf("%q,\nwant %q", got, want)
		}
	}
}

// A task that pauses after a failed attempt also names what else it would wait for.
func TestTaskInRetryBackoffListsOtherReasonsToo(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	mustPropose(t, peer, &plane.SetResource{Name: "gpu", Total: 1})
	session := mustPropose(t, peer, &plane.Open{TTL: int64(plane.TTLMax)}).ID
	claims := []plane.Amount{{Resource: "gpu", N: 1}}
	startAttempt := func() (id, token uint64) {
		id = mustPropose(t, peer, &plane.Submit{Tasks: []plane.Spec{{
			Name:    "x",
			Runtime: "auto",
			Home:    "host-a",
			Command: []string{"x"},
			Retries: 1,
			Claims:  claims,
		}}}).ID
		return id, mustPropose(t, peer, &plane.Take{
			Session: session,
			Peer:    "host-a",
			IDs:     []uint64{id},
			Why:     []string{""},
		}).Tokens[0]
	}

	id, token := startAttempt()
	mustPropose(t, peer, &plane.Finish{ID: id, Token: token, Ending: plane.Ending{Cause: plane.Exited, ExitCode: 1}})
	startAttempt()

	got := must[TaskInfo](t)(s.tasks.info(t.Context(), TaskName{ID: taskID(id)})).Reasons
	want := []string{"attempt 1 has failed; it rests 1s before the next",
		"it claims 1 gpu, and 0 are free: dfsctl bank state",
		"host-a: it does not answer, is being emptied, or its control plane takes no tasks"}
	if !slices.Equal(got, want) {
		t.Errorf("%q,\nwant %q", got, want)
	}
}

func TestReasonsNameKeptRoom(t *testing.T) {
	cluster := linktest.New(t)
	peer := cluster.Peer("host-a")
	s := startService(t, peer)
	if err := peer.ReportCapacity(t.Context(), plane.Report{Slots: 2, Capacity: 2, Runtimes: 1}); err != nil {
		t.Fatal(err)
	}

	var specs []plane.Spec
	for _, cpus := range []uint64{0, 3, 2, 0} {
		specs = append(specs, plane.Spec{Name: "x", Runtime: "auto", Home: "a", Command: []string{"x"}, CPUs: cpus})
	}
	first := mustPropose(t, peer, &plane.Submit{Tasks: specs}).ID
	session := mustPropose(t, peer, &plane.Open{TTL: int64(plane.TTLMax)}).ID
	mustPropose(t, peer, &plane.Take{Session: session, Peer: "host-a", IDs: []uint64{first}, Why: []string{""}})

	for i, want := range []string{"it fits no peer", "host-a reserves capacity for it",
		"it waits behind the large task " + taskID(first+2)} {
		got := must[TaskInfo](t)(s.tasks.info(t.Context(), TaskName{ID: taskID(first + 1 + uint64(i))})).Reasons
		if !strings.HasPrefix(got[0], want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
