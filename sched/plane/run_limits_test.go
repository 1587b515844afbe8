package plane

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/net/fault"
)

func newLimitsFixture(t *testing.T) (f *planeFixture, session uint64) {
	f = newFixture(t)
	f.raiseLevel(level.Level28)
	return f, f.openSession("host-a")
}

func (f *planeFixture) setLimit(account, resource string, most uint64) {
	f.t.Helper()
	f.mustPropose(&SetQuota{Account: account, Limits: []Limit{{Of: resource, Most: most}}})
}

// submitLike returns an op for n tasks with the limits and the login of spec.
func submitLike(owner string, n int, spec Spec) *Submit {
	spec.Name = "a"
	spec.Runtime = "auto"
	spec.Home = "host-a"
	return &Submit{Owner: owner, Program: []byte("x"), Tasks: slices.Repeat([]Spec{spec}, n)}
}

// takeRange proposes one Take for n consecutive tasks, and returns the number that it gets.
func (f *planeFixture) takeRange(session, first uint64, n int) (taken int) {
	f.t.Helper()
	op := &Take{Session: session, Peer: "host-a"}
	for i := range uint64(n) {
		op.Add(first+i, "", 0)
	}
	for _, token := range f.mustPropose(op).Tokens {
		if token != 0 {
			taken++
		}
	}
	return taken
}

func TestTwoPeersCannotShareAnOwnersLastCPU(t *testing.T) {
	f, hostA := newLimitsFixture(t)
	hostB := f.openSession("host-b")
	f.setLimit("user:ann", OfCPUs, 1)
	first := f.mustPropose(submitOpOf("ann", 2)).ID

	if f.take(hostA, first) == 0 || f.take(hostB, first+1) != 0 {
		t.Fatal("want only the first Take to succeed")
	}

	f.fireAlarm(hostA)
	if f.take(hostB, first+1) == 0 {
		t.Fatal("the attempt of a lost peer still counts")
	}
}

func TestEachLimitChoosesItsAccount(t *testing.T) {
	f, session := newLimitsFixture(t)
	f.setLimit("user:*", OfCPUs, 1)
	f.setLimit("user:*", OfTime, uint64(time.Hour))
	f.setLimit("user:*", OfDefaultMemory, 1<<30)
	f.setLimit("user:ann", OfCPUs, 3)
	f.setLimit("user:1000", OfTime, uint64(2*time.Hour))

	for _, tc := range []struct {
		owner, login string
		cpus         int
		time         time.Duration
	}{
		{MemberOwner(1000), "ann", 3, 2 * time.Hour},
		{MemberOwner(1001), "bob", 1, time.Hour},
		{"", "", 1, time.Hour},
	} {
		first := f.mustPropose(submitLike(tc.owner, 5, Spec{Login: tc.login, Timeout: int64(NoTimeout)})).ID
		if got := f.takeRange(session, first, 5); got != tc.cpus {
			t.Errorf("%q runs %d tasks, want %d", tc.login, got, tc.cpus)
		}
		if task := f.task(first); task.TimeLimit() != tc.time || task.MemoryLimit() != 1<<30 {
			t.Errorf("%q has %v and %d bytes, want %v and 1 GiB", tc.login, task.TimeLimit(), task.MemoryLimit(),
				tc.time)
		}
	}
}

func TestGPULimitLetsTasksWithoutGPUsPass(t *testing.T) {
	f, session := newLimitsFixture(t)
	f.setLimit("user:ann", OfGPUs, 1)
	first := f.mustPropose(submitLike("ann", 2, Spec{NoSandbox: true, GPUs: 1})).ID
	plain := f.mustPropose(submitOpOf("ann", 1)).ID

	op := &Take{Session: session, Peer: "host-a"}
	op.Add(first, "", 1)
	op.Add(first+1, "", 2)
	if tokens := f.mustPropose(op).Tokens; tokens[0] == 0 || tokens[1] != 0 {
		t.Fatalf("tokens %v, want only the first", tokens)
	}
	if got := f.readyTasks(); !slices.Equal(got, []uint64{plain}) {
		t.Errorf("the planner sees %v, want only %d", got, plain)
	}
}

