package control

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// batch submits the tasks of an array, each with the fields of a CPU_TASK. If one of them is wrong, none is submitted.
// It answers when all have ended, or at once if the client does not wait.
func (t *taskMessages) batch(ctx context.Context, f *messageFields) (map[string]any, error) {
	var rawTasks []json.RawMessage
	field[[]any](f, "tasks", true)
	if f.err == nil {
		_ = json.Unmarshal(f.raw("tasks"), &rawTasks) // it is an array
	}
	wait := f.boolean("wait", true)
	if len(rawTasks) == 0 || len(rawTasks) > plane.TasksAtOnce {
		f.fail("the field tasks has %d tasks: 1 to %d can be submitted at once", len(rawTasks), plane.TasksAtOnce)
	}
	if f.err != nil {
		return nil, f.err
	}

	var b Batch
	var taskFields []*messageFields
	for i, text := range rawTasks {
		x := parseMessages(text)[0]
		entry := &messageFields{values: x.values, body: x.body, taskIDs: f.taskIDs, conn: f.conn, err: x.parseErr}
		if x.parseErr == nil {
			b.Tasks = append(b.Tasks, BatchTask{TaskAsk: t.taskRequest(entry)})
		}
		if entry.values["peer"] != nil {
			entry.fail("the field peer is for CPU_TASK alone")
		}
		if entry.err != nil {
			return nil, fault.Wrap(fmt.Sprintf("task %d of the batch", i+1), entry.err)
		}
		taskFields = append(taskFields, entry)
	}

	doc, err := t.submitter.batch(ctx, b)
	if err != nil {
		return nil, err
	}

	results := []map[string]any{}
	for i, id := range doc.IDs {
		taskFields[i].rememberTask(b.Tasks[i].Name, id)
		if !wait {
			results = append(results, taskFields[i].withTaskID(pendingAnswer(id)))
			continue
		}

		x, err := t.tasks.wait(ctx, TaskName{ID: id})
		if err != nil {
			for _, id := range slices.Backward(doc.IDs[i:]) { // so that none gets the slot of a cancelled one
				t.cancelAbandoned(ctx, id)
			}
			return nil, err
		}
		results = append(results, taskFields[i].withTaskID(t.resultAnswer(ctx, x)))
	}
	return map[string]any{"type": "CPU_BATCH", "results": results}, nil
}

// cancelTask cancels a task, and answers when it no longer runs.
func (t *taskMessages) cancelTask(ctx context.Context, f *messageFields) (map[string]any, error) {
	x, err := t.findTask(ctx, f)
	if err == nil {
		x, err = t.tasks.cancel(ctx, TaskName{ID: x.ID})
	}
	return f.withTaskID(map[string]any{"type": "CPU_CANCEL", "task_id": clientName(x), "id": x.ID, "state": x.State}),
		err
}

// history lists tasks that have ended, the newest last.
func (t *taskMessages) history(ctx context.Context, f *messageFields) (map[string]any, error) {
	a := TaskFilter{
		Limit: f.unsigned("limit", 100), State: f.choice("state", "done", "failed", "cancelled"),
		Owner: field[string](f, "owner", false),
	}
	if f.err != nil {
		return nil, f.err
	}

	doc, err := t.tasks.history(ctx, a)
	summaries := []map[string]any{}
	for _, x := range doc.Tasks {
		entry := taskSummary(x)
		entry["name"] = x.Name
		entry["owner"] = x.Owner
		entry["submitted"] = x.Submitted
		summaries = append(summaries, entry)
	}
	return map[string]any{"type": "HISTORY", "tasks": summaries}, err
}
