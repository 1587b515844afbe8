package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// childSearchInterval is the longest time for which a child runs that a cancelled task has spawned.
const childSearchInterval = time.Second

// OwnerCancel is the request that cancels all tasks of an owner.
type OwnerCancel struct {
	Owner string         `json:"owner,omitempty"`    // a name, or the UID of a member on the drive; "": the caller
	Self  string         `json:"self,omitempty"`     // the caller's TaskAsk.Owner; ignored for a member
	Grace *time.Duration `json:"grace_ns,omitempty"` // as in TaskSet
}

// OwnerCancelled lists the tasks that an OwnerCancel has cancelled. All have ended.
type OwnerCancelled struct {
	Schema int      `json:"schema"`
	IDs    []string `json:"ids"`
	Notes  []string `json:"notes,omitempty"` // for people
}

// cancelOwner serves "task/cancel-owner".
func (t *taskHandler) cancelOwner(ctx context.Context, req OwnerCancel) (OwnerCancelled, error) {
	doc := OwnerCancelled{Schema: Schema, IDs: []string{}}
	tasks, err := t.cancellableTasks(ctx)
	if err != nil {
		return doc, err
	}
	owners, err := t.resolveOwners(ctx, req, tasks)
	if err != nil {
		return doc, err
	}

	isOwned := func(task *plane.Task) bool { return owners[task.Owner] }
	doc.Notes = t.closeBatches(ctx, tasks, isOwned)
	cancelled, err := t.cancelWithChildren(ctx, isOwned, req.Grace)
	for _, id := range cancelled {
		doc.IDs = append(doc.IDs, taskID(id))
	}

	if names := t.ownerNames(tasks); len(cancelled) == 0 && len(names) > 0 {
		doc.Notes = append(doc.Notes, "these owners have tasks: "+strings.Join(names, ", "))
	}
	return doc, err
}

// cancellableTasks returns the caller's visible tasks that have not ended or are revivable, the oldest first.
func (t *taskHandler) cancellableTasks(ctx context.Context) (tasks []plane.Task, err error) {
	err = t.forEachTask(ctx, 0, func(task plane.Task) {
		if !task.State.Ended() || task.Revivable {
			tasks = append(tasks, task)
		}
	})
	return tasks, err
}

// resolveOwners returns the values of Task.Owner that req means. Like a quota, a name stands both for a member and for
// an owner who is none.
func (t *taskHandler) resolveOwners(ctx context.Context, req OwnerCancel, tasks []plane.Task) (map[string]bool, error) {
	switch member := memberOf(ctx); {
	case member != "" && !slices.Contains([]string{"", plane.OwnerName(member), t.logins.of(member)}, req.Owner):
		return nil, fault.Advise(notForMembersError("--owner"), "dfsctl task cancel --all, or the same with sudo")
	case member != "":
		return map[string]bool{member: true}, nil
	case req.Owner == "" && req.Self == "":
		return nil, fault.New("task cancel", fault.Invalid, "the owner is missing")
	case req.Owner == "":
		return map[string]bool{req.Self: true}, nil
	}

	names := t.ownerNames(tasks)
	meant := slices.IndexFunc(names, func(name string) bool {
		return strings.EqualFold(name, strings.TrimPrefix(strings.TrimSpace(req.Owner), plane.UserAccount))
	})
	if meant >= 0 && !slices.Contains(names, req.Owner) {
		return nil, fault.Advise(fault.New("task cancel", fault.NotExist, "owner %q", req.Owner),
			"dfsctl task cancel --all --owner %q", names[meant])
	}

	owners := map[string]bool{req.Owner: true}
	var uids []string
	for _, task := range tasks {
		if !owners[task.Owner] && (plane.OwnerName(task.Owner) == req.Owner || t.logins.ofTask(&task) == req.Owner) {
			owners[task.Owner] = true
			uids = append(uids, plane.OwnerName(task.Owner))
		}
	}
	if len(uids) > 1 {
		return nil, fault.Advise(fault.New("task cancel", fault.Conflict,
			"several users are called %q on their machines: UIDs %s", req.Owner, strings.Join(uids, ", ")),
			"dfsctl task cancel --all --owner UID")
	}
	return owners, nil
}

