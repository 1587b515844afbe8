package control

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

func TestAfterBatchWaitsForWholeBatch(t *testing.T) {
	cluster := linktest.New(t)
	s := startService(t, cluster.Peer("host-a"))
	ctx := t.Context()
	var wg sync.WaitGroup
	wg.Go(func() { cluster.RunAlarms(ctx) })
	t.Cleanup(wg.Wait)

	submitPart := func() []string {
		env := plane.RunOptions{Batch: plane.BatchName{Random: 1, Size: 4}}.Variables(nil)
		task := BatchTask{TaskAsk: TaskAsk{Command: []string{"true"}, Env: env}}
		return must[Submitted](t)(s.submitter.batch(ctx, Batch{Tasks: []BatchTask{task, task}})).IDs
	}
	ids := submitPart()
	merge := TaskAsk{Command: []string{"merge"}, AfterBatch: ids[1:]}
	checkSubmitFails := func(req TaskAsk, text string) {
		t.Helper()
		_, err := s.submitter.submit(ctx, req)
		if err == nil || !strings.Contains(err.Error()+fault.NextStep(err), text) {
			t.Errorf("%v; want %q", err, text)
		}
	}
	checkSubmitFails(merge, "2 of the batch's 4 tasks are not submitted")

	ids = append(ids, submitPart()...)
	follower := TaskName{ID: must[Submitted](t)(s.submitter.submit(ctx, merge)).IDs[0]}
	if info := must[TaskInfo](t)(s.tasks.info(ctx, follower)); !strings.Contains(info.Reasons[0], "waits for 4 of") {
		t.Error(info.Reasons)
	}
	if _, err := newDependencyResolver(s.tasks).findParts(asMember(ctx, plane.MemberOwner(1000)), "--after-batch",
		ids[0]); fault.KindOf(err) != fault.NotExist {
		t.Errorf("a member follows the batch of another: %v", err)
	}

	for count, notes := range map[int]int{1: 1, 2: 0} {
		result := must[Submitted](t)(s.submitter.submit(ctx, TaskAsk{Command: []string{"true"}, After: ids[:count]}))
		if len(result.Notes) != notes || (notes > 0 && !strings.Contains(result.Notes[0], "--after-batch "+ids[0])) {
			t.Errorf("--after with %d ids: %q", count, result.Notes)
		}
	}
	checkSubmitFails(TaskAsk{Command: []string{"true"}, After: slices.Repeat(ids[:1], plane.AfterMax+1)},
		"--after-batch")

	must[TaskInfo](t)(s.tasks.cancel(ctx, TaskName{ID: ids[3]}))
	if info := must[TaskInfo](t)(s.tasks.wait(ctx, follower)); info.State != "cancelled" {
		t.Error(info)
	}
	if result := must[Siblings](t)(s.tasks.siblings(ctx, follower)); result.Tasks[0].Awaits == "" {
		t.Error("task retry --batch would start it early")
	}

	late := must[Submitted](t)(s.submitter.submit(ctx, merge))
	if want := "task retry --batch " + ids[3]; len(late.Notes) != 1 || !strings.Contains(late.Notes[0], want) {
		t.Errorf("a follower of a cancelled task has the notes %q, want %q", late.Notes, want)
	}
}
