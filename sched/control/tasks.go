package control

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

// taskHandler shows, awaits and changes tasks that were submitted.
type taskHandler struct {
	log     stateClient
	topics  *topicWatcher
	secrets secretStore // nil: this peer runs no tasks
	signals *signalSender
	closed  closedBatches
}

// secretStore keeps on this peer the parts of confidential tasks that must not enter the log. *worker.Worker is one.
type secretStore interface {
	SaveSecret(worker.Secret) (name string, err error)
	Secret(name string) (worker.Secret, error)
	DeleteSecret(name string)
	SecretsOlderThan(age time.Duration) (names []string)
}

func (t *taskHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "task/info", t.info)
	handle(mux, "task/list", t.list)
	handle(mux, "task/history", t.history)
	handle(mux, "task/stats", t.stats)
	handle(mux, "task/wait", t.wait)
	handle(mux, "task/cancel", t.cancel)
	handleRaw(mux, "task/attach", t.attach)
	handle(mux, "task/retry", t.retry)
	handle(mux, "task/move", t.move)
	handle(mux, "task/siblings", t.siblings)
	handle(mux, "task/ended", t.awaitAnyEnded)
	handle(mux, "task/cancel-all", t.cancelAll)
	handle(mux, "task/close-batch", t.closeBatch)
	handle(mux, link.SidecarVerb+"close-batch", t.closeHere)
}

// find returns a task by its id or the beginning of its id. The error is of kind fault.NotExist, or fault.Invalid if
// several ids begin like that.
func (t *taskHandler) find(ctx context.Context, text string) (plane.Task, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return plane.Task{}, fault.New("task", fault.Invalid, "%q is not the id of a task", text)
	}

	r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: id})
	if err == nil || fault.KindOf(err) != fault.NotExist {
		return firstTask(r.Tasks), err
	}

	var found []plane.Task
	if err := t.forEachTask(ctx, 0, func(x plane.Task) {
		if strings.HasPrefix(taskID(x.ID), text) {
			found = append(found, x)
		}
	}); err != nil {
		return plane.Task{}, err
	}

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return plane.Task{}, fault.Advise(fault.New("task", fault.NotExist, "%s", text), "dfsctl task list")
	}
	return plane.Task{}, fault.New("task", fault.Invalid, "%s begins the ids of %d tasks", text, len(found))
}

// forEachTask calls fn with all tasks that the caller can see, from the given id on.
func (t *taskHandler) forEachTask(ctx context.Context, from uint64, fn func(plane.Task)) error {
	for {
		r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskTasks, From: from})
		if err != nil {
			return err
		}
		for _, x := range r.Tasks {
			if isVisible(ctx, &x) {
				fn(x)
			}
			from = x.ID + 1
		}
		if !r.More {
			return nil
		}
	}
}

// describe returns the TaskInfo of x. For a confidential task, only the submitting peer can add the secret fields.
func (t *taskHandler) describe(x plane.Task) TaskInfo {
	if x.Private != "" && t.secrets != nil && x.Home == t.log.Self() {
		if secret, err := t.secrets.Secret(x.Private); err == nil {
			x.Name = secret.Spec.Name
			x.Function = secret.Spec.Function
			x.Command = secret.Spec.Command
			x.Runtime = secret.Spec.Runtime
			x.Env = secret.Spec.Env
			// The secret has the ending of the last attempt that ended by itself.
			if secret.Ending != nil && x.State.Ended() && x.Cause == plane.Exited {
				x.Ending = *secret.Ending
			}
		}
	}
	return describeTask(x)
}

// describeWithSchema is like describe, but also sets Schema, as a top-level answer needs.
func (t *taskHandler) describeWithSchema(x plane.Task) TaskInfo {
	doc := t.describe(x)
	doc.Schema = Schema
	return doc
}

func (t *taskHandler) info(ctx context.Context, a TaskName) (TaskInfo, error) {
	x, err := t.find(ctx, a.ID)
	if err != nil {
		return TaskInfo{}, err
	}
	doc := t.describeWithSchema(x)
	if x.State == plane.TaskPending {
		doc.Reasons, err = t.pendingReasons(ctx, x)
	}
	return doc, err
}

// list returns the tasks that have not ended, the oldest first.
func (t *taskHandler) list(ctx context.Context, a TaskPage) (Tasks, error) {
	doc := Tasks{Schema: Schema, Tasks: []TaskInfo{}}
	err := t.forEachTask(ctx, 0, func(x plane.Task) {
		switch {
		case x.State.Ended():
		case a.Limit > 0 && uint64(len(doc.Tasks)) == a.Limit:
			doc.More = true
		default:
			doc.Tasks = append(doc.Tasks, t.describe(x))
		}
	})
	return doc, err
}