// ownerNames returns the sorted names of the owners of those tasks that have not ended.
func (t *taskHandler) ownerNames(tasks []plane.Task) []string {
	names := map[string]bool{}
	for _, task := range tasks {
		if !task.State.Ended() {
			names[cmp.Or(t.logins.ofTask(&task), plane.OwnerName(task.Owner))] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// closeBatches keeps "dfsctl run --each" from submitting more tasks in place of the selected ones. It returns a note
// for each peer on which that has failed.
func (t *taskHandler) closeBatches(
	ctx context.Context, tasks []plane.Task, selects func(*plane.Task) bool,
) (notes []string) {
	isClosed := map[listedBatch]bool{}
	hasFailed := map[string]bool{} // by peer
	for _, task := range tasks {
		if !selects(&task) || task.State.Ended() || hasFailed[task.Home] {
			continue
		}
		batch := t.batchOf(task)
		mayGrow := batch.name.Size > 0 || task.Private != "" // only its own peer knows a confidential batch
		if !mayGrow || isClosed[batch] {
			continue
		}

		isClosed[batch] = true
		if _, err := t.closeBatch(ctx, TaskName{ID: taskID(task.ID)}); err != nil {
			hasFailed[task.Home] = true
			notes = append(notes, fmt.Sprintf("a dfsctl run --each on %s may still submit tasks: %s", task.Home,
				fault.Text(err)))
		}
	}
	return notes
}

// cancelWithChildren cancels the selected tasks, and the children that they spawn until they have ended. Other tasks
// that are submitted meanwhile stay. It returns the ids of the cancelled tasks, once all have ended.
func (t *taskHandler) cancelWithChildren(
	ctx context.Context, selects func(*plane.Task) bool, grace *time.Duration,
) ([]uint64, error) {
	tree := taskTree{pids: map[uint64]bool{}, wasOpen: map[uint64]bool{}}
	for isFirst := true; ; isFirst = false {
		req := TaskSet{Grace: grace}
		var running uint64
		err := t.forEachTask(ctx, 0, func(task plane.Task) {
			if !selects(&task) || (!isFirst && !tree.contains(&task)) {
				return
			}
			if task.State == plane.TaskRunning {
				running = task.ID
			}
			if task.Revivable || (!task.State.Ended() && (isFirst || !task.Cancelled)) {
				req.IDs = append(req.IDs, taskID(task.ID))
			}
			if !isFirst || !task.State.Ended() {
				tree.add(&task)
			}
		})

		switch {
		case err != nil:
		case len(req.IDs) > 0:
			_, err = t.cancelAll(ctx, req)
		case running != 0:
			waitCtx, cancel := context.WithTimeout(ctx, childSearchInterval)
			_, _ = t.awaitState(waitCtx, running, plane.TaskState.Ended) // the next round reads its state anyway
			cancel()
		default:
			return slices.Sorted(maps.Keys(tree.wasOpen)), nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// taskTree is a set of tasks with their descendants. Parents must be added before their children are looked up.
type taskTree struct {
	pids    map[uint64]bool
	wasOpen map[uint64]bool // the ids of the tasks that were added before their end, unless they ended by themselves
}

func (s taskTree) add(task *plane.Task) {
	if task.PID != 0 {
		s.pids[task.PID] = true
	}
	switch task.State {
	case plane.TaskPending, plane.TaskRunning:
		s.wasOpen[task.ID] = true
	case plane.TaskDone, plane.TaskFailed:
		delete(s.wasOpen, task.ID)
	}
}

func (s taskTree) contains(task *plane.Task) bool { return s.wasOpen[task.ID] || s.pids[task.Parent] }
