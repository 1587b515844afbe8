package control

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// opCountingLog counts the accepted ops.
type opCountingLog struct {
	link.State
	ops atomic.Int64
}

func (l *opCountingLog) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	res, err := l.State.Propose(ctx, op)
	if err == nil {
		l.ops.Add(1)
	}
	return res, err
}

func TestCancelAllUsesFewOpsAndOnlyOwnTasks(t *testing.T) {
	for _, tc := range []struct{ tasks, bytes, ops int }{{1000, 1, 1}, {200, 15_000, 2}} {
		log := &opCountingLog{State: newTestPeer(t)}
		s := New(log, nil)
		batch := Batch{Tasks: make([]BatchTask, tc.tasks+1)}
		for i := range batch.Tasks {
			batch.Tasks[i].Command = []string{"echo", strings.Repeat("x", tc.bytes)}
		}
		ids := must[Submitted](t)(s.submitter.batch(t.Context(), batch)).IDs
		log.ops.Store(0)

		stranger := asMember(t.Context(), plane.MemberOwner(1000))
		must[Done](t)(s.tasks.cancelAll(stranger, TaskSet{IDs: ids}))
		must[Done](t)(s.tasks.cancelAll(t.Context(), TaskSet{IDs: ids[:tc.tasks]}))
		ended := must[Ended](t)(s.tasks.awaitAnyEnded(t.Context(), TaskSet{IDs: append(ids, "1")}))
		if len(ended.Tasks) != tc.tasks || len(ended.Forgotten) != 1 || log.ops.Load() != int64(tc.ops) {
			t.Errorf("%+v: %d ended by %d ops, %q forgotten", tc, len(ended.Tasks), log.ops.Load(), ended.Forgotten)
		}
		if ended = must[Ended](t)(s.tasks.awaitAnyEnded(stranger, TaskSet{IDs: ids})); len(ended.Tasks) > 0 {
			t.Errorf("a member sees %d tasks of others", len(ended.Tasks))
		}
	}
}

func TestClosedBatchGetsNoMoreTasks(t *testing.T) {
	s := New(newTestPeer(t), nil)
	ctx := t.Context()
	batchPart := func(name uint64) Batch {
		env := plane.RunOptions{Batch: plane.BatchName{Random: name, Size: 9}}.Variables(nil)
		return Batch{Tasks: []BatchTask{{TaskAsk: TaskAsk{Command: []string{"true"}, Env: env}}}}
	}

	firstTask := TaskName{ID: must[Submitted](t)(s.submitter.batch(ctx, batchPart(1))).IDs[0]}
	if _, err := s.tasks.closeBatch(asMember(ctx, plane.MemberOwner(1000)), firstTask); err == nil {
		t.Error("a member has closed the batch of another")
	}

	op := must[*plane.Submit](t)(s.submitter.buildSubmitOp(ctx, batchPart(1).Tasks[0].TaskAsk,
		s.submitter.newLanguageChooser()))
	late := must[Submitted](t)(s.tasks.submitUnlessClosed(ctx, batchKeyOf(op.Owner, &op.Tasks[0]),
		func() (Submitted, error) {
			must[Done](t)(s.tasks.closeBatch(ctx, firstTask))
			return s.submitter.propose(ctx, op)
		}))

	if task := must[plane.Task](t)(s.tasks.find(ctx, late.IDs[0])); task.State != plane.TaskCancelled {
		t.Errorf("a part that was under way is %s", task.State)
	}
	if _, err := s.submitter.batch(ctx, batchPart(1)); fault.KindOf(err) != fault.Stale {
		t.Errorf("a later part: %v", err)
	}
	must[Submitted](t)(s.submitter.batch(ctx, batchPart(2)))
}
