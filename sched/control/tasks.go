package control

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

// taskHandler shows, awaits and changes tasks that were submitted.
type taskHandler struct {
	log           stateClient
	topics        *topicWatcher
	secrets       secretStore // nil: this peer runs no tasks
	signals       *signalSender
	logins        *memberLogins
	closedBatches sealedTaskBatches
}

// secretStore keeps on this peer the parts of confidential tasks that must not enter the log. *worker.Worker is one.
type secretStore interface {
	SaveSecret(worker.Secret) (name string, err error)
	Secret(name string) (worker.Secret, error)
	DeleteSecret(name string)
	SecretsOlderThan(age time.Duration) (names []string)
}

func (t *taskHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "task/info", t.why)
	handle(mux, "task/list", t.list)
	handle(mux, "task/history", t.history)
	handle(mux, "task/stats", t.stats)
	handle(mux, "task/usage", t.usage)
	handle(mux, "task/wait", t.wait)
	handle(mux, "task/cancel", t.cancel)
	handleRaw(mux, "task/attach", t.attach)
	handle(mux, "task/move", t.move)
	handle(mux, "task/revive", t.revive)
	handle(mux, "task/siblings", t.siblings)
	handle(mux, "task/ended", t.awaitAnyEnded)
	handle(mux, "task/cancel-all", t.cancelAll)
	handle(mux, "task/cancel-owner", t.cancelOwner)
	handle(mux, "task/close-batch", t.closeBatch)
	handle(mux, link.SidecarVerb+"close-batch", t.closeLocalBatch)
}

// find returns the task with an id. The error is of kind fault.NotExist, or fault.Invalid if text is no number.
func (t *taskHandler) find(ctx context.Context, text string) (plane.Task, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return plane.Task{}, fault.New("task", fault.Invalid, "%q is not the id of a task", text)
	}

	r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: id})
	if fault.KindOf(err) == fault.NotExist {
		return plane.Task{}, fault.Advise(fault.New("task", fault.NotExist, "%s", text), "dfsctl task list")
	}
	return firstTask(r.Tasks), err
}

// forEachTask calls fn with all tasks that the caller can see, from the given id on.
func (t *taskHandler) forEachTask(ctx context.Context, from uint64, fn func(plane.Task)) error {
	return t.forEachTaskOfAnybody(ctx, from, func(task plane.Task) {
		if isVisible(ctx, &task) {
			fn(task)
		}
	})
}

// forEachTaskOfAnybody is like forEachTask, but includes the tasks that the caller must not see.
func (t *taskHandler) forEachTaskOfAnybody(ctx context.Context, from uint64, fn func(plane.Task)) error {
	for {
		r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskTasks, From: from})
		if err != nil {
			return err
		}
		for _, task := range r.Tasks {
			fn(task)
			from = task.ID + 1
		}
		if !r.More {
			return nil
		}
	}
}

// describe returns the TaskInfo of task. For a confidential task, only the submitting peer can add the secret fields.
func (t *taskHandler) describe(task plane.Task) TaskInfo {
	if task.Private != "" && t.secrets != nil && task.Home == t.log.Self() {
		if secret, err := t.secrets.Secret(task.Private); err == nil {
			task.Spec = task.WithSecret(secret.Spec)
			// The secret has the ending of the last attempt that ended by itself.
			if secret.Ending != nil && task.State.Ended() && task.Cause == plane.Exited {
				task.Ending = *secret.Ending
			}
		}
	}

	task.Login = t.logins.ofTask(&task)
	return describeTask(task)
}

// describeWithSchema is like describe, but also sets Schema, as a top-level answer needs.
func (t *taskHandler) describeWithSchema(task plane.Task) TaskInfo {
	doc := t.describe(task)
	doc.Schema = Schema
	return doc
}

func (t *taskHandler) info(ctx context.Context, req TaskName) (TaskInfo, error) {
	task, err := t.find(ctx, req.ID)
	if err != nil {
		return TaskInfo{}, err
	}
	doc := t.describeWithSchema(task)
	if task.State == plane.TaskPending {
		doc.Reasons, err = t.pendingReasons(ctx, task)
	}
	return doc, err
}

