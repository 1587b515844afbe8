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
	*SubcommandFactory
	cmd           *cobra.Command
	commandArgs   []string        // the program or command, as it was typed
	req           control.TaskAsk // with placeholders
	pathTemplates []string        // taskFlags.pathList, if it has placeholders
	largeProgram  string          // as in taskFlags
	inputs        []string        // the first input of each task
	groups        [][]string      // with --max-args: all inputs of each task
	inputNumbers  []int           // of the inputs
	usesNumber    bool            // {#} is used

	signalCtx     context.Context
	waitedSeconds map[string]int // seconds spent on missing output, by peer
	lostOutput    bool
	batchClosed   bool // by "task cancel --batch"
}

// runEach runs a task for each input.
func (x *SubcommandFactory) runEach(
	c *cobra.Command, flags *taskFlags, args []string, each taskPerInputFlags, detach bool,
) error {
	e := &taskPerInputRunner{SubcommandFactory: x, cmd: c, signalCtx: c.Context(), waitedSeconds: map[string]int{}}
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
func (tpir *taskPerInputRunner) awaitOutput(doc control.Output) bool {
	if doc.Task.State != "done" {
		return false
	}
	tpir.waitedSeconds[doc.Peer]++
	if tpir.waitedSeconds[doc.Peer] <= outputWaitSeconds && clock.Sleep(tpir.signalCtx, time.Second) {
		return true
	}
	tpir.lostOutput = true
	return false
}

func (tpir *taskPerInputRunner) prepare(flags *taskFlags, args []string, each taskPerInputFlags) (err error) {
	tpir.commandArgs, tpir.inputs, err = splitInputs(tpir.cmd.Context(), args, tpir.cmd.InOrStdin())
	if err != nil {
		return err
	}

	tpir.inputNumbers, err = parseNumbers(tpir.cmd.Context(), each.numbers, len(tpir.inputs))
	if err != nil {
		return err
	}

	if err := tpir.checkLogName(flags.logFile); err != nil {
		return err
	}

	paths := flags.pathList()
	if input, number := hasPlaceholders(paths...); input || number {
		tpir.pathTemplates = paths
		defer flags.setPathList(paths)
		flags.setPathList(new(taskFlags).pathList())
	}

	tpir.req, err = flags.buildRequest(tpir.SubcommandFactory, tpir.cmd, tpir.commandArgs,
		tpir.cmd.ArgsLenAtDash() == 0)
	if err != nil {
		return err
	}
	tpir.largeProgram = flags.largeProgram
	if text := tpir.confidentialNote(tpir.commandArgs[0], &tpir.req); text != "" {
		fmt.Fprintln(tpir.cmd.ErrOrStderr(), text)
	}

	// The first input stands for all, because each look at a path may ask the drive.
	printNote(tpir.cmd, tpir.unreachableArgumentNote(tpir.inputs[:min(1, len(tpir.inputs))]))

	words := slices.Concat(tpir.req.Command, paths)
	_, tpir.usesNumber = hasPlaceholders(words...)
	for _, text := range unsupportedFormWarnings(words) {
		fmt.Fprintln(tpir.cmd.ErrOrStderr(), "warning:", text)
	}
	if input, number := hasPlaceholders(tpir.req.Command...); !input && !number {
		tpir.req.Command = append(slices.Clip(tpir.req.Command), "{}")
	}

	if tpir.cmd.Flags().Changed("max-args") {
		if err := tpir.groupInputs(int(each.maxArgs), words); err != nil {
			return err
		}
	}

	tpir.req.Env = append(tpir.req.Env, newBatchEnv(len(tpir.inputs))...)
	return checkScript(tpir.req.Command)
}

// checkLogName refuses a --log that would append the output of a task to its input.
func (tpir *taskPerInputRunner) checkLogName(template string) error {
	if template == "" {
		return nil
	}
	for i, input := range tpir.inputs {
		name := expandPlaceholders([]string{template}, input, tpir.inputNumbers[i])[0]
		if filepath.Clean(name) == filepath.Clean(input) {
			return cli.Hint(fault.New("run", fault.Invalid, "--log would append to the input %s", cli.Printable(input)),
				"give the logs names of their own, such as --log 'logs/{#}.log'")
		}
	}
	return nil
}

// buildBatch returns the tasks for a range of the inputs.
func (tpir *taskPerInputRunner) buildBatch(from, to int) (control.Batch, error) {
	b := control.Batch{Programs: map[string][]byte{"program": tpir.req.Program}}
	for i := from; i < to; i++ {
		input := tpir.inputs[i]
		number := tpir.inputNumbers[i]
		t := control.BatchTask{TaskAsk: tpir.req, File: "program"}
		t.Program = nil
		t.Command = expandPlaceholders(t.Command, input, number)
		if tpir.groups == nil {
			t.Env = append(slices.Clip(t.Env), control.InputVariable+input)
		} else {
			t.Command = appendInputs(t.Command, tpir.groups[i][1:])
		}
		if tpir.pathTemplates != nil {
			var paths taskFlags
			paths.setPathList(expandPlaceholders(tpir.pathTemplates, input, number))
			if err := paths.setPaths(tpir.SubcommandFactory, tpir.cmd, &t.TaskAsk); err != nil {
				return b, err
			}
		}
		showLargeProgram(&t.TaskAsk, tpir.largeProgram)
		b.Tasks = append(b.Tasks, t)
	}
	return b, nil
}

func (tpir *taskPerInputRunner) detach() error {
	if len(tpir.inputs) > plane.TasksRemembered {
		return cli.Hint(fault.New("run", fault.TooBig, "%d tasks: the cluster remembers the results of %d",
			len(tpir.inputs), plane.TasksRemembered), "the same command without --detach, for example under nohup")
	}
	req, err := tpir.buildBatch(0, len(tpir.inputs))
	if err != nil {
		return err
	}
	return submitBatch(tpir.cmd, req, func(w io.Writer, d control.Submitted) {
		if len(d.IDs) > 0 {
			fmt.Fprintln(w, strings.Join(d.IDs, "\n"))
			printNote(tpir.cmd, "dfsctl task wait --batch "+d.IDs[0]+" waits for all of them")
		}
	})
}

// submitAll submits tasks as others end, and returns when all have ended. After a refusal or a cancellation it submits
// no more.
func (tpir *taskPerInputRunner) submitAll(
	watcher *batchWatcher, interrupts *interruptHandler, jobs int,
) (submitErr error) {
	window := min(cmp.Or(jobs, eachPendingMax), eachPendingMax)
	detach := func() {}
	defer func() { detach() }()

	for next := 0; ; {
		freeSlots := window - len(watcher.pendingIDs())

		// Without --jobs, the window is refilled only when it is half empty, so that tasks go in few large batches.
		shouldSubmit := (freeSlots > 0 && jobs > 0) || freeSlots > window/2
		if shouldSubmit && next < len(tpir.inputs) && submitErr == nil && !tpir.batchClosed &&
			watcher.counts["cancelled"] == 0 {
			if watcher.counts["done"]+watcher.counts["failed"] > 0 {
				tpir.req.AfterBatch = nil // it has succeeded, and may leave the history before the last input
			}

			from := next
			next = min(next+freeSlots, len(tpir.inputs))
			submitErr = watcher.add(func() ([]string, error) {
				return tpir.submit(watcher.client, interrupts, from, next)
			})

			// The new request is in place before the earlier one ends, so the tasks are watched at every moment.
			detachPrevious := detach
			detach = attachTasks(tpir.cmd, watcher.pendingIDs())
			detachPrevious()
		}

		if len(watcher.pendingIDs()) == 0 {
			return submitErr
		}
		if err := watcher.collect(tpir.cmd.Context()); err != nil {
			return err
		}
	}
}

func (tpir *taskPerInputRunner) submit(
	client *control.Client, interrupts *interruptHandler, from, to int,
) ([]string, error) {
	req, err := tpir.buildBatch(from, to)
	if err != nil || interrupts.signalled() {
		return nil, err
	}

	var doc control.Submitted
	err = client.Ask(tpir.cmd.Context(), "task/batch", req, &doc)
	tpir.batchClosed = fault.KindOf(err) == fault.Stale
	if tpir.batchClosed {
		return nil, nil
	}
	if from == 0 { // all parts have the same program
		printLanguageNotes(tpir.cmd, doc)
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
func (tpir *taskPerInputRunner) dryRun() error {
	previews := make([]dryRunTaskPreview, len(tpir.inputs))
	for i, input := range tpir.inputs {
		req, err := tpir.buildBatch(i, i+1)
		if err != nil {
			return err
		}
		t := req.Tasks[0]
		if tpir.req.Program != nil {
			t.Command = slices.Insert(t.Command, 0, tpir.commandArgs[0])
		}
		previews[i] = dryRunTaskPreview{bytetext.Text(input), tpir.inputNumbers[i], t.Command, bytetext.Text(t.Out),
			bytetext.Text(t.Log)}
	}

	return cli.PrintResult(tpir.cmd, map[string]any{"schema": control.Schema, "tasks": previews}, func(w io.Writer) {
		for _, t := range previews {
			var line []string
			for _, word := range t.Command {
				line = append(line, cli.ShellQuote(word))
			}
			fmt.Fprintln(w, strings.Join(line, " "))
		}
	})
}
