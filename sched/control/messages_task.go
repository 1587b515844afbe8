package control

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

// taskJSONAPI submits tasks and returns their results.
type taskJSONAPI struct {
	log       stateClient
	submitter *taskSubmitter
	tasks     *taskHandler
	outputs   *outputHandler
	nameIndex taskNameIndex
}

func (t *taskJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{
		"CPU_TASK":   t.submit,
		"CPU_BATCH":  t.batch,
		"CPU_RESULT": t.result,
		"CPU_CANCEL": t.cancelTask,
		"HISTORY":    t.history,
	}
}

// taskRequest returns the task of a CPU_TASK.
func (t *taskJSONAPI) taskRequest(f *jsonRequestFieldReader) TaskAsk {
	req := TaskAsk{
		Name:         f.taskName(),
		Program:      []byte(f.text("program")),
		Function:     field[string](f, "function", false),
		Args:         f.raw("args"),
		Confidential: f.boolean("confidential", false),
		Priority:     f.integer("priority", 0),
		Retries:      f.unsigned("max_retries", 0),
		Timeout:      f.seconds("timeout"),
		Owner:        protocolUser,
		Runtime:      field[string](f, "runtime", false),
		CPUs:         f.unsigned("cpus", 0),
		Memory:       f.integer("memory", 0),
	}
	if req.Timeout > time.Minute {
		req.CPU = Unlimited // the protocol has no field for it, so its default must not end the task before the timeout
	}
	field[[]any](f, "args", false) // ignored without a function
	if f.values["cached"] != nil {
		cached := f.boolean("cached", true)
		req.Cached = &cached
	}
	return req
}

// submit runs a program. It answers when the program has ended, or at once if the client does not wait.
func (t *taskJSONAPI) submit(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	req := t.taskRequest(f)
	wait := f.boolean("wait", true)
	peer := field[string](f, "peer", false)
	if f.err != nil {
		return nil, f.err
	}

	doc, err := t.submitTo(ctx, req, peer)
	if err != nil {
		return nil, err
	}

	id := doc.IDs[0]
	f.rememberTask(req.Name, id)
	if !wait {
		return f.withTaskID(pendingAnswer(id)), nil
	}

	info, err := t.tasks.wait(ctx, TaskName{ID: id})
	if err != nil {
		t.cancelAbandoned(ctx, id)
		return nil, err
	}
	return f.withTaskID(t.resultAnswer(ctx, info)), nil
}

// submitTo submits a task to a peer, "" for any.
func (t *taskJSONAPI) submitTo(ctx context.Context, req TaskAsk, peer string) (Submitted, error) {
	if peer == "" || (req.Confidential && peer == t.log.Self()) { // where a confidential task runs anyway
		return t.submitter.submit(ctx, req)
	}
	if req.Confidential {
		return Submitted{}, fault.New("task", fault.Refused, "a confidential task runs on %s, not on %s",
			t.log.Self(), peer)
	}

	peer, err := t.log.findMember(ctx, "task", peer)
	if err != nil {
		return Submitted{}, err
	}

	languages := t.submitter.newLanguageChooser()
	languages.onlyPeer = peer
	op, err := t.submitter.buildSubmitOp(ctx, req, languages)
	if err != nil {
		return Submitted{}, err
	}

	res, err := t.log.propose(ctx, &plane.SubmitTo{Submit: *op, Peer: peer})
	return Submitted{Schema: Schema, IDs: []string{taskID(res.ID)}}, err
}

// pendingAnswer is the answer for a task that was just submitted.
func pendingAnswer(id string) map[string]any {
	return map[string]any{"type": "CPU_RESULT", "task_id": id, "id": id, "state": "pending"}
}

// cancelAbandoned cancels the task of a client that has gone.
func (t *taskJSONAPI) cancelAbandoned(ctx context.Context, id string) {
	cancelCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if _, err := t.tasks.cancel(cancelCtx, TaskName{ID: id, Now: true}); err != nil {
		t.log.logger.Warn("cannot cancel the task of a client that has gone", "task", id, "err", err)
	}
}

// result answers with the state of a task, and its result if it has ended.
func (t *taskJSONAPI) result(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	info, err := t.findTask(ctx, f)
	if err != nil {
		return nil, err
	}
	return f.withTaskID(t.resultAnswer(ctx, info)), nil
}

func (t *taskJSONAPI) resultAnswer(ctx context.Context, info TaskInfo) map[string]any {
	answer := taskSummary(info)
	answer["type"] = "CPU_RESULT"
	if info.ExitCode == nil || (len(info.Result) > 0 && string(info.Result) != "null") {
		return answer
	}

	output, stderr := t.readOutput(ctx, info.ID)
	if len(info.Result) == 0 || (output != nil && output != "") { // a function that returned nothing may print nothing
		answer["output"] = output
	}
	if stderr != "" {
		answer["stderr"] = stderr
	}
	return answer
}

