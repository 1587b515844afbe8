package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/bytetext"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/slurm"
)

const (
	// eachPendingMax limits the tasks that are submitted and whose results dfsctl has not collected. So the history and
	// the peers still have these results, however long the list is, and one op cancels all of them. They also fit
	// into the reserved end of the queue.
	eachPendingMax = plane.FewTasks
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
	*taskDraft // with placeholders

	commandArgs  []string // the program or command, as it was typed
	syntax       placeholderSyntax
	inputs       [][]string // of each task: one from each list, or its group
	isGrouped    bool       // by --max-args
	inputNumbers []int      // of each task
	usesNumber   bool       // {#} is used

	batchClosed bool // by "task cancel --batch"
}

// runEach runs a task for each input.
func (x *SubcommandFactory) runEach(
	c *cobra.Command, flags *taskFlags, args []string, each taskPerInputFlags, detach bool,
) error {
	e := &taskPerInputRunner{requestBuilder: x.newRequestBuilder(c, detach)}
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

	watchUnsentInput(c, e.taskDraft)
	watcher, err := e.newWatcher()
	if err != nil {
		return runError(err)
	}

	out := c.OutOrStdout()
	if cli.WantsJSON(c) {
		c.SetOut(c.ErrOrStderr())
	}
	watcher.preventsRevival = e.req.Key == ""
	watcher.output = newOutputViewer(c)
	watcher.output.client = watcher.client
	watcher.output.explainAfter = 0 // it sees only ended tasks
	signalled, err := watchOrCancel(c, watcher.pendingIDs, func(i *interruptHandler) error {
		return e.submitAll(watcher, i, int(each.jobs))
	})
	c.SetOut(out)
	err = cmp.Or(err, watcher.summarize(c.ErrOrStderr(), 0))
	x.printTaskNotes(c, &e.req, watcher.output)
	if e.req.Key == "" {
		watcher.needed.raiseFlags(c)
		e.printRepeatCommand(watcher.results)
	} else if watcher.counts["failed"]+watcher.counts["cancelled"] > 0 { // the same command would submit nothing
		watcher.needed.printBatchRetry(c, watcher.results[0].ID)
	}

	if signalled || e.batchClosed {
		return exitWith(exitCancelled, err)
	}
	code := watcher.exitCode()
	if err == nil {
		err = watcher.output.checkStreams(c, code)
	}
	return exitWith(code, err)
}

// nameOf returns the name of the task with index i: the inputs from all lists, or the first of its group.
func (runner *taskPerInputRunner) nameOf(i int) string {
	return strings.Join(runner.inputs[i][:runner.syntax.lists], " ")
}

func (runner *taskPerInputRunner) newWatcher() (*batchWatcher, error) {
	names := make([]string, len(runner.inputs))
	for i := range names {
		names[i] = runner.nameOf(i)
	}

	watcher, err := runner.newBatchWatcher(runner.cmd, names)
	if runner.isGrouped || runner.syntax.lists > 1 {
		for i, inputs := range runner.inputs {
			watcher.results[i].Inputs = inputs
			watcher.results[i].unnamedInputs = len(inputs) - runner.syntax.lists
		}
	}
	return watcher, err
}

// prepare reads the inputs, builds the template of the tasks, and checks what will be made of it.
func (runner *taskPerInputRunner) prepare(flags *taskFlags, args []string, each taskPerInputFlags) (err error) {
	if err := runner.readInputs(args, each); err != nil {
		return err
	}

	runner.taskDraft, err = flags.draft(runner.cmd, runner.commandArgs)
	if err != nil {
		return err
	}
	syntax := runner.syntax
	runner.isTemplate = true
	runner.hasPathTemplates = syntax.has(anyPlaceholder, runner.paths.list()...)
	if err := runner.build(runner.taskDraft); err != nil {
		return err
	}

	words := slices.Concat(runner.req.Command, runner.paths.list())
	runner.usesNumber = syntax.has(isNumber, words...)
	for _, text := range syntax.warnings(words) {
		runner.warn("warning: " + text)
	}
	if !syntax.has(anyPlaceholder, runner.req.Command...) {
		runner.req.Command = append(slices.Clip(runner.req.Command), "{}")
	}

	if runner.cmd.Flags().Changed("max-args") {
		if err := runner.groupInputs(int(each.maxArgs), words); err != nil {
			return err
		}
	}

	runner.req.Env = append(runner.req.Env, newBatchEnv(len(runner.inputs))...)
	return runner.checkTasks()
}

func (runner *taskPerInputRunner) readInputs(args []string, each taskPerInputFlags) error {
	reader := listReader{stdin: runner.cmd.InOrStdin()}
	if runner.isDetached && !each.dryRun {
		reader.inputsMax = plane.TasksRemembered * max(1, int(each.maxArgs))
	}

	ctx := runner.cmd.Context()
	command, lists, err := reader.splitInputs(ctx, args)
	if err != nil {
		return err
	}
	runner.commandArgs = command
	runner.syntax = placeholderSyntax{lists: len(lists)}

	runner.inputs, err = combine(lists)
	if err != nil {
		return err
	}
	runner.inputNumbers, err = parseNumbers(ctx, each.numbers, len(runner.inputs))
	return err
}

// expand replaces the placeholders in words for the task with index i.
func (runner *taskPerInputRunner) expand(words []string, i int) []string {
	return runner.syntax.expand(words, runner.inputs[i], runner.inputNumbers[i])
}

