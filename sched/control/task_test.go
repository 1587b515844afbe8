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
	batch := Batch{Tasks: make([]BatchTask, plane.TasksAtOnce)}
	for i := range batch.Tasks {
		batch.Tasks[i].TaskAsk = TaskAsk{Command: []string{"true"}, Dir: dir, Out: dir, Mount: dir}
	}

	submitted, err := s.submitter.batch(t.Context(), batch)
	if err != nil || len(submitted.IDs) != len(batch.Tasks) {
		t.Errorf("%d of %d, %v", len(submitted.IDs), len(batch.Tasks), err)
	}
}

// If a task of a batch is invalid, none is submitted.
func TestBatchIsAllOrNothing(t *testing.T) {
	s := startService(t, newTestPeer(t))
	valid := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}}}
	invalid := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}, Runtime: "java"}}

	_, err := s.submitter.batch(t.Context(), Batch{Tasks: []BatchTask{valid,
		{TaskAsk: TaskAsk{Command: []string{"x"}, Key: "k"}}, invalid}})
	if fault.KindOf(err) != fault.Invalid || !strings.Contains(err.Error(), "task 3 of the batch") {
		t.Error(err)
	}
	if list, err := s.tasks.list(t.Context(), TaskPage{}); err != nil || len(list.Tasks) > 0 {
		t.Error(list, err)
	}
}

func TestTaskListHonorsLimit(t *testing.T) {
	s := startService(t, newTestPeer(t))
	task := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}}}
	if _, err := s.submitter.batch(t.Context(), Batch{Tasks: []BatchTask{task, task, task}}); err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[uint64]int{0: 3, 2: 2, 3: 3} {
		list, err := s.tasks.list(t.Context(), TaskPage{Limit: limit})
		if err != nil || len(list.Tasks) != want || list.More != (want < 3) {
			t.Errorf("limit %d: %d tasks, more %v, %v", limit, len(list.Tasks), list.More, err)
		}
	}
}

// The history finds the selected tasks even if many others have ended since.
func TestHistoryFindsOldTasks(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	session := mustPropose(t, peer, &plane.Open{TTL: int64(plane.TTLMax)}).ID
	runTask := func(name string, code int64) {
		id := mustPropose(t, peer, &plane.Submit{
			Owner:   "ann",
			Program: []byte("x"),
			Tasks:   []plane.Spec{{Name: name, Runtime: "auto", Home: "host-a"}},
		}).ID
		token := mustPropose(t, peer,
			&plane.Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		mustPropose(t, peer, &plane.Finish{
			ID:      id,
			Token:   token,
			NoRetry: true,
			Ending:  plane.Ending{Cause: plane.Exited, ExitCode: code},
		})
	}

	runTask("a", 1)
	runTask("b", 1)
	for range defaultHistoryLimit {
		runTask("c", 0)
	}

	for _, tc := range []struct {
		filter TaskFilter
		want   string
	}{
		{TaskFilter{State: "failed"}, "ab"}, {TaskFilter{State: "failed", Limit: 1}, "b"},
		{TaskFilter{Limit: 3}, "ccc"}, {TaskFilter{Name: "a"}, "a"},
	} {
		got := ""
		history, err := s.tasks.history(t.Context(), tc.filter)
		for _, t := range history.Tasks {
			got += t.Name
		}
		if err != nil || got != tc.want {
			t.Errorf("%+v: %q, want %q: %v", tc.filter, got, tc.want, err)
		}
	}

	if _, err := s.tasks.history(t.Context(), TaskFilter{State: "over"}); fault.KindOf(err) != fault.Invalid {
		t.Error(err)
	}
}

// unreachableLog is a log whose cluster does not answer.
type unreachableLog struct{ link.Daemon }

func (l unreachableLog) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	if fresh {
		return plane.Reply{}, 0, fault.New("plane", fault.Unreachable, "cut off")
	}
	return l.Daemon.Ask(ctx, a, false)
}

// A task that has succeeded never runs again, so waiting for it costs no round through the cluster. One that has failed
// may run again without this peer's knowledge.
func TestWaitNeedsNoClusterOnlyForSucceededTask(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	ids := must[Submitted](t)(s.submitter.batch(t.Context(), Batch{Tasks: []BatchTask{
		{TaskAsk: TaskAsk{Command: []string{"true"}}},
		{TaskAsk: TaskAsk{Command: []string{"false"}}},
	}})).IDs
	session := must[plane.Result](t)(peer.Propose(t.Context(), &plane.Open{TTL: int64(time.Minute)})).ID
	for i, text := range ids {
		id, _ := strconv.ParseUint(text, 10, 64)
		taken := must[plane.Result](t)(peer.Propose(t.Context(), &plane.Take{
			Session: session,
			Peer:    "host-a",
			IDs:     []uint64{id},
			Why:     []string{""},
		}))
		must[plane.Result](t)(peer.Propose(t.Context(), &plane.Finish{
			ID:     id,
			Token:  taken.Tokens[0],
			Ending: plane.Ending{Cause: plane.Exited, ExitCode: int64(i)},
		}))
	}

	cutOff := taskHandler{log: stateClient{State: unreachableLog{peer}}, topics: s.tasks.topics}
	for _, handler := range []*taskHandler{s.tasks, &cutOff} {
		if info := must[TaskInfo](t)(handler.wait(t.Context(), TaskName{ID: ids[0]})); info.State != "done" {
			t.Error(info)
		}
	}
	if info := must[TaskInfo](t)(s.tasks.wait(t.Context(), TaskName{ID: ids[1]})); info.State != "failed" {
		t.Error(info)
	}
	if info, err := cutOff.wait(t.Context(), TaskName{ID: ids[1]}); fault.KindOf(err) != fault.Unreachable {
		t.Error(info, err)
	}
}

// The error for a claim beyond the bank's total names the command that raises the total.
func TestClaimBeyondBankSuggestsAddingResource(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	mustPropose(t, peer, &plane.SetResource{Name: "gpu", Total: 8})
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
