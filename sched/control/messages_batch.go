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
func (t *taskJSONAPI) batch(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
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

	var batch Batch
	var taskFields []*jsonRequestFieldReader
	for i, text := range rawTasks {
		message := parseMessages(text)[0]
		entry := &jsonRequestFieldReader{
			values:  message.values,
			body:    message.body,
			taskIDs: f.taskIDs,
			conn:    f.conn,
			err:     message.parseErr,
		}
		if message.parseErr == nil {
			batch.Tasks = append(batch.Tasks, BatchTask{TaskAsk: t.taskRequest(entry)})
		}
		if entry.values["peer"] != nil {
			entry.fail("the field peer is for CPU_TASK alone")
		}
		if entry.err != nil {
			return nil, fault.Wrap(fmt.Sprintf("task %d of the batch", i+1), entry.err)
		}
		taskFields = append(taskFields, entry)
	}

	doc, err := t.submitter.batch(ctx, batch)
	if err != nil {
		return nil, err
	}

	results := []map[string]any{}
	for i, id := range doc.IDs {
		taskFields[i].rememberTask(batch.Tasks[i].Name, id)
		if !wait {
			results = append(results, taskFields[i].withTaskID(pendingAnswer(id)))
			continue
		}

		info, err := t.tasks.wait(ctx, TaskName{ID: id})
		if err != nil {
			for _, id := range slices.Backward(doc.IDs[i:]) { // so that none gets the slot of a cancelled one
				t.cancelAbandoned(ctx, id)
			}
			return nil, err
		}
		results = append(results, taskFields[i].withTaskID(t.resultAnswer(ctx, info)))
	}
	return map[string]any{"type": "CPU_BATCH", "results": results}, nil
}

// cancelTask cancels a task, and answers when it no longer runs.
func (t *taskJSONAPI) cancelTask(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	info, err := t.findTask(ctx, f)
	if err == nil {
		info, err = t.tasks.cancel(ctx, TaskName{ID: info.ID})
	}
	return f.withTaskID(map[string]any{
			"type":    "CPU_CANCEL",
			"task_id": clientName(info),
			"id":      info.ID,
			"state":   info.State,
		}),
		err
}

// history lists tasks that have ended, the newest last.
func (t *taskJSONAPI) history(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	filter := TaskFilter{
		Limit: f.unsigned("limit", 100),
		State: f.choice("state", "done", "failed", "cancelled"),
		Owner: field[string](f, "owner", false),
	}
	if f.err != nil {
		return nil, f.err
	}

	doc, err := t.tasks.history(ctx, filter)
	summaries := []map[string]any{}
	for _, info := range doc.Tasks {
		entry := taskSummary(info)
		entry["name"] = info.Name
		entry["owner"] = info.Owner
		if info.Login != "" {
			entry["owner_name"] = info.Login
		}
		entry["submitted"] = info.Submitted
		summaries = append(summaries, entry)
	}
	return map[string]any{"type": "HISTORY", "tasks": summaries}, err
}
