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
	"dfs/sched/worker"
)

// taskMessages submits tasks and returns their results.
type taskMessages struct {
	log       stateClient
	submitter *taskSubmitter
	tasks     *taskHandler
	outputs   *outputHandler
	names     taskNameIndex
}

func (t *taskMessages) handlers() map[string]messageHandler {
	return map[string]messageHandler{
		"CPU_TASK": t.submit, "CPU_BATCH": t.batch, "CPU_RESULT": t.result, "CPU_CANCEL": t.cancelTask,
		"HISTORY": t.history,
	}
}

// taskRequest returns the task of a CPU_TASK.
func (t *taskMessages) taskRequest(f *messageFields) TaskAsk {
	a := TaskAsk{
		Name: f.taskName(), Program: []byte(f.text("program")), Function: field[string](f, "function", false),
		Args: f.raw("args"), Confidential: f.boolean("confidential", false), Priority: f.integer("priority", 0),
		Retries: f.unsigned("max_retries", 0), Timeout: f.seconds("timeout"), Owner: protocolUser,
		Runtime: field[string](f, "runtime", false),
	}
	if a.Timeout > time.Minute {
		a.CPU = Unlimited // the protocol has no field for it, so its default must not end the task before the timeout
	}
	field[[]any](f, "args", false) // ignored without a function
	if f.m["cached"] != nil {
		cached := f.boolean("cached", true)
		a.Cached = &cached
	}
	return a
}

// submit runs a program. It answers when the program has ended, or at once if the client does not wait.
func (t *taskMessages) submit(ctx context.Context, f *messageFields) (map[string]any, error) {
	a := t.taskRequest(f)
	wait := f.boolean("wait", true)
	peer := field[string](f, "peer", false)
	if f.err != nil {
		return nil, f.err
	}

	doc, err := t.submitTo(ctx, a, peer)
	if err != nil {
		return nil, err
	}

	id := doc.IDs[0]
	f.rememberTask(a.Name, id)
	if !wait {
		return f.withTaskID(pendingAnswer(id)), nil
	}

	x, err := t.tasks.wait(ctx, TaskName{ID: id})
	if err != nil {
		t.cancelAbandoned(ctx, id)
		return nil, err
	}
	return f.withTaskID(t.resultAnswer(ctx, x)), nil
}

// submitTo submits a task to a peer, "" for any.
func (t *taskMessages) submitTo(ctx context.Context, a TaskAsk, peer string) (Submitted, error) {
	if peer == "" || (a.Confidential && peer == t.log.Self()) { // where a confidential task runs anyway
		return t.submitter.submit(ctx, a)
	}
	if a.Confidential {
		return Submitted{}, fault.New("task", fault.Refused, "a confidential task runs on %s, not on %s",
			t.log.Self(), peer)
	}

	peer, err := t.log.findMember(ctx, "task", peer)
	if err != nil {
		return Submitted{}, err
	}

	languages := t.submitter.newLanguageChooser()
	languages.onlyPeer = peer
	op, err := t.submitter.buildSubmitOp(ctx, a, languages)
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
func (t *taskMessages) cancelAbandoned(ctx context.Context, id string) {
	bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), endWithin)
	defer cancel()
	if _, err := t.tasks.cancel(bound, TaskName{ID: id, Now: true}); err != nil {
		t.log.logger.Warn("cannot cancel the task of a client that has gone", "task", id, "err", err)
	}
}

// result answers with the state of a task, and its result if it has ended.
func (t *taskMessages) result(ctx context.Context, f *messageFields) (map[string]any, error) {
	x, err := t.findTask(ctx, f)
	if err != nil {
		return nil, err
	}
	return f.withTaskID(t.resultAnswer(ctx, x)), nil
}