// wait returns a task once it has ended.
func (t *taskHandler) wait(ctx context.Context, req TaskName) (TaskInfo, error) {
	waitCtx, cancel := withClientTimeout(ctx, req.Timeout)
	defer cancel()

	id, err := strconv.ParseUint(req.ID, 10, 64)
	var task plane.Task
	if err == nil {
		task, err = t.awaitEnded(waitCtx, id)
	}
	if err != nil && waitCtx.Err() == nil { // this replica may not know the task yet
		if task, err = t.find(ctx, req.ID); err != nil {
			return TaskInfo{}, err
		}
		task, err = t.awaitEnded(waitCtx, task.ID)
	}

	if fault.KindOf(err) == fault.Timeout {
		err = fault.Advise(fault.New("task wait", fault.Timeout, "%s has not ended", req.ID), "dfsctl task why %s",
			req.ID)
	}
	return t.describeWithSchema(task), err
}

// awaitEnded waits until a task has ended, and returns it. It reads the local replica, so that waiting clients cost the
// cluster nothing. But a user may have run "dfsctl task retry" a moment ago, while the replica still shows the old
// failure. So if the first read shows a failed or cancelled task, awaitEnded reads again with a quorum.
func (t *taskHandler) awaitEnded(ctx context.Context, id uint64) (task plane.Task, err error) {
	var firstErr error // error of the first read; after errors of later reads, awaitEnded keeps waiting
	firstReadDone := false
	err = t.topics.waitUntil(ctx, plane.TopicTask(id), func(ctx context.Context) (bool, error) {
		r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: id}, false)
		if task = firstTask(r.Tasks); err == nil && task.State.Ended() && task.State != plane.TaskDone &&
			!firstReadDone {
			r, err = t.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: id})
			task = firstTask(r.Tasks)
		}
		if err != nil && !firstReadDone {
			firstErr = err
			return true, nil
		}
		firstReadDone = true
		return err == nil && task.State.Ended(), err
	})
	return task, cmp.Or(firstErr, err)
}

// awaitState waits until wanted accepts the state of a task, and returns the task.
func (t *taskHandler) awaitState(
	ctx context.Context, id uint64, wanted func(plane.TaskState) bool,
) (task plane.Task, err error) {
	err = t.topics.waitUntil(ctx, plane.TopicTask(id), func(ctx context.Context) (bool, error) {
		r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: id}, false)
		task = firstTask(r.Tasks)
		return err == nil && wanted(task.State), err
	})
	return task, err
}

// cancel ends a task. The program gets TERM, and KILL if it does not end in time. cancel returns when all processes of
// the task have ended. With req.Now it returns as soon as the cancellation is in the log.
func (t *taskHandler) cancel(ctx context.Context, req TaskName) (TaskInfo, error) {
	task, err := t.find(ctx, req.ID)
	if err != nil {
		return TaskInfo{}, err
	}

	timeout := req.Timeout
	if req.Grace != nil && task.State == plane.TaskRunning {
		t.signals.setGrace(ctx, task.ID, *req.Grace)
		timeout = max(timeout, *req.Grace+opTimeout)
	}

	opCtx, cancel := withTimeoutOrDefault(ctx, timeout)
	defer cancel()
	res, err := t.log.proposeUntilKnown(opCtx, &plane.Cancel{ID: task.ID})
	if err != nil {
		return TaskInfo{}, err
	}

	if task.State.Ended() && !task.Revivable {
		return TaskInfo{}, alreadyEndedError(task)
	}
	if req.Now || task.Revivable {
		return t.describeWithSchema(task), nil
	}

	task, err = t.awaitState(opCtx, task.ID, plane.TaskState.Ended)
	// Repeat means that the task ended after find, or that an earlier try of this op cancelled it.
	if err == nil && res.Outcome == plane.Repeat && task.State != plane.TaskCancelled {
		err = alreadyEndedError(task)
	}
	return t.describeWithSchema(task), err
}

func alreadyEndedError(task plane.Task) error {
	return adviseTaskInfo(task.ID, fault.New("task cancel", fault.Conflict, "%d had ended: %s", task.ID, task.State))
}

func (t *taskHandler) move(ctx context.Context, req TaskMove) (Done, error) {
	peer, err := t.log.findMember(ctx, "task move", req.Peer)
	if err != nil {
		return Done{}, err
	}
	task, err := t.find(ctx, req.ID)
	if err == nil {
		err = adviseTaskInfo(task.ID, t.checkMoveAdmitted(ctx, task, peer))
	}
	if err == nil {
		_, err = t.log.propose(ctx, &plane.Move{ID: task.ID, Peer: peer})
		err = adviseTaskInfo(task.ID, err)
	}
	return Done{Schema: Schema, Name: taskID(task.ID)}, err
}