// pathsOf returns the paths of the task with index i. The percent signs of its inputs stay text.
func (runner *taskPerInputRunner) pathsOf(i int) localPaths {
	paths := localPathsOf(runner.expand(runner.paths.list(), i))
	if runner.req.LogMode.Patterns {
		paths.logFile = runner.expandPattern(runner.paths.logFile, i)
	}
	if runner.req.OutPatterns {
		paths.outDir = runner.expandPattern(runner.paths.outDir, i)
	}
	return paths
}

func (runner *taskPerInputRunner) expandPattern(pattern string, i int) string {
	var quoted []string
	for _, input := range runner.inputs[i] {
		quoted = append(quoted, string(slurm.Quote(input)))
	}
	return runner.syntax.expand([]string{pattern}, quoted, runner.inputNumbers[i])[0]
}

// checkTasks refuses all tasks if the inputs would harm one of them.
func (runner *taskPerInputRunner) checkTasks() error {
	command := runner.req.Command
	err := cmp.Or(runner.checkQuotedCommand(), runner.syntax.checkScript(command),
		runner.syntax.checkSeveralLists(command, runner.paths.list()))
	for i := 0; err == nil && i < len(runner.inputs); i++ {
		err = cmp.Or(runner.checkLogName(i), runner.checkReachable(runner.taskDraft, runner.expand(command, i)))
	}
	return err
}

// checkQuotedCommand refuses a command line in one word, which GNU parallel would pass to a shell.
func (runner *taskPerInputRunner) checkQuotedCommand() error {
	word := runner.commandArgs[0]
	first, _, hasSpace := strings.Cut(word, " ")
	if !hasSpace || runner.req.Program != nil || len(runner.inputs) == 0 {
		return nil
	}

	_, pathErr := os.Stat(runner.expand([]string{word}, 0)[0])
	_, firstErr := os.Stat(first)
	if pathErr == nil || (filepath.IsAbs(word) && firstErr != nil) { // a path with spaces, perhaps on another peer
		return nil
	}
	return cli.Hint(refusal("%s is not a program; unlike GNU parallel, --each starts no shell", cli.ShellQuote(word)),
		"leave out the quotes, or run a shell: %s", shellExample)
}

// checkLogName refuses a --log that would append the output of the task with index i to one of its inputs.
func (runner *taskPerInputRunner) checkLogName(i int) error {
	if runner.paths.logFile == "" {
		return nil
	}

	name := filepath.Clean(runner.expand([]string{runner.paths.logFile}, i)[0])
	for _, input := range runner.inputs[i] {
		if name == filepath.Clean(input) {
			return cli.Hint(refusal("--log would append to the input %s", cli.Printable(input)),
				"give the logs names of their own, such as --log 'logs/{#}.log'")
		}
	}
	return nil
}

// buildBatch returns the tasks for a range of the inputs.
func (runner *taskPerInputRunner) buildBatch(from, to int) (control.Batch, error) {
	var drafts []*taskDraft
	for i := from; i < to; i++ {
		d := *runner.taskDraft
		d.req.Command = runner.expand(d.req.Command, i)
		if !runner.isGrouped {
			d.req.Env = append(slices.Clip(d.req.Env), control.InputVariable+runner.nameOf(i))
		}

		if d.hasPathTemplates {
			d.hasPathTemplates = false
			d.paths = runner.pathsOf(i)
			if err := runner.setPaths(&d); err != nil {
				return control.Batch{}, err
			}
		}
		drafts = append(drafts, &d)
	}

	batch := newBatch(drafts)
	batch.SharesKey = runner.req.Key != ""
	return batch, nil
}

func (runner *taskPerInputRunner) detach() error {
	if len(runner.inputs) > plane.TasksRemembered {
		return tooManyDetachedError()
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
	if runner.req.Key != "" { // a key covers one request
		window = len(runner.inputs)
	}
	detach := func() {}
	defer func() { detach() }()

	for next := 0; ; {
		freeSlots := window - len(watcher.pendingIDs())

		// Without --jobs, the window is refilled only when it is half empty, so that tasks go in few large batches.
		shouldSubmit := (freeSlots > 0 && jobs > 0) || freeSlots > window/2
		if shouldSubmit && next < len(runner.inputs) && submitErr == nil && !runner.batchClosed &&
			watcher.counts["cancelled"] == 0 && !watcher.reachedMaxFailures() {
			if watcher.counts["done"]+watcher.counts["failed"] > 0 {
				runner.req.AfterBatch = nil // it has succeeded, and may leave the history before the last input
				runner.req.AfterAny = nil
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
	if doc.Again {
		if err := runner.checkEarlierBatch(client, doc.IDs); err != nil {
			return nil, err
		}
	}
	if from == 0 { // all parts have the same program
		printSubmissionNotes(runner.cmd, doc)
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
	for i := range runner.inputs {
		req, err := runner.buildBatch(i, i+1)
		if err != nil {
			return err
		}
		t := req.Tasks[0]
		if runner.req.Program != nil {
			t.Command = slices.Insert(t.Command, 0, runner.commandArgs[0])
		}
		previews[i] = dryRunTaskPreview{
			Input:   bytetext.Text(runner.nameOf(i)),
			Number:  runner.inputNumbers[i],
			Command: t.Command,
			Out:     bytetext.Text(t.Out),
			Log:     bytetext.Text(t.Log),
		}
	}

	return cli.PrintResult(runner.cmd, map[string]any{"schema": control.Schema, "tasks": previews}, func(w io.Writer) {
		for _, t := range previews {
			fmt.Fprintln(w, shellLine(t.Command))
		}
	})
}
