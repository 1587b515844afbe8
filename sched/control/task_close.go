package control

import (
	"context"
	"slices"
	"sync"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// "dfsctl run --each" submits its batch in parts. To cancel the whole, the sidecar that gets these parts must refuse
// the rest: it closes the batch.

const closedBatchesMax = 1000 // batches that a sidecar remembers

// batchKey identifies a batch. It includes the member, who could copy the name of another's batch.
type batchKey struct {
	member string
	name   plane.BatchName
}

func batchKeyOf(owner string, spec *plane.Spec) batchKey {
	if !plane.IsMember(owner) {
		owner = ""
	}
	opts, _ := spec.RunOptions()
	return batchKey{owner, opts.Batch}
}

// includes reports whether other, whose whole Spec is spec, belongs to the batch k of task. A batch without a name has
// the tasks of one Submit op.
func (k batchKey) includes(task, other *plane.Task, spec *plane.Spec) bool {
	return batchKeyOf(other.Owner, spec) == k && (k.name.Size > 0 || other.Batch == task.Batch)
}

// sealedTaskBatches lists the newest batches that accept no more tasks.
type sealedTaskBatches struct {
	mu   sync.Mutex
	keys []batchKey
}

func (b *sealedTaskBatches) add(k batchKey) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.keys = append(b.keys, k)
	b.keys = b.keys[max(0, len(b.keys)-closedBatchesMax):]
}

func (b *sealedTaskBatches) contains(k batchKey) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return k.name.Size > 0 && slices.Contains(b.keys, k)
}

// closeBatch serves "task/close-batch".
func (t *taskHandler) closeBatch(ctx context.Context, req TaskName) (Done, error) {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	task, err := t.find(ctx, req.ID)
	if err != nil {
		return Done{}, err
	}
	return askRemote(ctx, t.log, task.Home, "close-batch", TaskName{ID: taskID(task.ID)}, t.closeLocalBatch)
}

func (t *taskHandler) closeLocalBatch(ctx context.Context, req TaskName) (Done, error) {
	task, err := t.find(ctx, req.ID)
	if err == nil {
		t.closedBatches.add(batchKeyOf(task.Owner, t.specOf(task)))
	}
	return Done{Schema: Schema}, err
}

// submitUnlessClosed calls propose, or returns fault.Stale if the batch is closed. If it is closed meanwhile,
// submitUnlessClosed cancels the new tasks.
func (t *taskHandler) submitUnlessClosed(
	ctx context.Context, key batchKey, propose func() (Submitted, error),
) (Submitted, error) {
	if t.closedBatches.contains(key) {
		return Submitted{}, fault.New("task batch", fault.Stale, "it was cancelled")
	}
	doc, err := propose()
	if err == nil && t.closedBatches.contains(key) {
		_, err = t.cancelAll(ctx, TaskSet{IDs: doc.IDs})
	}
	return doc, err
}
