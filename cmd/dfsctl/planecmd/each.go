package planecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/bytetext"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

const (
	// eachPendingMax limits the tasks that are submitted and whose results dfsctl has not collected. So the history and
	// the peers still have these results, however long the list is, and one op cancels all of them. They also fit
	// into the reserved end of the queue.
	eachPendingMax = plane.FewTasks

	outputWaitSeconds = 60 // seconds for which a batch waits for the output on one peer, in all
)

// taskPerInputFlags are the flags that need --each.
type taskPerInputFlags struct {
	jobs    uint16 // tasks at once; 0 leaves that to the cluster
	maxArgs uint16 // inputs for each task; 0: one, which may stand in placeholders
	numbers string
	dryRun  bool
}

// taskPerInputRunner is one "dfsctl run --each".
type taskPerInputRunner struct {
	*requestBuilder
	commandArgs  []string   // the program or command, as it was typed
	*taskDraft              // with placeholders
	inputs       []string   // the first input of each task
	groups       [][]string // with --max-args: all inputs of each task
	inputNumbers []int      // of the inputs
	usesNumber   bool       // {#} is used

	signalCtx     context.Context
	waitedSeconds map[string]int // seconds spent on missing output, by peer
	lostOutput    bool
	batchClosed   bool // by "task cancel --batch"
}

// runEach runs a task for each input.
func (x *SubcommandFactory) runEach(
	c *cobra.Command, flags *taskFlags, args []string, each taskPerInputFlags, detach bool,
) error {
	e := &taskPerInputRunner{
		requestBuilder: x.newRequestBuilder(c, detach),
		signalCtx:      c.Context(),
		waitedSeconds:  map[string]int{},
	}
	if err := e.prepare(flags, args, each); err != nil {
		return runError(err)
	}

	if len(e.inputs) == 0 {
		printNote(c, "there are no inputs")
	}
	if each.dryRun {
		return runError(e.dryRun())
	}
	if detach {
		return runError(e.detach())
	}

	watcher, err := x.newBatchWatcher(c, e.inputs)
	if err != nil {
		return runError(err)
	}

	for i, group := range e.groups {
		watcher.results[i].Group = group
	}

	out := c.OutOrStdout()
	if cli.WantsJSON(c) {
		c.SetOut(c.ErrOrStderr())
	}
	watcher.output = &outputViewer{client: watcher.client, retryMissing: e.awaitOutput}
	signalled, err := watchOrCancel(c, watcher.pendingIDs, func(i *interruptHandler) error {
		return e.submitAll(watcher, i, int(each.jobs))
	})
	c.SetOut(out)
	err = cmp.Or(err, watcher.summarize(c.ErrOrStderr(), 0))
	x.printTaskNotes(c, &e.req, watcher.output)
	e.printRepeatCommand(watcher.results)

	if signalled || e.batchClosed {
		return exitWith(exitCancelled, err)
	}
	if e.lostOutput && err == nil {
		err = cli.Hint(fault.New("run", fault.Other, "the output of some tasks is missing"), "dfsctl status")
	}
	return exitWith(watcher.exitCode(), err)
}

// awaitOutput reports whether to ask again for the missing output of a task, whose peer may be restarting.
func (runner *taskPerInputRunner) awaitOutput(doc control.Output) bool {
	if doc.Task.State != "done" {
		return false
	}
	runner.waitedSeconds[doc.Peer]++
	if runner.waitedSeconds[doc.Peer] <= outputWaitSeconds && clock.Sleep(runner.signalCtx, time.Second) {
		return true
	}
	runner.lostOutput = true
	return false
}

func (runner *taskPerInputRunner) prepare(flags *taskFlags, args []string, each taskPerInputFlags) (err error) {
	runner.commandArgs, runner.inputs, err = splitInputs(runner.cmd.Context(), args, runner.cmd.InOrStdin())
	if err != nil {
		return err
	}

	runner.inputNumbers, err = parseNumbers(runner.cmd.Context(), each.numbers, len(runner.inputs))
	if err != nil {
		return err
	}

	runner.taskDraft, err = flags.draft(runner.cmd, runner.commandArgs)
	if err != nil {
		return err
	}
	runner.isTemplate = true
	if err := runner.build(runner.taskDraft); err != nil {
		return err
	}

	if err := runner.checkLogName(runner.paths.logFile); err != nil {
		return err
	}

	words := slices.Concat(runner.req.Command, runner.paths.list())
	_, runner.usesNumber = hasPlaceholders(words...)
	for _, text := range unsupportedFormWarnings(words) {
		fmt.Fprintln(runner.cmd.ErrOrStderr(), "warning:", text)
	}
	if input, number := hasPlaceholders(runner.req.Command...); !input && !number {
		runner.req.Command = append(slices.Clip(runner.req.Command), "{}")
	}

	for i, input := range runner.inputs {
		command := expandPlaceholders(runner.req.Command, input, runner.inputNumbers[i])
		if err := runner.checkReachable(runner.taskDraft, command); err != nil {
			return err
		}
	}

	if runner.cmd.Flags().Changed("max-args") {
		if err := runner.groupInputs(int(each.maxArgs), words); err != nil {
			return err
		}
	}

	runner.req.Env = append(runner.req.Env, newBatchEnv(len(runner.inputs))...)
	return checkScript(runner.req.Command)
}

