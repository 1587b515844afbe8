package planecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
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
	// the peers still have these results, however long the list is, and one op cancels all of them.
	eachPendingMax = 400

	outputWaitSeconds = 60 // seconds for which a batch waits for the output on one peer, in all
)

// eachFlags are the flags that need --each.
type eachFlags struct {
	jobs    uint16 // tasks at once; 0 leaves that to the cluster
	numbers string
	dryRun  bool
}

// eachRun is one "dfsctl run --each".
type eachRun struct {
	*Commands
	cmd      *cobra.Command
	typed    []string        // the program or command, as it was typed
	req      control.TaskAsk // with placeholders
	paths    taskFlags       // --input and --out, if they have placeholders
	inputs   []string
	numbers  []int // of the inputs
	numbered bool  // {#} is used

	signalCtx  context.Context
	waited     map[string]int // seconds spent on missing output, by peer
	lostOutput bool
	closed     bool // by "task cancel --batch"
}

// runEach runs a task for each input.
func (x *Commands) runEach(c *cobra.Command, flags *taskFlags, args []string, each eachFlags, detach bool) error {
	e := &eachRun{Commands: x, cmd: c, signalCtx: c.Context(), waited: map[string]int{}}
	if err := e.prepare(flags, args, each.numbers); err != nil {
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

	out := c.OutOrStdout()
	if cli.WantsJSON(c) {
		c.SetOut(c.ErrOrStderr())
	}
	watcher.output = &outputViewer{client: watcher.client, retryMissing: e.awaitOutput}
	signalled, err := watchOrCancel(c, watcher.openIDs, func(i *interruptHandler) error {
		return e.submitAll(watcher, i, int(each.jobs))
	})
	c.SetOut(out)
	err = cmp.Or(err, watcher.summarize(c.ErrOrStderr(), 0))
	x.printTaskNotes(c, &e.req, watcher.output)
	e.printRepeatCommand(watcher.results)

	if signalled || e.closed {
		return exitWith(exitCancelled, err)
	}
	if e.lostOutput && err == nil {
		err = cli.Hint(fault.New("run", fault.Other, "the output of some tasks is missing"), "dfsctl status")
	}
	return exitWith(watcher.exitCode(), err)
}

// awaitOutput reports whether to ask again for the missing output of a task, whose peer may be restarting.
func (e *eachRun) awaitOutput(doc control.Output) bool {
	if doc.Task.State != "done" {
		return false
	}
	e.waited[doc.Peer]++
	if e.waited[doc.Peer] <= outputWaitSeconds && clock.Sleep(e.signalCtx, time.Second) {
		return true
	}
	e.lostOutput = true
	return false
}

func (e *eachRun) prepare(flags *taskFlags, args []string, numbers string) (err error) {
	e.typed, e.inputs, err = splitInputs(args, e.cmd.InOrStdin())
	if err != nil {
		return err
	}

	e.numbers, err = parseNumbers(numbers, len(e.inputs))
	if err != nil {
		return err
	}

	paths := append([]string{flags.out}, flags.inputs...)
	if input, number := hasPlaceholders(paths...); input || number {
		e.paths = taskFlags{out: flags.out, inputs: flags.inputs}
		defer func() { flags.out, flags.inputs = e.paths.out, e.paths.inputs }()
		flags.out = ""
		flags.inputs = nil
	}

	e.req, err = flags.buildRequest(e.Commands, e.cmd, e.typed, e.cmd.ArgsLenAtDash() == 0)
	if err != nil {
		return err
	}
	if text := e.confidentialNote(e.typed[0], &e.req); text != "" {
		fmt.Fprintln(e.cmd.ErrOrStderr(), text)
	}

	words := slices.Concat(e.req.Command, paths)
	_, e.numbered = hasPlaceholders(words...)
	for _, text := range unsupportedFormWarnings(words) {
		fmt.Fprintln(e.cmd.ErrOrStderr(), "warning:", text)
	}
	if input, number := hasPlaceholders(e.req.Command...); !input && !number {
		e.req.Command = append(slices.Clip(e.req.Command), "{}")
	}

	e.req.Env = append(e.req.Env, newBatchEnv(len(e.inputs))...)
	return checkScript(e.req.Command)
}

// buildBatch returns the tasks for a range of the inputs.
func (e *eachRun) buildBatch(from, to int) (control.Batch, error) {
	b := control.Batch{Programs: map[string][]byte{"program": e.req.Program}}
	for i := from; i < to; i++ {
		input := e.inputs[i]
		number := e.numbers[i]
		t := control.BatchTask{TaskAsk: e.req, File: "program"}
		t.Program = nil
		t.Command = expandPlaceholders(t.Command, input, number)
		t.Env = append(slices.Clip(t.Env), control.InputVariable+input)
		if e.paths.out != "" || len(e.paths.inputs) > 0 {
			paths := taskFlags{out: expandPlaceholders([]string{e.paths.out}, input, number)[0],
				inputs: expandPlaceholders(e.paths.inputs, input, number)}
			if err := paths.setPaths(e.Commands, e.cmd, &t.TaskAsk); err != nil {
				return b, err
			}
		}
		b.Tasks = append(b.Tasks, t)
	}
	return b, nil
}

func (e *eachRun) detach() error {
	if len(e.inputs) > plane.TasksRemembered {
		return cli.Hint(fault.New("run", fault.TooBig, "%d inputs: the cluster remembers the results of %d tasks",
			len(e.inputs), plane.TasksRemembered), "the same command without --detach, for example under nohup")
	}
	req, err := e.buildBatch(0, len(e.inputs))
	if err != nil {
		return err
	}
	return submitBatch(e.cmd, req, func(w io.Writer, d control.Submitted) {
		if len(d.IDs) > 0 {
			fmt.Fprintln(w, strings.Join(d.IDs, "\n"))
			printNote(e.cmd, "dfsctl task wait --batch "+d.IDs[0]+" waits for all of them")
		}
	})
}

// submitAll submits tasks as others end, and returns when all have ended. After a refusal or a cancellation it submits
// no more.
func (e *eachRun) submitAll(watcher *batchWatcher, interrupts *interruptHandler, jobs int) (refusal error) {
	window := min(cmp.Or(jobs, eachPendingMax), eachPendingMax)
	detach := func() {}
	defer func() { detach() }()

	for next := 0; ; {
		room := window - len(watcher.openIDs())

		// Without --jobs, the window is refilled only when it is half empty, so that tasks go in few large batches.
		shouldSubmit := (room > 0 && jobs > 0) || room > window/2
		if shouldSubmit && next < len(e.inputs) && refusal == nil && !e.closed && watcher.counts["cancelled"] == 0 {
			from := next
			next = min(next+room, len(e.inputs))
			refusal = watcher.add(func() ([]string, error) { return e.submit(watcher.client, interrupts, from, next) })

			// The new request is in place before the earlier one ends, so the tasks are watched at every moment.
			earlier := detach
			detach = attachTasks(e.cmd, watcher.openIDs())
			earlier()
		}

		if len(watcher.openIDs()) == 0 {
			return refusal
		}
		if err := watcher.collect(e.cmd.Context()); err != nil {
			return err
		}
	}
}

func (e *eachRun) submit(client *control.Client, interrupts *interruptHandler, from, to int) ([]string, error) {
	req, err := e.buildBatch(from, to)
	if err != nil || interrupts.signalled() {
		return nil, err
	}

	var doc control.Submitted
	err = client.Ask(e.cmd.Context(), "task/batch", req, &doc)
	e.closed = fault.KindOf(err) == fault.Stale
	if e.closed {
		return nil, nil
	}
	if from == 0 { // all parts have the same program
		printLanguageNotes(e.cmd, doc)
	}
	return doc.IDs, addPlaneHint(err)
}

// plannedTask is a task of --dry-run.
type plannedTask struct {
	Input   bytetext.Text              `json:"input"`
	Number  int                        `json:"number"`
	Command bytetext.BinarySafeStrings `json:"command"`
	Out     bytetext.Text              `json:"out,omitempty"` // within the drive
}

// dryRun prints the command of each task, quoted for a shell.
func (e *eachRun) dryRun() error {
	planned := make([]plannedTask, len(e.inputs))
	for i, input := range e.inputs {
		req, err := e.buildBatch(i, i+1)
		if err != nil {
			return err
		}
		t := req.Tasks[0]
		if e.req.Program != nil {
			t.Command = slices.Insert(t.Command, 0, e.typed[0])
		}
		planned[i] = plannedTask{bytetext.Text(input), e.numbers[i], t.Command, bytetext.Text(t.Out)}
	}

	return cli.PrintResult(e.cmd, map[string]any{"schema": control.Schema, "tasks": planned}, func(w io.Writer) {
		for _, t := range planned {
			var line []string
			for _, word := range t.Command {
				line = append(line, cli.ShellQuote(word))
			}
			fmt.Fprintln(w, strings.Join(line, " "))
		}
	})
}