func (t *taskMessages) resultAnswer(ctx context.Context, x TaskInfo) map[string]any {
	a := taskSummary(x)
	a["type"] = "CPU_RESULT"
	if x.ExitCode == nil || (len(x.Result) > 0 && string(x.Result) != "null") {
		return a
	}

	output, errors := t.readOutput(ctx, x.ID)
	if len(x.Result) == 0 || (output != nil && output != "") { // a function that returned nothing may print nothing
		a["output"] = output
	}
	if errors != "" {
		a["stderr"] = errors
	}
	return a
}

// taskSummary returns the fields of a CPU_RESULT, except for what the program printed.
func taskSummary(x TaskInfo) map[string]any {
	a := map[string]any{
		"task_id": clientName(x), "id": x.ID, "state": x.State, "result": x.Result, "error": nil,
		"exit_code": x.ExitCode, "peer": x.Peer, "attempt": x.Attempt,
		"execution_time": x.Execution, "waiting_time": x.Waiting, "turnaround_time": x.Turnaround,
	}
	if x.WhyStarlark != "" {
		a["why_starlark"] = x.WhyStarlark
	}

	switch {
	case x.State != "failed" && x.State != "cancelled":
	case x.Error == "" && x.Cause == plane.Exited && x.ExitCode != nil:
		a["error"] = fmt.Sprintf("exited with code %d", *x.ExitCode)
	case x.Cause == plane.Exited:
		a["error"] = cmp.Or(x.Error, x.Cause)
	default: // the error is the runner's, which names the flag of dfsctl
		a["error"] = strings.Replace(cmp.Or(x.Error, x.Cause), "--timeout gives", "the field timeout gives", 1)
	}
	return a
}

const printedMax = 1 << 20

// readOutput returns the first printedMax bytes that a task that has ended wrote to standard output, nil if they are
// not available, and the same of standard error.
func (t *taskMessages) readOutput(ctx context.Context, id string) (output any, errors string) {
	var out, errs []byte
	for ask := (OutputAsk{ID: id, Now: true}); len(out) < printedMax; {
		doc, err := t.outputs.nextOutput(ctx, ask)
		if err != nil || doc.Missing != "" {
			return nil, ""
		}
		for _, p := range doc.Pieces {
			if p.Stream == worker.Stdout {
				out = append(out, p.Data...)
			} else if len(errs) < printedMax {
				errs = append(errs, p.Data...)
			}
		}
		if len(doc.Pieces) == 0 {
			break
		}
		ask.Attempt = doc.Attempt
		ask.From = doc.Next
	}
	text := func(b []byte) string { return strings.ToValidUTF8(string(b[:min(len(b), printedMax)]), "\uFFFD") }
	return text(out), text(errs)
}

// findTask returns the task that a message refers to. The field "id" is the cluster's id of the task. The field
// "task_id" is the client's own name for it; if no task has that name, it is read as an id. Several tasks may have the
// same name. A task of this connection is then preferred, and otherwise the newest. The error is fault.NotExist, or
// fault.Conflict if task_id is the name of one task and the id of another.
func (t *taskMessages) findTask(ctx context.Context, f *messageFields) (TaskInfo, error) {
	if f.m["id"] != nil {
		return t.taskByID(ctx, f, f.id("id"))
	}
	id := f.id("task_id")
	if f.err != nil {
		return TaskInfo{}, f.err
	}

	name := f.taskName()
	if own := f.own[name]; own != "" {
		return t.taskByID(ctx, f, own)
	}

	named, err := t.names.find(ctx, name)
	switch {
	case err != nil:
		return TaskInfo{}, err
	case named == 0:
		return t.taskByID(ctx, f, id)
	case f.m["client"] == nil && id != taskID(named):
		if _, err := t.taskByID(ctx, f, id); err == nil {
			err = fault.New("task", fault.Conflict, "%s is the id of one task, and a client's name for task %d", id,
				named)
			return TaskInfo{}, fault.Advise(err, "ask by the field id")
		}
	}
	return t.taskByID(ctx, f, taskID(named))
}

// taskByID returns the task with this whole id. The error is of kind fault.NotExist.
func (t *taskMessages) taskByID(ctx context.Context, f *messageFields, id string) (TaskInfo, error) {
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
