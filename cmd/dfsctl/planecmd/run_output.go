package planecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

// showTasks prints the output of the tasks, one task after the other. It returns nil if all tasks succeed. Otherwise it
// returns an error that carries the exit code for dfsctl, which comes from the first unsuccessful task in ids.
//
// printOutput must print the output of one task with v, and return when that task has ended. If the tasks call a
// function (dfsctl run --function), showTasks also prints its return values.
//
// With --json, the tasks' output goes to standard error, and standard output gets one JSON document that describes the
// ended tasks. drafts are the descriptions from which the tasks were submitted.
func (x *SubcommandFactory) showTasks(c *cobra.Command, ids []string, drafts []*taskDraft, v *outputViewer,
	printOutput func(*cobra.Command, string) (control.TaskInfo, error)) error {
	out := c.OutOrStdout()
	if cli.WantsJSON(c) {
		c.SetOut(c.ErrOrStderr())
		defer c.SetOut(out)
	}

	hasRetries := slices.ContainsFunc(drafts, func(d *taskDraft) bool { return d.req.Retries > 0 })
	v.spoolsOutput = hasRetries && isOutputData(c)

	hasKeys := !slices.ContainsFunc(drafts, func(d *taskDraft) bool { return d.req.Key == "" })
	ended, code, err := followTasks(c, ids, func(c *cobra.Command, id string) (control.TaskInfo, error) {
		t, err := printOutput(c, id)
		if err == nil && !hasKeys && v.signalCtx.Err() == nil { // a signal cancels all tasks at once
			err = preventRevival(c, t)
		}
		return t, err
	})
	if err == nil && cli.WantsJSON(c) {
		c.SetOut(out)
		err = cli.PrintResult(c, endedTasksDoc(ended, isFromBatchFile(drafts)), nil)
	}
	x.summarizeShown(c, ids, drafts, ended, v)

	if err == nil && v.signalCtx.Err() == nil {
		err = v.checkStreams(c, code)
	}
	return exitWith(code, err)
}

// exitWith returns the error that gives dfsctl the exit code of its tasks, unless err kept it from watching them.
func exitWith(code int, err error) error {
	switch {
	case oserr.Is(err, syscall.EPIPE): // the reader of the output has exited, as in "dfsctl run ... | head"
		return cli.SilentExitCode(exitCancelled)
	case err != nil:
		return runError(err)
	}
	if code != 0 {
		return cli.SilentExitCode(code)
	}
	return nil
}

// endedTasksDoc returns the JSON document for ended tasks: a list, or a TaskInfo for one task outside a batch.
func endedTasksDoc(tasks []control.TaskInfo, isBatch bool) any {
	if len(tasks) != 1 || isBatch {
		return control.Tasks{Schema: control.Schema, Tasks: tasks}
	}
	tasks[0].Schema = control.Schema
	return tasks[0]
}

// followTasks does the work of showTasks. It prints the output of each task until the task has ended, and returns the
// ended tasks and the exit code for dfsctl.
func followTasks(c *cobra.Command, ids []string,
	printOutput func(*cobra.Command, string) (control.TaskInfo, error)) (
	ended []control.TaskInfo, code int, err error) {
	defer attachTasks(c, ids)() // meanwhile the sidecar cancels the tasks if dfsctl is killed
	signalled, err := watchOrCancel(c, func() []string { return ids }, func(i *interruptHandler) error {
		for _, id := range ids {
			t, err := printOutput(c, id)
			if err == nil && !(i.signalled() && t.State == "cancelled") {
				err = printTaskEnd(c, t, t.Function != "" && !cli.WantsJSON(c)) // the JSON document has the results
			}
			if err != nil {
				return err
			}
			ended = append(ended, t)
			if code == 0 {
				code = exitCode(t)
			}
		}
		return nil
	})

	if signalled {
		code = exitCancelled
	}
	return ended, code, err
}

// outputViewer shows the output of tasks.
type outputViewer struct {
	// If the first task has not started after this time, the viewer prints why the task is waiting. It then sets the
	// field to 0, which turns the explanation off.
	explainAfter time.Duration
	client       *control.Client // nil until it is needed

	signalCtx     context.Context // ends with the first signal
	waitedSeconds map[string]int  // for missing output, by peer; nil: the viewer does not wait

	onlyOutput bool // the exit code tells nothing about the task, so missing output is an error even if it has failed

	spoolsOutput bool // standard output gets only the last attempt of a task, when the task has ended

	sendsInput bool // dfsctl sends its standard input to the task
	demand     inputDemand

	incompleteTask string // the first task whose incomplete output is an error, or ""
	mixedTask      string // the first task of which standard output has more than one attempt, or ""

	firstFailure *failedTask // the first task that has failed
	reusedResult bool        // a task got the result of an earlier one
}

