package control

import (
	"context"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// retry runs a failed or cancelled task again. Unless req.Now is set, the task waits for the tasks that it follows. The
// error is fault.Refused if it cannot.
func (t *taskHandler) retry(ctx context.Context, req TaskName) (Done, error) {
	task, err := t.find(ctx, req.ID)
	if err != nil {
		return Done{}, err
	}

	if req.Now {
		_, err = t.log.propose(ctx, &plane.Retry{ID: task.ID})
	} else {
		err = t.requeue(ctx, task)
	}

	doc := Done{Schema: Schema, Name: taskID(task.ID)}
	if fault.KindOf(err) == fault.Refused {
		return doc, fault.Advise(err, "repeat this when the earlier tasks have succeeded, or run it anyway: "+
			"dfsctl task retry --now %d", task.ID)
	}
	return doc, adviseTaskInfo(task.ID, err)
}

// requeue proposes a Requeue op. Below level.TrueResults there is only Retry, which starts the task at once.
func (t *taskHandler) requeue(ctx context.Context, task plane.Task) error {
	_, err := t.log.propose(ctx, &plane.Requeue{ID: task.ID})
	if fault.KindOf(err) != fault.Unsupported {
		return err
	}

	// The answer stays true until the op arrives, because a task that has succeeded never runs again.
	if err := t.checkDependenciesDone(ctx, task); err != nil {
		return err
	}
	_, err = t.log.propose(ctx, &plane.Retry{ID: task.ID})
	return err
}

// checkDependenciesDone returns fault.Refused unless all tasks that task follows are known to have succeeded.
func (t *taskHandler) checkDependenciesDone(ctx context.Context, task plane.Task) error {
	if task.HasStarted() {
		return nil
	}

	for _, id := range task.After {
		_, err := t.find(ctx, taskID(id))
		if fault.KindOf(err) == fault.NotExist {
			return fault.New("task retry", fault.Refused, "task %d, which it follows, has left the history", id)
		} else if err != nil {
			return err
		}
	}
	for _, first := range task.AfterBatches {
		_, err := newDependencyResolver(t).openParts(ctx, taskID(first))
		if fault.KindOf(err) == fault.NotExist {
			return fault.New("task retry", fault.Refused, "task %d, which it follows, has left the history", first)
		} else if err != nil {
			return fault.Wrap("task retry", err)
		}
	}

	task.Waits = plane.ForDependency
	reasons, err := t.prerequisites(ctx, task)
	if err != nil || len(reasons) == 0 {
		return err
	}
	return fault.New("task retry", fault.Refused, "%s; it can wait again only when all peers are updated", reasons[0])
}
