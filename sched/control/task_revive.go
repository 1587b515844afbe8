package control

import (
	"context"
	"slices"

	"dfs/net/fault"
	"dfs/sched/plane"
)

const revivedPerOpMax = 100

// Revived answers "task/revive".
type Revived struct {
	Schema    int      `json:"schema"`
	IDs       []string `json:"ids"`
	OverQuota string   `json:"over_quota,omitempty"` // for people: why the other followers stay cancelled
}

// revive serves "task/revive". req names tasks that were just retried. Their followers become pending again if they
// have the same owner, and were cancelled only because an earlier task had not succeeded.
func (t *taskHandler) revive(ctx context.Context, req TaskSet) (Revived, error) {
	doc := Revived{Schema: Schema}
	retried, err := t.tasksByIDs(ctx, req.IDs, true)
	if err != nil || len(retried) == 0 {
		return doc, err
	}

	// Until a follower is revived, its own followers are still being cancelled. So search until a round revives none.
	for {
		followers, err := t.revivableFollowers(ctx, retried)
		if err != nil {
			return doc, err
		}

		revived, err := t.reviveInParts(ctx, followers)
		for _, id := range revived {
			doc.IDs = append(doc.IDs, taskID(id))
		}
		if fault.KindOf(err) == fault.Quota {
			doc.OverQuota = fault.Text(err)
			return doc, nil
		}
		if err != nil || len(revived) == 0 {
			return doc, err
		}
	}
}

// revivableFollowers returns the revivable tasks that follow the retried ones, also indirectly, in ascending order.
func (t *taskHandler) revivableFollowers(ctx context.Context, retried []plane.Task) (ids []uint64, err error) {
	type ownedID struct {
		owner string
		id    uint64
	}
	tasks := map[ownedID]bool{}
	batches := map[ownedID]bool{}
	add := func(task plane.Task) {
		tasks[ownedID{task.Owner, task.ID}] = true
		batches[ownedID{task.Owner, task.Batch}] = true
	}
	for _, task := range retried {
		add(task)
	}

	err = t.forEachTask(ctx, retried[0].ID, func(task plane.Task) {
		if !slices.ContainsFunc(task.After, func(id uint64) bool { return tasks[ownedID{task.Owner, id}] }) &&
			!slices.ContainsFunc(task.AfterBatches, func(id uint64) bool { return batches[ownedID{task.Owner, id}] }) {
			return
		}
		add(task)
		if task.Revivable && !t.specOf(task).Fed { // the sender of its standard input has exited
			ids = append(ids, task.ID)
		}
	})
	return ids, err
}

// reviveInParts proposes Revive ops for as many of ids as the queue takes, and returns the revived tasks.
func (t *taskHandler) reviveInParts(ctx context.Context, ids []uint64) (revived []uint64, err error) {
	for limit := revivedPerOpMax; len(ids) > 0; {
		n := min(limit, len(ids))
		res, err := t.log.propose(ctx, &plane.Revive{IDs: ids[:n]})
		switch kind := fault.KindOf(err); {
		case err == nil:
			revived = append(revived, res.Tokens...)
			ids = ids[n:]
		case (kind == fault.TooBig || kind == fault.Quota) && n > 1:
			limit = n / 2
		default:
			return revived, err
		}
	}
	return revived, nil
}
