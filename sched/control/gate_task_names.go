package control

import (
	"context"
	"maps"
	"sync"

	"dfs/sched/plane"
)

// unnamed is the name of a task whose client gave no task_id.
const unnamed = "program"

const ownMax = 10_000 // tasks that a connection remembers

// taskName returns the client's name for its task. It becomes the name of the task in the log, which is remembered as
// long as the task.
func (f *messageFields) taskName() string {
	if f.m["task_id"] == nil {
		return unnamed
	}
	name := f.id("task_id")
	if client := field[string](f, "client", false); client != "" {
		name = client + ":" + name
	}
	return name
}

// clientName returns the task_id of a task as taskName made it, or its id if its client gave none.
func clientName(x TaskInfo) string {
	if x.Owner != protocolUser || x.Name == unnamed || x.Name == "" { // other peers do not see a confidential name
		return x.ID
	}
	return x.Name
}

// rememberTask notes the id of a task that was submitted on this connection with a name.
func (f *messageFields) rememberTask(name, id string) {
	if len(f.own) >= ownMax {
		clear(f.own) // taskNameIndex.find still finds them in the log
	}
	if f.own != nil && f.m["task_id"] != nil {
		f.own[name] = id
	}
}

// withTaskID puts the task_id of the client into an answer.
func (f *messageFields) withTaskID(answer map[string]any) map[string]any {
	if id := f.m["task_id"]; id != nil {
		answer["task_id"] = id
	}
	return answer
}

// taskNameIndex maps the clients' names for tasks to ids, to the newest task of each name. It has read the tasks with
// ids below the field "next".
type taskNameIndex struct {
	tasks *taskHandler

	mu   sync.Mutex
	next uint64
	ids  map[string]uint64
}

// find returns the newest task of a name, 0 if there is none.
func (n *taskNameIndex) find(ctx context.Context, name string) (uint64, error) {
	n.mu.Lock() // held during the question: other calls would ask the same
	defer n.mu.Unlock()
	if len(n.ids) > plane.TasksMax+plane.TasksRemembered {
		// the cluster has forgotten most of them
		n.next = 0
		n.ids = nil
	}

	ids := map[string]uint64{}
	next := n.next
	err := n.tasks.forEachTask(ctx, next, func(t plane.Task) {
		next = t.ID + 1
		if x := n.tasks.describe(t); t.Owner == protocolUser && x.Name != unnamed {
			ids[x.Name] = t.ID
		}
	})
	if err != nil {
		return 0, err
	}

	n.next = next
	if n.ids == nil {
		n.ids = ids
	}
	maps.Copy(n.ids, ids)
	return n.ids[name], nil
}