const (
	lastOutputMax     = 8 << 10 // bytes of a failure
	outputWaitSeconds = 60      // for which a command waits for the output on one peer, in all
)

// newOutputViewer returns a viewer for tasks that c has just submitted.
func newOutputViewer(c *cobra.Command) *outputViewer {
	return &outputViewer{explainAfter: explainWaitAfter, signalCtx: c.Context(), waitedSeconds: map[string]int{}}
}

// checkStreams returns an error if the tasks have missed the standard input of dfsctl, or else outputError.
func (v *outputViewer) checkStreams(c *cobra.Command, code int) error {
	if v.sendsInput {
		return v.outputError(code)
	}
	return cmp.Or(v.demand.check(c), v.outputError(code))
}

// outputError returns an error if the shown output cannot be trusted. code is the exit code of the tasks.
func (v *outputViewer) outputError(code int) error {
	switch {
	case v.incompleteTask != "":
		return cli.Hint(fault.New("output", fault.Other, "the output of some tasks is missing"),
			"dfsctl status, then dfsctl task logs %s", v.incompleteTask)
	case v.mixedTask != "" && code == 0:
		return cli.Hint(fault.New("output", fault.Other, "it has parts of several attempts of task %s", v.mixedTask),
			"dfsctl task logs %s, which prints only the last attempt", v.mixedTask)
	}
	return nil
}

// awaitOutput reports whether to ask again for the missing output of a successful task, whose peer may be restarting.
func (v *outputViewer) awaitOutput(doc control.Output) bool {
	if doc.Task.State != "done" || v.waitedSeconds == nil {
		return false
	}
	v.waitedSeconds[doc.Peer]++
	return v.waitedSeconds[doc.Peer] <= outputWaitSeconds && clock.Sleep(v.signalCtx, time.Second)
}

// recordEnd remembers the facts about an ended task that deserve a note or an error. doc is its last answer.
func (v *outputViewer) recordEnd(doc control.Output, lastOutput []byte) {
	t := *doc.Task
	v.demand.add(t)
	v.reusedResult = v.reusedResult || t.Of != ""
	if v.firstFailure == nil && t.State == "failed" {
		v.firstFailure = &failedTask{t, string(lastOutput)}
	}

	isIncomplete := doc.Missing != "" || strings.HasPrefix(t.Error, worker.OutputNotStored)
	if isIncomplete && (t.State == "done" || v.onlyOutput) {
		v.incompleteTask = cmp.Or(v.incompleteTask, t.ID)
	}
}

const explainWaitAfter = 1500 * time.Millisecond // most tasks start sooner

// stream prints the output of a task until the task has ended, and returns the ended task. It uses long polling: each
// request names the position from which dfsctl needs output, and the sidecar answers as soon as there is more. If the
// task starts again, for example because its peer died, an attemptPrinter decides what is printed.
func (v *outputViewer) stream(c *cobra.Command, id string) (control.TaskInfo, error) {
	return v.streamFrom(c, control.OutputAsk{ID: id})
}

func (v *outputViewer) streamFrom(c *cobra.Command, req control.OutputAsk) (_ control.TaskInfo, err error) {
	if v.client == nil {
		v.client, err = newPlaneClient(c)
		if err != nil {
			return control.TaskInfo{}, err
		}
	}

	printer := newAttemptPrinter(c)
	var spool outputSpool
	if v.spoolsOutput {
		printer.stdout = &spool
		printer.skipsRepeats = false
		defer func() { err = cmp.Or(err, spool.flush(c.OutOrStdout())) }()
	}

	reader := v.client.NewOutputReader()
	var lastOutput []byte
	for {
		doc, err := v.nextOutput(c, reader, req)
		if err != nil {
			return control.TaskInfo{}, err
		}

		if doc.Attempt != req.Attempt {
			printer.beginAttempt()
			if spool.discard() {
				printNote(c, fmt.Sprintf("the standard output of attempt %d is discarded", req.Attempt))
			}
			if req.Attempt != 0 {
				fmt.Fprintf(c.ErrOrStderr(), "dfsctl: attempt %d on %s\n", doc.Attempt, doc.Peer)
			}
		}
		req.Attempt = doc.Attempt
		req.From = doc.Next

		differs, err := printer.print(doc.Pieces)
		if err != nil {
			return control.TaskInfo{}, err
		}
		for _, p := range doc.Pieces {
			lastOutput = appendToTail(lastOutput, p.Data)
		}

		isComplete := doc.Task != nil && doc.Task.State != "cancelled" && doc.Missing == ""
		switch {
		case differs || (isComplete && printer.isBehind()):
			fmt.Fprintf(c.ErrOrStderr(), "dfsctl: the output of attempt %d differs from the printed one, "+
				"and follows whole; dfsctl task logs %s prints it alone\n", doc.Attempt, req.ID)
			v.mixedTask = cmp.Or(v.mixedTask, req.ID)
			printer.rewind()
			req.From = 0
		case doc.Task == nil, doc.Missing != "" && v.awaitOutput(doc):
		default:
			if doc.Missing != "" {
				fmt.Fprintf(c.ErrOrStderr(), "dfsctl: cannot show the output of the task: %s\n",
					cli.PrintableText(doc.Missing))
			}
			v.recordEnd(doc, lastOutput)
			return *doc.Task, nil
		}
	}
}

