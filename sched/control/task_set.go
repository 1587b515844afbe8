package control

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/bytetext"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// The verbs in this file handle many tasks as a whole.

const (
	endedWaitMax = 2 * time.Second        // longest wait of "task/ended"
	lookupPause  = 200 * time.Microsecond // for each task that "task/ended" has read in vain
)

// InputVariable begins the variable that names the input of a task of "dfsctl run --each".
const InputVariable = "DFS_INPUT="

// TaskSet names tasks by their whole ids.
type TaskSet struct {
	IDs   []string       `json:"ids"`
	Grace *time.Duration `json:"grace_ns,omitempty"` // of cancel-all: shortens the time between TERM and KILL
}

// Siblings are the tasks that one command has submitted.
type Siblings struct {
	Schema int       `json:"schema"`
	Size   int       `json:"size"` // exceeds len(Tasks) if tasks are forgotten, or were not submitted
	Tasks  []Sibling `json:"tasks"`
}

// Sibling is one of Siblings.
type Sibling struct {
	ID     string        `json:"id"`
	State  string        `json:"state"`
	Input  bytetext.Text `json:"input"`            // its file, line or index; else its command line or name
	Awaits string        `json:"awaits,omitempty"` // a task of its --after that is failed, cancelled or forgotten

	Revived bool `json:"revived,omitempty"` // it follows other tasks, and has become pending again after its end

	MaxFailures uint64 `json:"max_failures,omitempty"` // as in TaskAsk
}

// Ended lists the tasks of a TaskSet that have ended.
type Ended struct {
	Schema    int        `json:"schema"`
	Tasks     []TaskInfo `json:"tasks"`
	Forgotten []string   `json:"forgotten,omitempty"` // the history no longer has them
	Running   int        `json:"running"`
}

// tasksByIDs returns the tasks with these ids that the caller can see, in the order of their submission.
func (t *taskHandler) tasksByIDs(ctx context.Context, idTexts []string, fresh bool) (tasks []plane.Task, err error) {
	var ids []uint64
	for _, text := range idTexts {
		if id, err := strconv.ParseUint(text, 10, 64); err == nil {
			ids = append(ids, id)
		}
	}

	for slices.Sort(ids); len(ids) > 0; fresh = false {
		runLength := 1 // of consecutive ids, which one question covers
		for runLength < len(ids) && ids[runLength] == ids[runLength-1]+1 {
			runLength++
		}

		r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskTasks, From: ids[0], Limit: uint64(runLength)}, fresh)
		if err != nil || len(r.Tasks) == 0 {
			return tasks, err
		}
		for _, task := range r.Tasks {
			if _, wanted := slices.BinarySearch(ids, task.ID); wanted && isVisible(ctx, &task) {
				tasks = append(tasks, task)
			}
		}

		next, _ := slices.BinarySearch(ids, r.Tasks[len(r.Tasks)-1].ID+1)
		ids = ids[next:]
	}
	return tasks, nil
}

// awaitAnyEnded serves "task/ended". It waits a short time for the end of any of the tasks.
func (t *taskHandler) awaitAnyEnded(ctx context.Context, req TaskSet) (Ended, error) {
	// Subscribe before the first read, so that no end between the read and the wait is missed.
	changed, unsubscribe := t.topics.subscribe(plane.TopicTasks)
	defer unsubscribe()
	waitCtx, cancel := context.WithTimeout(ctx, endedWaitMax)
	defer cancel()

	for {
		doc, err := t.listEnded(ctx, req.IDs, false)
		if len(doc.Forgotten) > 0 { // or this replica lags
			doc, err = t.listEnded(ctx, req.IDs, true)
		}
		if err != nil || len(doc.Tasks)+len(doc.Forgotten) > 0 ||
			!clock.Sleep(waitCtx, time.Duration(len(req.IDs))*lookupPause) || !clock.Await(waitCtx, changed) {
			return doc, err
		}
	}
}

func (t *taskHandler) listEnded(ctx context.Context, ids []string, fresh bool) (Ended, error) {
	doc := Ended{Schema: Schema, Tasks: []TaskInfo{}}
	tasks, err := t.tasksByIDs(ctx, ids, fresh)
	if err != nil {
		return doc, err
	}

	knownIDs := map[string]bool{}
	for _, task := range tasks {
		knownIDs[taskID(task.ID)] = true
		if task.State.Ended() {
			doc.Tasks = append(doc.Tasks, t.describe(task))
		} else if task.State == plane.TaskRunning {
			doc.Running++
		}
	}
	doc.Forgotten = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return knownIDs[id] })
	return doc, nil
}

