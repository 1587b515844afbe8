package control

import (
	"context"
	"maps"
	"sync"

	"dfs/sched/plane"
)

// defaultTaskName is the name of a task whose client gave no task_id.
const defaultTaskName = "program"

const connTaskIDsMax = 10_000 // tasks that a connection remembers

// taskName returns the client's name for its task. It becomes the name of the task in the log, which is remembered as
// long as the task.
func (f *jsonRequestFieldReader) taskName() string {
	if f.values["task_id"] == nil {
		return defaultTaskName
	}
	name := f.id("task_id")
	if client := field[string](f, "client", false); client != "" {
		name = client + ":" + name
	}
	return name
}

// clientName returns the task_id of a task as taskName made it, or its id if its client gave none.
func clientName(task TaskInfo) string {
	// Other peers do not see a confidential name.
	if task.Owner != protocolUser || task.Name == defaultTaskName || task.Name == "" {
		return task.ID
	}
	return task.Name
}

// rememberTask notes the id of a task that was submitted on this connection with a name.
func (f *jsonRequestFieldReader) rememberTask(name, id string) {
	if len(f.taskIDs) >= connTaskIDsMax {
		clear(f.taskIDs) // taskNameIndex.find still finds them in the log
	}
	if f.taskIDs != nil && f.values["task_id"] != nil {
		f.taskIDs[name] = id
	}
}

// withTaskID puts the task_id of the client into an answer.
func (f *jsonRequestFieldReader) withTaskID(answer map[string]any) map[string]any {
	if id := f.values["task_id"]; id != nil {
		answer["task_id"] = id
	}
	return answer
}

// taskNameIndex maps the clients' names for tasks to ids, to the newest task of each name. It has read the tasks with
// ids below nextID.
type taskNameIndex struct {
	tasks *taskHandler

	mu        sync.Mutex
	nextID    uint64
	idsByName map[string]uint64
}

// find returns the newest task of a name, 0 if there is none.
func (n *taskNameIndex) find(ctx context.Context, name string) (uint64, error) {
	n.mu.Lock() // held during the question: other calls would ask the same
	defer n.mu.Unlock()
	if len(n.idsByName) > plane.TasksMax+plane.TasksRemembered {
		// the cluster has forgotten most of them
		n.nextID = 0
		n.idsByName = nil
	}

	ids := map[string]uint64{}
	next := n.nextID
	err := n.tasks.forEachTask(ctx, next, func(t plane.Task) {
		next = t.ID + 1
		if info := n.tasks.describe(t); t.Owner == protocolUser && info.Name != defaultTaskName {
			ids[info.Name] = t.ID
		}
	})
	if err != nil {
		return 0, err
	}

	n.nextID = next
	if n.idsByName == nil {
		n.idsByName = ids
	}
	maps.Copy(n.idsByName, ids)
	return n.idsByName[name], nil
}