// nextOutput returns the answer to req. It outlasts a restart of the sidecar.
func (v *outputViewer) nextOutput(
	c *cobra.Command, reader *control.OutputReader, req control.OutputAsk,
) (control.Output, error) {
	for {
		ctx := c.Context()
		cancel := func() {}

		// The first request gets a time limit, because it would otherwise wait in silence for a task that does not
		// start.
		if v.explainAfter > 0 {
			ctx, cancel = context.WithTimeout(ctx, v.explainAfter)
			v.explainAfter = 0
		}

		doc, err := reader.Next(ctx, req)
		timeToExplain := ctx.Err() != nil && c.Context().Err() == nil
		cancel()

		switch {
		case err == nil:
			return doc, nil
		case timeToExplain:
			explainWait(c, v.client, req.ID)
		case !awaitRestart(v.signalCtx, err):
			return doc, addPlaneHint(err)
		}
	}
}

// awaitRestart pauses and returns true if err may come from a sidecar that restarts. Tasks are safe in the log.
// ctx must end with the first signal, because the sidecar may have stopped for good.
func awaitRestart(ctx context.Context, err error) bool {
	kind := fault.KindOf(err)
	return (kind == fault.Unreachable || kind == fault.Canceled) && ctx.Err() == nil && clock.Sleep(ctx, time.Second)
}

// explainWait prints why a task has not started yet. It prints nothing if the task has started.
func explainWait(c *cobra.Command, client *control.Client, id string) {
	var t control.TaskInfo
	err := client.Ask(c.Context(), "task/info", control.TaskName{ID: id}, &t)
	// An error is not printed here. If it persists, the caller's next request for output fails too, and reports it.
	if err != nil || t.State != "pending" {
		return
	}
	if probe := stallProbeOf(c); probe != nil && awaitsAbsentPeer(t) {
		probe.explained.Store(true)
	}

	fmt.Fprintf(c.ErrOrStderr(), "dfsctl: task %s waits:\n", id)
	for _, r := range t.Reasons {
		fmt.Fprintln(c.ErrOrStderr(), "  "+cli.PrintableText(r))
	}
}

// printTaskEnd prints the error message of an ended task, if there is one. If printResult is true and the task has
// succeeded, printTaskEnd also prints the return value of the task's function (--function).
func printTaskEnd(c *cobra.Command, t control.TaskInfo, printResult bool) error {
	// A successful task can have a message too, for example that a child process was killed.
	if t.Error != "" && t.Error != plane.StoppedText { // the summary tells of a stop
		fmt.Fprintln(c.ErrOrStderr(), strings.TrimSuffix(t.Error, "\n"))
	}
	printWarning(c, signalText(t))
	if t.State == "done" && printResult {
		_, err := fmt.Fprintf(c.OutOrStdout(), "%s\n", t.Result)
		return fault.WrapKind("output", fault.Other, err)
	}
	return nil
}

// exitCode returns the exit code of "dfsctl run" for an ended task.
func exitCode(t control.TaskInfo) int {
	switch {
	case t.State == "done":
		return 0
	case t.State == "cancelled":
		return exitCancelled
	case t.Cause == "timed out":
		return exitTimedOut
	case t.ExitCode != nil && *t.ExitCode > 0 && *t.ExitCode < 256:
		return int(*t.ExitCode)
	}
	return 1
}