// taskSummary returns the fields of a CPU_RESULT, except for what the program printed.
func taskSummary(info TaskInfo) map[string]any {
	answer := map[string]any{
		"task_id":         clientName(info),
		"id":              info.ID,
		"state":           info.State,
		"result":          info.Result,
		"error":           nil,
		"exit_code":       info.ExitCode,
		"peer":            info.Peer,
		"attempt":         info.Attempt,
		"execution_time":  info.Execution,
		"waiting_time":    info.Waiting,
		"turnaround_time": info.Turnaround,
	}
	if info.WhyStarlark != "" {
		answer["why_starlark"] = info.WhyStarlark
	}
	if len(info.Notes) > 0 {
		answer["notes"] = info.Notes
	}

	switch {
	case info.State != "failed" && info.State != "cancelled":
	case info.Error == "" && info.Cause == plane.Exited && info.ExitCode != nil:
		answer["error"] = fmt.Sprintf("exited with code %d", *info.ExitCode)
	case info.Cause == plane.Exited:
		answer["error"] = cmp.Or(info.Error, info.Cause)
	default: // the error is the runner's, which names the flag of dfsctl
		answer["error"] = strings.Replace(cmp.Or(info.Error, info.Cause), "--timeout gives", "the field timeout gives",
			1)
	}
	return answer
}

const outputBytesMax = 1 << 20

// readOutput returns the first outputBytesMax bytes that a task that has ended wrote to standard output, nil if they
// are not available, and the same of standard error.
func (t *taskJSONAPI) readOutput(ctx context.Context, id string) (output any, stderr string) {
	var stdoutBytes, stderrBytes []byte
	for ask := (OutputAsk{ID: id, Now: true}); len(stdoutBytes) < outputBytesMax; {
		doc, err := t.outputs.nextOutput(ctx, ask, link.OutputPartMin)
		if err != nil || doc.Missing != "" {
			return nil, ""
		}
		for _, p := range doc.Pieces {
			if p.Stream == worker.Stdout {
				stdoutBytes = append(stdoutBytes, p.Data...)
			} else if len(stderrBytes) < outputBytesMax {
				stderrBytes = append(stderrBytes, p.Data...)
			}
		}
		if len(doc.Pieces) == 0 {
			break
		}
		ask.Attempt = doc.Attempt
		ask.From = doc.Next
	}
	text := func(b []byte) string { return strings.ToValidUTF8(string(b[:min(len(b), outputBytesMax)]), "\uFFFD") }
	return text(stdoutBytes), text(stderrBytes)
}

// findTask returns the task that a message refers to. The field "id" is the cluster's id of the task. The field
// "task_id" is the client's own name for it; if no task has that name, it is read as an id. Several tasks may have the
// same name. A task of this connection is then preferred, and otherwise the newest. The error is fault.NotExist, or
// fault.Conflict if task_id is the name of one task and the id of another.
func (t *taskJSONAPI) findTask(ctx context.Context, f *jsonRequestFieldReader) (TaskInfo, error) {
	if f.values["id"] != nil {
		return t.taskByID(ctx, f, f.id("id"))
	}
	id := f.id("task_id")
	if f.err != nil {
		return TaskInfo{}, f.err
	}

	name := f.taskName()
	if connTaskID := f.taskIDs[name]; connTaskID != "" {
		return t.taskByID(ctx, f, connTaskID)
	}

	idByName, err := t.nameIndex.find(ctx, name)
	switch {
	case err != nil:
		return TaskInfo{}, err
	case idByName == 0:
		return t.taskByID(ctx, f, id)
	case f.values["client"] == nil && id != taskID(idByName):
		if _, err := t.taskByID(ctx, f, id); err == nil {
			err = fault.New("task", fault.Conflict, "%s is the id of one task, and a client's name for task %d", id,
				idByName)
			return TaskInfo{}, fault.Advise(err, "ask by the field id")
		}
	}
	return t.taskByID(ctx, f, taskID(idByName))
}

// taskByID returns the task with this whole id. The error is of kind fault.NotExist.
func (t *taskJSONAPI) taskByID(
	ctx context.Context, f *jsonRequestFieldReader, id string,
) (TaskInfo, error) {
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil || f.err != nil {
		return TaskInfo{}, cmp.Or(f.err, fault.New("task", fault.NotExist, "%s", id))
	}
	r, err := t.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: n})
	if err != nil {
		return TaskInfo{}, err
	}
	return t.tasks.describe(firstTask(r.Tasks)), nil
}