func TestTaskThatCanNeverFitIsRefused(t *testing.T) {
	f, _ := newLimitsFixture(t)
	old := f.mustPropose(submitLike("ann", 1, Spec{CPUs: 3})).ID
	f.mustPropose(&Cancel{ID: old})
	f.setLimit("user:ann", OfCPUs, 2)
	f.setLimit("user:*", OfGPUs, 0)
	f.setLimit("user:*", OfTime, uint64(time.Hour))

	f.requireQuotaError("quota user:ann cpus: ", submitLike("ann", 1, Spec{CPUs: 3}))
	f.requireQuotaError("quota user:* gpus: ", submitLike("ann", 1, Spec{NoSandbox: true, GPUs: 1}))
	f.requireQuotaError("quota user:* time: ", submitLike("ann", 1, Spec{Timeout: int64(time.Hour) + 1}))
	f.requireQuotaError("quota user:ann cpus: ", &Requeue{ID: old})
	f.requireQuotaError("quota user:* time: ", &RetryWith{ID: old, CPUs: 2, Timeout: int64(2 * time.Hour)})
	f.mustPropose(&RetryWith{ID: old, CPUs: 2, Timeout: int64(time.Hour)})
}

func TestInvalidRunLimitsAreRefused(t *testing.T) {
	f, _ := newLimitsFixture(t)
	f.requireRefused(fault.Invalid, &SetQuota{Account: "peer:host-a", Limits: []Limit{{Of: OfCPUs, Most: 1}}})
	f.requireRefused(fault.Invalid, &SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfTime}}})
	f.requireRefused(fault.Invalid, &SetQuota{Account: "user:ann", Limits: []Limit{{Of: OfDefaultMemory, Most: 2}}})
}

// The usual case: an admin caps a sweep that already runs.
func TestNewLimitCountsRunningTasksAndHidesNoOthers(t *testing.T) {
	f, session := newLimitsFixture(t)
	sweep := f.mustPropose(submitOpOf("ann", TasksAtOnce)).ID
	rest := f.mustPropose(submitOpOf("ann", TasksAtOnce)).ID
	bob := f.mustPropose(submitOpOf("bob", 1)).ID
	f.takeRange(session, sweep, 3)

	f.setLimit("user:ann", OfCPUs, 2)
	if f.take(session, rest+TasksAtOnce-1) != 0 {
		t.Fatal("a task has started above the limit")
	}
	work, more, err := f.view().Work(false)
	if err != nil || more || len(work) != 1 || work[0].ID != bob {
		t.Fatalf("the planner sees %d tasks (more: %v, %v), want only Bob's", len(work), more, err)
	}

	f.mustPropose(&SetQuota{Account: "user:ann", Lift: []string{OfCPUs}})
	if !slices.Contains(f.change.Topics, TopicTasks) || f.readyTasks()[0] != sweep+3 {
		t.Errorf("the sweep does not continue: topics %v, first task %d", f.change.Topics, f.readyTasks()[0])
	}
}

func TestLoadsMatchTheRunningTasks(t *testing.T) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		f, session := newLimitsFixture(t)
		owners := []string{"ann", "bob", MemberOwner(1000)}
		var ids []uint64
		for _, owner := range owners {
			for cpus := range uint64(4) {
				ids = append(ids, f.mustPropose(submitLike(owner, 1, Spec{CPUs: cpus, Retries: 1})).ID)
			}
		}

		for step := range 200 {
			task := f.task(ids[random.IntN(len(ids))])
			ops := []Op{
				&Take{Session: session, Peer: "host-a", IDs: []uint64{task.ID}, Why: []string{""}},
				finishOp(task.ID, task.Token, 1),
				&Finish{ID: task.ID, Token: task.Token, GiveBack: true},
				&Cancel{ID: task.ID},
				&RetryWith{ID: task.ID, CPUs: random.Uint64N(4)},
				&Move{ID: task.ID, Peer: "host-a"},
				&SetDiscipline{Discipline: []string{"fcfs", "rr"}[random.IntN(2)]},
			}
			_, _ = f.propose(ops[random.IntN(len(ops))]) // many do not suit the task's state
			if step%20 == 19 {
				f.setLimit("user:*", OfCPUs, 2+random.Uint64N(4))
			}
			if step >= 19 {
				f.requireTrueLoads(ids)
			}
		}
	}
}

// requireTrueLoads compares the loads and the lists of ready tasks with the tasks' own records.
func (f *planeFixture) requireTrueLoads(ids []uint64) {
	f.t.Helper()
	cpus := map[string]uint64{}
	ready := 0
	for _, id := range ids {
		switch task := f.task(id); {
		case task.State == TaskRunning:
			cpus[UserAccount+OwnerName(task.Owner)] += task.Needs().CPUs
		case task.State == TaskPending && task.Waits == ForPeer:
			ready++
		}
	}

	loads, err := f.view().accountLoads()
	isWrong := func(l AccountLoad) bool { return l.CPUs != cpus[l.Account] }
	if err != nil || len(loads) != len(cpus) || slices.ContainsFunc(loads, isWrong) {
		f.t.Fatalf("loads %v (%v), want %v", loads, err, cpus)
	}
	if got := f.countRecords(key(keyReady)); got != ready {
		f.t.Fatalf("%d tasks are listed as ready, want %d", got, ready)
	}
}
