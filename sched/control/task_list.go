package control

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"dfs/sched/plane"
)

// OwnerTasks counts the tasks of one owner that have not ended.
type OwnerTasks struct {
	Owner   string `json:"owner"`
	Pending int    `json:"pending"`
	Running int    `json:"running"`
	Login   string `json:"owner_name,omitempty"` // as in TaskInfo
}

// listedBatch identifies a batch by its name, or by its Submit op if this peer knows no name.
type listedBatch struct {
	batchKey
	op uint64
}

// list returns the tasks that have not ended, the oldest first. Of the tasks of others, a member gets only the counts.
func (t *taskHandler) list(ctx context.Context, page TaskPage) (Tasks, error) {
	doc := Tasks{Schema: Schema, Tasks: []TaskInfo{}}
	owners := map[string]OwnerTasks{}
	firstIDs := map[listedBatch]string{}
	err := t.forEachTaskOfAnybody(ctx, 0, func(task plane.Task) {
		if task.State.Ended() {
			return
		}
		t.countTask(owners, &task)

		switch {
		case !isVisible(ctx, &task):
		case page.Limit > 0 && uint64(len(doc.Tasks)) == page.Limit:
			doc.More = true
		default:
			info := t.describe(task)
			batch := t.batchOf(task)
			info.Batch = cmp.Or(firstIDs[batch], info.ID)
			firstIDs[batch] = info.Batch
			doc.Tasks = append(doc.Tasks, info)
		}
	})

	for _, name := range slices.Sorted(maps.Keys(owners)) {
		doc.Owners = append(doc.Owners, owners[name])
	}
	return doc, err
}

func (t *taskHandler) countTask(owners map[string]OwnerTasks, task *plane.Task) {
	name := plane.OwnerName(task.Owner)
	counts := owners[name]
	counts.Owner = name
	counts.Login = cmp.Or(counts.Login, t.logins.ofTask(task))
	if task.State == plane.TaskRunning {
		counts.Running++
	} else {
		counts.Pending++
	}
	owners[name] = counts
}

func (t *taskHandler) batchOf(task plane.Task) listedBatch {
	key := batchKeyOf(task.Owner, t.specOf(task))
	if key.name.Size == 0 {
		return listedBatch{op: task.Batch}
	}
	return listedBatch{batchKey: key}
}
