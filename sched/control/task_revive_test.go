package control

import (
	"slices"
	"testing"

	"dfs/net/testenv"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

func TestReviveStopsWhenQueueIsFull(t *testing.T) {
	testenv.NeedAll(t, "it fills the queue")
	s := startService(t, linktest.New(t).Peer("host-a"))
	ctx := t.Context()
	submit := func(count int, after ...string) []string {
		task := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}, After: after}}
		return must[Submitted](t)(s.submitter.batch(ctx, Batch{Tasks: slices.Repeat([]BatchTask{task}, count)})).IDs
	}
	first := TaskName{ID: submit(1)[0]}
	must[TaskInfo](t)(s.tasks.cancel(ctx, first))
	followers := submit(7, first.ID)
	must[Retried](t)(s.submitter.retry(ctx, TaskRetry{TaskName: first}))
	const free = 4
	submit(plane.TasksMax - 1 - free)

	got := must[Revived](t)(s.tasks.revive(ctx, TaskSet{IDs: []string{first.ID}}))

	if !slices.Equal(got.IDs, followers[:free]) {
		t.Errorf("%v are revived, want %v", got.IDs, followers[:free])
	}
	if got.OverQuota == "" {
		t.Error("the answer does not say that followers stay cancelled")
	}
}