// wait returns a task once it has ended.
func (t *taskHandler) wait(ctx context.Context, a TaskName) (TaskInfo, error) {
	waitCtx, cancel := withClientTimeout(ctx, a.Timeout)
	defer cancel()

	id, err := strconv.ParseUint(a.ID, 10, 64)
	var x plane.Task
	if err == nil {
		x, err = t.awaitEnded(waitCtx, id)
	}
	if err != nil && waitCtx.Err() == nil { // a.ID may be a prefix, or this replica may not know the task yet
		if x, err = t.find(ctx, a.ID); err != nil {
			return TaskInfo{}, err
		}
		x, err = t.awaitEnded(waitCtx, x.ID)
	}

	if fault.KindOf(err) == fault.Timeout {
		err = fault.Advise(fault.New("task wait", fault.Timeout, "%s has not ended", a.ID), "dfsctl task why %s", a.ID)
	}
	return t.describeWithSchema(x), err
}

// awaitEnded waits until a task has ended, and returns it. It reads the local replica, so that waiting clients cost the
// cluster nothing. But a user may have run "dfsctl task retry" a moment ago, while the replica still shows the old
// failure. So if the first read shows a failed or cancelled task, awaitEnded reads again with a quorum.
func (t *taskHandler) awaitEnded(ctx context.Context, id uint64) (x plane.Task, err error) {
	var firstErr error // error of the first read; after errors of later reads, awaitEnded keeps waiting
	polled := false
	err = t.topics.waitUntil(ctx, plane.TopicTask(id), func(ctx context.Context) (bool, error) {
		r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: id}, false)
		if x = firstTask(r.Tasks); err == nil && x.State.Ended() && x.State != plane.TaskDone && !polled {
			r, err = t.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: id})
			x = firstTask(r.Tasks)
		}
		if err != nil && !polled {
			firstErr = err
			return true, nil
		}
		polled = true
		return err == nil && x.State.Ended(), err
	})
	return x, cmp.Or(firstErr, err)
}

// awaitState waits until wanted accepts the state of a task, and returns the task.
func (t *taskHandler) awaitState(
	ctx context.Context, id uint64, wanted func(plane.TaskState) bool,
) (x plane.Task, err error) {
	err = t.topics.waitUntil(ctx, plane.TopicTask(id), func(ctx context.Context) (bool, error) {
		r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: id}, false)
		x = firstTask(r.Tasks)
		return err == nil && wanted(x.State), err
	})
	return x, err
}

// cancel ends a task. The program gets TERM, and KILL if it does not end in time. cancel returns when all processes of
// the task have ended. With a.Now it returns as soon as the cancellation is in the log.
func (t *taskHandler) cancel(ctx context.Context, a TaskName) (TaskInfo, error) {
	x, err := t.find(ctx, a.ID)
	if err != nil {
		return TaskInfo{}, err
	}

	timeout := a.Timeout
	if a.Grace != nil && x.State == plane.TaskRunning {
		t.signals.setGrace(ctx, x.ID, *a.Grace)
		timeout = max(timeout, *a.Grace+opTimeout)
	}

	opCtx, cancel := withTimeoutOrDefault(ctx, timeout)
	defer cancel()
	res, err := t.log.proposeUntilKnown(opCtx, &plane.Cancel{ID: x.ID})
	if err != nil {
		return TaskInfo{}, err
	}

	if x.State.Ended() {
		return TaskInfo{}, alreadyEndedError(x)
	}
	if a.Now {
		return t.describeWithSchema(x), nil
	}

	x, err = t.awaitState(opCtx, x.ID, plane.TaskState.Ended)
	// Repeat means that the task ended after find, or that an earlier try of this op cancelled it.
	if err == nil && res.Outcome == plane.Repeat && x.State != plane.TaskCancelled {
		err = alreadyEndedError(x)
	}
	return t.describeWithSchema(x), err
}

func alreadyEndedError(x plane.Task) error {
	return adviseTaskInfo(x.ID, fault.New("task cancel", fault.Conflict, "%d had ended: %s", x.ID, x.State))
}

func (t *taskHandler) retry(ctx context.Context, a TaskName) (Done, error) {
	x, err := t.find(ctx, a.ID)
	if err == nil {
		_, err = t.log.propose(ctx, &plane.Retry{ID: x.ID})
		err = adviseTaskInfo(x.ID, err)
	}
	return Done{Schema: Schema, Name: taskID(x.ID)}, err
}

func (t *taskHandler) move(ctx context.Context, a TaskMove) (Done, error) {
	peer, err := t.log.findMember(ctx, "task move", a.Peer)
	if err != nil {
		return Done{}, err
	}
	x, err := t.find(ctx, a.ID)
	if err == nil {
		_, err = t.log.propose(ctx, &plane.Move{ID: x.ID, Peer: peer})
		err = adviseTaskInfo(x.ID, err)
	}
	return Done{Schema: Schema, Name: taskID(x.ID)}, err
}
