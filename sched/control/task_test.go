package control

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// A batch is split into as many ops as it needs, however long its paths are.
func TestBatchWithLongPathsIsSubmittedWhole(t *testing.T) {
	s := startService(t, newTestPeer(t))
	dir := "/" + strings.Repeat("d", 500)
	b := Batch{Tasks: make([]BatchTask, plane.TasksAtOnce)}
	for i := range b.Tasks {
		b.Tasks[i].TaskAsk = TaskAsk{Command: []string{"true"}, Dir: dir, Out: dir, Mount: dir}
	}

	doc, err := s.submitter.batch(t.Context(), b)
	if err != nil || len(doc.IDs) != len(b.Tasks) {
		t.Errorf("%d of %d, %v", len(doc.IDs), len(b.Tasks), err)
	}
}

// If a task of a batch is invalid, none is submitted.
func TestBatchIsAllOrNothing(t *testing.T) {
	s := startService(t, newTestPeer(t))
	good := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}}}
	bad := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}, Runtime: "java"}}

	_, err := s.submitter.batch(t.Context(), Batch{Tasks: []BatchTask{good,
		{TaskAsk: TaskAsk{Command: []string{"x"}, Key: "k"}}, bad}})
	if fault.KindOf(err) != fault.Invalid || !strings.Contains(err.Error(), "task 3 of the batch") {
		t.Error(err)
	}
	if doc, err := s.tasks.list(t.Context(), TaskPage{}); err != nil || len(doc.Tasks) > 0 {
		t.Error(doc, err)
	}
}

func TestTaskListHonorsLimit(t *testing.T) {
	s := startService(t, newTestPeer(t))
	one := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}}}
	if _, err := s.submitter.batch(t.Context(), Batch{Tasks: []BatchTask{one, one, one}}); err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[uint64]int{0: 3, 2: 2, 3: 3} {
		doc, err := s.tasks.list(t.Context(), TaskPage{Limit: limit})
		if err != nil || len(doc.Tasks) != want || doc.More != (want < 3) {
			t.Errorf("limit %d: %d tasks, more %v, %v", limit, len(doc.Tasks), doc.More, err)
		}
	}
}

// The history finds the selected tasks even if many others have ended since.
func TestHistoryFindsOldTasks(t *testing.T) {
	l := newTestPeer(t)
	s := startService(t, l)
	session := mustPropose(t, l, &plane.Open{TTL: int64(plane.TTLMax)}).ID
	run := func(name string, code int64) {
		id := mustPropose(t, l, &plane.Submit{
			Owner:   "ann",
			Program: []byte("x"),
			Tasks:   []plane.Spec{{Name: name, Runtime: "auto", Home: "host-a"}},
		}).ID
		token := mustPropose(t, l,
			&plane.Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		mustPropose(t, l, &plane.Finish{
			ID:      id,
			Token:   token,
			NoRetry: true,
			Ending:  plane.Ending{Cause: plane.Exited, ExitCode: code},
		})
	}

	run("a", 1)
	run("b", 1)
	for range defaultHistoryLimit {
		run("c", 0)
	}

	for _, x := range []struct {
		f    TaskFilter
		want string
	}{
		{TaskFilter{State: "failed"}, "ab"}, {TaskFilter{State: "failed", Limit: 1}, "b"},
		{TaskFilter{Limit: 3}, "ccc"}, {TaskFilter{Name: "a"}, "a"},
	} {
		got := ""
		doc, err := s.tasks.history(t.Context(), x.f)
		for _, t := range doc.Tasks {
			got += t.Name
		}
		if err != nil || got != x.want {
			t.Errorf("%+v: %q, want %q: %v", x.f, got, x.want, err)
		}
	}

	if _, err := s.tasks.history(t.Context(), TaskFilter{State: "over"}); fault.KindOf(err) != fault.Invalid {
		t.Error(err)
	}
}

// unreachableLog is a log whose cluster does not answer.
type unreachableLog struct{ link.Daemon }

func (c unreachableLog) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	if fresh {
		return plane.Reply{}, 0, fault.New("plane", fault.Unreachable, "cut off")
	}
	return c.Daemon.Ask(ctx, a, false)
}

// A task that has succeeded never runs again, so waiting for it costs no round through the cluster. One that has failed
// may run again without this peer's knowledge.
func TestWaitNeedsNoClusterOnlyForSucceededTask(t *testing.T) {
	l := newTestPeer(t)
	s := startService(t, l)
	ids := must[Submitted](t)(s.submitter.batch(t.Context(), Batch{Tasks: []BatchTask{
		{TaskAsk: TaskAsk{Command: []string{"true"}}},
		{TaskAsk: TaskAsk{Command: []string{"false"}}},
	}})).IDs
	session := must[plane.Result](t)(l.Propose(t.Context(), &plane.Open{TTL: int64(time.Minute)})).ID
	for i, text := range ids {
		id, _ := strconv.ParseUint(text, 10, 64)
		taken := must[plane.Result](t)(l.Propose(t.Context(), &plane.Take{
			Session: session,
			Peer:    "host-a",
			IDs:     []uint64{id},
			Why:     []string{""},
		}))
		must[plane.Result](t)(l.Propose(t.Context(), &plane.Finish{
			ID:     id,
			Token:  taken.Tokens[0],
			Ending: plane.Ending{Cause: plane.Exited, ExitCode: int64(i)},
		}))
	}

	alone := taskHandler{log: stateClient{State: unreachableLog{l}}, topics: s.tasks.topics}
	for _, w := range []*taskHandler{s.tasks, &alone} {
		if x := must[TaskInfo](t)(w.wait(t.Context(), TaskName{ID: ids[0]})); x.State != "done" {
			t.Error(x)
		}
	}
	if x := must[TaskInfo](t)(s.tasks.wait(t.Context(), TaskName{ID: ids[1]})); x.State != "failed" {
		t.Error(x)
	}
	if x, err := alone.wait(t.Context(), TaskName{ID: ids[1]}); fault.KindOf(err) != fault.Unreachable {
		t.Error(x, err)
	}
}

// The error for a claim beyond the bank's total names the command that raises the total.
func TestClaimBeyondBankSuggestsAddingResource(t *testing.T) {
	l := newTestPeer(t)
	s := startService(t, l)
	mustPropose(t, l, &plane.SetResource{Name: "gpu", Total: 8})
	for _, resource := range []string{"gpu", "licence"} {
		ask := TaskAsk{Command: []string{"true"}, Claims: map[string]int64{resource: 100}}
		_, err := s.submitter.submit(t.Context(), ask)
		if next := fault.NextStep(err); !strings.HasSuffix(next, "dfsctl bank resource "+resource+"=100") {
			t.Errorf("%v; next: %s", err, next)
		}
	}
	ask := TaskAsk{Command: []string{"true"}, Claims: map[string]int64{"gpu": 8}}
	if _, err := s.submitter.submit(t.Context(), ask); err != nil {
		t.Error(err)
	}
}
