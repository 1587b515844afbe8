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

// opCountingLog counts the accepted ops. If earlierLevel is set, it refuses CancelAll as a cluster of an earlier level
// does.
type opCountingLog struct {
	link.State
	earlierLevel bool
	ops          atomic.Int64
}

func (l *opCountingLog) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if _, is := op.(*plane.CancelAll); is && l.earlierLevel {
		return plane.Result{}, fault.New("plane", fault.Unsupported, "")
	}
	res, err := l.State.Propose(ctx, op)
	if err == nil {
		l.ops.Add(1)
	}
	return res, err
}

func TestCancelAllUsesFewOpsAndOnlyOwnTasks(t *testing.T) {
	for _, c := range []struct {
		old               bool
		tasks, bytes, ops int
	}{{false, 1000, 1, 1}, {false, 200, 15_000, 2}, {true, 300, 1, 300}} {
		l := &opCountingLog{State: newTestPeer(t), earlierLevel: c.old}
		s := New(l, nil)
		b := Batch{Tasks: make([]BatchTask, c.tasks+1)}
		for i := range b.Tasks {
			b.Tasks[i].Command = []string{"echo", strings.Repeat("x", c.bytes)}
		}
		ids := must[Submitted](t)(s.submitter.batch(t.Context(), b)).IDs
		l.ops.Store(0)

		stranger := asMember(t.Context(), plane.MemberOwner(1000))
		must[Done](t)(s.tasks.cancelAll(stranger, TaskSet{IDs: ids}))
		must[Done](t)(s.tasks.cancelAll(t.Context(), TaskSet{IDs: ids[:c.tasks]}))
		doc := must[Ended](t)(s.tasks.awaitAnyEnded(t.Context(), TaskSet{IDs: append(ids, "1")}))
		if len(doc.Tasks) != c.tasks || len(doc.Forgotten) != 1 || l.ops.Load() != int64(c.ops) {
			t.Errorf("%+v: %d ended by %d ops, %q forgotten", c, len(doc.Tasks), l.ops.Load(), doc.Forgotten)
		}
		if doc = must[Ended](t)(s.tasks.awaitAnyEnded(stranger, TaskSet{IDs: ids})); len(doc.Tasks) > 0 {
			t.Errorf("a member sees %d tasks of others", len(doc.Tasks))
		}
	}
}

func TestClosedBatchGetsNoMoreTasks(t *testing.T) {
	s := New(newTestPeer(t), nil)
	ctx := t.Context()
	part := func(name uint64) Batch {
		env := plane.RunOptions{Batch: plane.BatchName{Random: name, Size: 9}}.Variables(nil)
		return Batch{Tasks: []BatchTask{{TaskAsk: TaskAsk{Command: []string{"true"}, Env: env}}}}
	}

	one := TaskName{ID: must[Submitted](t)(s.submitter.batch(ctx, part(1))).IDs[0]}
	if _, err := s.tasks.closeBatch(asMember(ctx, plane.MemberOwner(1000)), one); err == nil {
		t.Error("a member has closed the batch of another")
	}

	op := must[*plane.Submit](t)(s.submitter.buildSubmitOp(ctx, part(1).Tasks[0].TaskAsk,
		s.submitter.newLanguageChooser()))
	late := must[Submitted](t)(s.tasks.submitUnlessClosed(ctx, op,
		func(context.Context, *plane.Submit) (Submitted, error) {
			must[Done](t)(s.tasks.closeBatch(ctx, one))
			return s.submitter.propose(ctx, op)
		}))

	if x := must[plane.Task](t)(s.tasks.find(ctx, late.IDs[0])); x.State != plane.TaskCancelled {
		t.Errorf("a part that was under way is %s", x.State)
	}
	if _, err := s.submitter.batch(ctx, part(1)); fault.KindOf(err) != fault.Stale {
		t.Errorf("a later part: %v", err)
	}
	must[Submitted](t)(s.submitter.batch(ctx, part(2)))
}