// checkLogName refuses a --log that would append the output of a task to its input.
func (runner *taskPerInputRunner) checkLogName(template string) error {
	if template == "" {
		return nil
	}
	for i, input := range runner.inputs {
		name := expandPlaceholders([]string{template}, input, runner.inputNumbers[i])[0]
		if filepath.Clean(name) == filepath.Clean(input) {
			return cli.Hint(fault.New("run", fault.Invalid, "--log would append to the input %s", cli.Printable(input)),
				"give the logs names of their own, such as --log 'logs/{#}.log'")
		}
	}
	return nil
}

// buildBatch returns the tasks for a range of the inputs.
func (runner *taskPerInputRunner) buildBatch(from, to int) (control.Batch, error) {
	var drafts []*taskDraft
	for i := from; i < to; i++ {
		input := runner.inputs[i]
		number := runner.inputNumbers[i]
		d := *runner.taskDraft
		d.isTemplate = false
		d.req.Command = expandPlaceholders(d.req.Command, input, number)
		if runner.groups == nil {
			d.req.Env = append(slices.Clip(d.req.Env), control.InputVariable+input)
		} else {
			d.req.Command = appendInputs(d.req.Command, runner.groups[i][1:])
		}
		if paths := d.paths.list(); hasAnyPlaceholder(paths...) {
			d.paths = localPathsOf(expandPlaceholders(paths, input, number))
			if err := runner.setPaths(&d); err != nil {
				return control.Batch{}, err
			}
		}
		drafts = append(drafts, &d)
	}
	return newBatch(drafts), nil
}

func (runner *taskPerInputRunner) detach() error {
	if len(runner.inputs) > plane.TasksRemembered {
		return cli.Hint(fault.New("run", fault.TooBig, "%d tasks: the cluster remembers the results of %d",
			len(runner.inputs), plane.TasksRemembered), "the same command without --detach, for example under nohup")
	}
	req, err := runner.buildBatch(0, len(runner.inputs))
	if err != nil {
		return err
	}
	return submitBatch(runner.cmd, req, func(w io.Writer, d control.Submitted) {
		if len(d.IDs) > 0 {
			fmt.Fprintln(w, strings.Join(d.IDs, "\n"))
			printNote(runner.cmd, "dfsctl task wait --batch "+d.IDs[0]+" waits for all of them")
		}
	})
}

// submitAll submits tasks as others end, and returns when all have ended. After a refusal or a cancellation it submits
// no more.
func (runner *taskPerInputRunner) submitAll(
	watcher *batchWatcher, interrupts *interruptHandler, jobs int,
) (submitErr error) {
	window := min(cmp.Or(jobs, eachPendingMax), eachPendingMax)
	detach := func() {}
	defer func() { detach() }()

	for next := 0; ; {
		freeSlots := window - len(watcher.pendingIDs())

		// Without --jobs, the window is refilled only when it is half empty, so that tasks go in few large batches.
		shouldSubmit := (freeSlots > 0 && jobs > 0) || freeSlots > window/2
		if shouldSubmit && next < len(runner.inputs) && submitErr == nil && !runner.batchClosed &&
			watcher.counts["cancelled"] == 0 {
			if watcher.counts["done"]+watcher.counts["failed"] > 0 {
				runner.req.AfterBatch = nil // it has succeeded, and may leave the history before the last input
			}

			from := next
			next = min(next+freeSlots, len(runner.inputs))
			submitErr = watcher.add(func() ([]string, error) {
				return runner.submit(watcher.client, interrupts, from, next)
			})

			// The new request is in place before the earlier one ends, so the tasks are watched at every moment.
			detachPrevious := detach
			detach = attachTasks(runner.cmd, watcher.pendingIDs())
			detachPrevious()
		}

		if len(watcher.pendingIDs()) == 0 {
			return submitErr
		}
		if err := watcher.collect(runner.cmd.Context()); err != nil {
			return err
		}
	}
}

func (runner *taskPerInputRunner) submit(
	client *control.Client, interrupts *interruptHandler, from, to int,
) ([]string, error) {
	req, err := runner.buildBatch(from, to)
	if err != nil || interrupts.signalled() {
		return nil, err
	}

	var doc control.Submitted
	err = client.Ask(runner.cmd.Context(), "task/batch", req, &doc)
	runner.batchClosed = fault.KindOf(err) == fault.Stale
	if runner.batchClosed {
		return nil, nil
	}
	if from == 0 { // all parts have the same program
		printLanguageNotes(runner.cmd, doc)
	}
	return doc.IDs, addPlaneHint(err)
}

// dryRunTaskPreview is a task of --dry-run.
type dryRunTaskPreview struct {
	Input   bytetext.Text              `json:"input"`
	Number  int                        `json:"number"`
	Command bytetext.BinarySafeStrings `json:"command"`
	Out     bytetext.Text              `json:"out,omitempty"` // within the drive
	Log     bytetext.Text              `json:"log,omitempty"` // likewise
}

// dryRun prints the command of each task, quoted for a shell.
func (runner *taskPerInputRunner) dryRun() error {
	previews := make([]dryRunTaskPreview, len(runner.inputs))
	for i, input := range runner.inputs {
		req, err := runner.buildBatch(i, i+1)
		if err != nil {
			return err
		}
		t := req.Tasks[0]
		if runner.req.Program != nil {
			t.Command = slices.Insert(t.Command, 0, runner.commandArgs[0])
		}
		previews[i] = dryRunTaskPreview{bytetext.Text(input), runner.inputNumbers[i], t.Command, bytetext.Text(t.Out),
			bytetext.Text(t.Log)}
	}

	return cli.PrintResult(runner.cmd, map[string]any{"schema": control.Schema, "tasks": previews}, func(w io.Writer) {
		for _, t := range previews {
			fmt.Fprintln(w, shellLine(t.Command))
		}
	})
}