// siblings serves "task/siblings". A task without the name of a batch has the siblings of its Submit op.
func (t *taskHandler) siblings(ctx context.Context, req TaskName) (Siblings, error) {
	doc := Siblings{Schema: Schema}
	task, err := t.find(ctx, req.ID)
	if err != nil {
		return doc, err
	}

	batchKey := batchKeyOf(task.Owner, t.specOf(task))
	canBeAwaited := map[uint64]bool{}
	failedByBatch := map[uint64]uint64{} // a failed or cancelled task, for each plane.Batch that has one
	err = t.forEachTask(ctx, 0, func(other plane.Task) {
		canBeAwaited[other.ID] = other.State == plane.TaskDone || !other.State.Ended()
		if !canBeAwaited[other.ID] {
			failedByBatch[other.Batch] = other.ID
		}

		spec := t.specOf(other)
		if !batchKey.includes(&task, &other, spec) {
			return
		}
		sibling := Sibling{ID: taskID(other.ID), State: other.State.String(), Input: bytetext.Text(inputOf(spec))}
		sibling.MaxFailures = other.MaxFailures
		sibling.Revived = other.Retried && len(other.After)+len(other.AfterBatches) > 0
		awaited := slices.Clone(other.After)
		for _, first := range other.AfterBatches {
			awaited = append(awaited, cmp.Or(failedByBatch[first], first))
		}
		i := slices.IndexFunc(awaited, func(id uint64) bool { return !canBeAwaited[id] })
		if i >= 0 && !other.HasStarted() {
			sibling.Awaits = taskID(awaited[i])
		}
		doc.Tasks = append(doc.Tasks, sibling)
	})

	doc.Size = max(batchKey.name.Size, len(doc.Tasks))
	return doc, err
}

// specOf returns the Spec of a task, with its secret fields if this peer has them.
func (t *taskHandler) specOf(task plane.Task) *plane.Spec {
	if task.Private != "" && t.secrets != nil && task.Home == t.log.Self() {
		if secret, err := t.secrets.Secret(task.Private); err == nil {
			return &secret.Spec
		}
	}
	return &task.Spec
}

func inputOf(spec *plane.Spec) string {
	for _, v := range slices.Backward(spec.Env) {
		if strings.HasPrefix(v, InputVariable) || strings.HasPrefix(v, "DFS_INDEX=") {
			return strings.TrimPrefix(v, InputVariable)
		}
	}
	return cmp.Or(strings.Join(spec.Command, " "), spec.Name)
}

// cancelAll serves "task/cancel-all". It returns when the cancellation is in the log.
func (t *taskHandler) cancelAll(ctx context.Context, req TaskSet) (Done, error) {
	tasks, err := t.tasksByIDs(ctx, req.IDs, true)
	if err != nil {
		return Done{}, err
	}

	var pending, running []uint64
	for _, task := range slices.Backward(tasks) { // the end of an array waits for its beginning
		switch {
		case task.State == plane.TaskPending || task.Revivable:
			pending = append(pending, task.ID)
		case task.State == plane.TaskRunning:
			running = append(running, task.ID)
		}
	}

	// If several ops are needed, the running tasks keep their slots until no other task can get one.
	err = t.cancelTogether(ctx, slices.Concat(pending, running))

	if req.Grace != nil {
		for _, id := range running {
			t.signals.setGrace(ctx, id, *req.Grace)
		}
	}
	return Done{Schema: Schema}, err
}

// cancelTogether cancels tasks with as few ops as the log allows.
func (t *taskHandler) cancelTogether(ctx context.Context, ids []uint64) error {
	for limit := plane.TasksAtOnce; len(ids) > 0; {
		n := min(limit, len(ids))
		switch err := t.proposeCancel(ctx, ids[:n]); {
		case err == nil:
			ids = ids[n:]
		case fault.KindOf(err) == fault.TooBig && n > 1:
			limit = n / 2
		default:
			return err
		}
	}
	return nil
}

func (t *taskHandler) proposeCancel(ctx context.Context, ids []uint64) error {
	ctx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	_, err := t.log.proposeUntilKnown(ctx, &plane.CancelAll{IDs: ids})
	return err
}
