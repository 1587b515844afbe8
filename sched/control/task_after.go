package control

import (
	"context"
	"fmt"
	"slices"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// dependencyResolver looks up the tasks of --after and the batches of --after-batch and --after-any for one request.
// Thousands of its tasks may name the same ones.
//
// To users, a batch is all that one command has submitted. The log knows only its parts: a plane.Batch for each op.
type dependencyResolver struct {
	tasks     *taskHandler
	tasksByID map[string]plane.Task // by the text in the request
	partsByID map[string]batchParts // likewise
	note      string                // for people: --after may have been meant as --after-batch
	failedID  uint64                // the first awaited task that has failed or was cancelled
	retryFlag string                // "--batch " if that task belongs to an awaited batch
}

// batchParts describes an awaited batch.
type batchParts struct {
	open     []uint64 // the parts that have not succeeded, and the part of the named task
	failedID uint64   // its first task that has failed or was cancelled
}

func newDependencyResolver(tasks *taskHandler) *dependencyResolver {
	return &dependencyResolver{tasks: tasks, tasksByID: map[string]plane.Task{}, partsByID: map[string]batchParts{}}
}

// addTo gives the tasks of op the dependencies of req.
func (d *dependencyResolver) addTo(ctx context.Context, op *plane.Submit, req TaskAsk) error {
	after, err := d.resolveAfter(ctx, req.After)
	if err != nil {
		return err
	}
	parts, err := d.resolveBatches(ctx, "--after-batch", req.AfterBatch)
	if err != nil {
		return err
	}
	for _, text := range req.AfterBatch {
		if failedID := d.partsByID[text].failedID; failedID != 0 && d.failedID == 0 {
			d.failedID = failedID
			d.retryFlag = "--batch "
		}
	}
	anyParts, err := d.resolveBatches(ctx, "--after-any", req.AfterAny)
	if err != nil {
		return err
	}

	for i := range op.Tasks {
		op.Tasks[i].After = after
		op.Tasks[i].AfterBatches = parts
		op.Tasks[i].AfterAny = anyParts
	}
	return nil
}

// notes returns the notes for a submission that was accepted.
func (d *dependencyResolver) notes() (notes []string) {
	if d.note != "" {
		notes = append(notes, d.note)
	}
	if d.failedID != 0 {
		notes = append(notes, fmt.Sprintf("task %d has not succeeded, so its followers are cancelled; "+
			"dfsctl task retry %s%[1]d also revives the detached ones", d.failedID, d.retryFlag))
	}
	return notes
}

func (d *dependencyResolver) find(ctx context.Context, id string) (task plane.Task, err error) {
	task, known := d.tasksByID[id]
	if !known {
		if task, err = d.tasks.find(ctx, id); err == nil {
			d.tasksByID[id] = task
		}
	}
	return task, err
}

func (d *dependencyResolver) resolveAfter(ctx context.Context, idTexts []string) (ids []uint64, err error) {
	if len(idTexts) > plane.AfterMax {
		err := fault.New("task submit", fault.TooBig, "--after has %d ids, and takes at most %d", len(idTexts),
			plane.AfterMax)
		return nil, fault.Advise(err, "--after-batch %s waits for all tasks that were submitted with that one",
			idTexts[0])
	}

	var batches []batchKey
	for _, text := range idTexts {
		task, err := d.find(ctx, text)
		if err != nil {
			return nil, err
		}
		if d.failedID == 0 && task.State.Ended() && task.State != plane.TaskDone {
			d.failedID = task.ID
		}
		ids = append(ids, task.ID)
		batches = append(batches, batchKeyOf(task.Owner, d.tasks.specOf(task)))
	}

	// Somebody who names several tasks of a batch has chosen them.
	for i, batch := range batches {
		isOnly := slices.Index(batches, batch) == i && !slices.Contains(batches[i+1:], batch)
		if d.note == "" && batch.name.Size > 1 && isOnly {
			d.note = fmt.Sprintf("--after %d waits for only one of the %d tasks of its batch; "+
				"--after-batch %[1]d waits for all", ids[i], batch.name.Size)
		}
	}
	return ids, nil
}

// resolveBatches returns the open parts of the batches that a flag names.
func (d *dependencyResolver) resolveBatches(
	ctx context.Context, flag string, idTexts []string,
) (parts []uint64, err error) {
	for _, text := range idTexts {
		if d.partsByID[text].open == nil {
			d.partsByID[text], err = d.findParts(ctx, flag, text)
			if err != nil {
				return nil, err
			}
		}
		parts = append(parts, d.partsByID[text].open...)
	}

	slices.Sort(parts)
	parts = slices.Compact(parts)
	if len(parts) > plane.AfterBatchesMax {
		err := fault.New(flag, fault.TooBig, "its tasks were submitted in %d parts, and at most %d can "+
			"be awaited", len(parts), plane.AfterBatchesMax)
		return nil, fault.Advise(err, "dfsctl task wait --batch %s, and then submit the task", idTexts[0])
	}
	return parts, nil
}

// findParts examines the batch of a task.
func (d *dependencyResolver) findParts(ctx context.Context, flag, id string) (batchParts, error) {
	refusal := func(format string, args ...any) error {
		return fault.New(flag, fault.Refused, format, args...)
	}

	task, err := d.find(ctx, id)
	if err != nil {
		return batchParts{}, err
	}
	spec := d.tasks.specOf(task)
	if spec.Private != "" {
		err := refusal("task %d is confidential, so its batch is not known here", task.ID)
		return batchParts{}, fault.Advise(err, "the same command on %s", task.Home)
	}

	batch := batchKeyOf(task.Owner, spec)
	parts := []uint64{task.Batch}
	count := 0
	var failed plane.Task
	err = d.tasks.forEachTask(ctx, 0, func(other plane.Task) {
		if !batch.includes(&task, &other, d.tasks.specOf(other)) {
			return
		}
		count++
		if other.State != plane.TaskDone {
			parts = append(parts, other.Batch)
		}
		if other.State.Ended() && other.State != plane.TaskDone && failed.ID == 0 {
			failed = other
		}
	})

	if err != nil {
		return batchParts{}, err
	}
	if count < batch.name.Size {
		err := refusal("%d of the batch's %d tasks are not submitted, or have left the history",
			batch.name.Size-count, batch.name.Size)
		return batchParts{}, fault.Advise(err, "submit the batch with --detach, which submits all at once")
	}
	return batchParts{open: slices.Compact(parts), failedID: failed.ID}, nil
}

// batchPrerequisites explains why a task waits for the batches of its --after-batch and --after-any.
func (t *taskHandler) batchPrerequisites(ctx context.Context, task plane.Task) ([]string, error) {
	batches := slices.Concat(task.AfterBatches, task.AfterAny)
	if len(batches) == 0 {
		return nil, nil
	}

	var open []plane.Task
	err := t.forEachTask(ctx, slices.Min(batches), func(other plane.Task) {
		if (other.State != plane.TaskDone && slices.Contains(task.AfterBatches, other.Batch)) ||
			(!other.State.Ended() && slices.Contains(task.AfterAny, other.Batch)) {
			open = append(open, other)
		}
	})
	if err != nil || len(open) == 0 {
		return nil, err
	}
	return []string{fmt.Sprintf("it follows a batch, and waits for %d of its tasks; the first is task %d, which is %s",
		len(open), open[0].ID, open[0].State)}, nil
}
