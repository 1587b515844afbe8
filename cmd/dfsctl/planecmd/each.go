package planecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

const (
	// eachWindow limits the tasks that are submitted and whose results dfsctl has not collected. So the history and the
	// peers still have these results, however long the list is, and one op cancels all of them.
	eachWindow = 400

	outputPatience = 60 // seconds for which a batch waits for the output on one peer, in all
	retypedMax     = 10 // inputs in the command that repeats them; more go into a file
)

// eachRun is one "dfsctl run --each".
type eachRun struct {
	*Commands
	c      *cobra.Command
	typed  []string        // the program or command, as it was typed
	ask    control.TaskAsk // with placeholders
	paths  taskFlags       // --input and --out, if they have placeholders
	inputs []string

	untilSignal context.Context
	waited      map[string]int // seconds spent on missing output, by peer
	lostOutput  bool
	closed      bool // by "task cancel --batch"
}

// runEach runs a task for each input, at most jobs at once. 0 leaves that to the cluster.
func (x *Commands) runEach(c *cobra.Command, f *taskFlags, args []string, jobs int, detach bool) error {
	e := &eachRun{Commands: x, c: c, untilSignal: c.Context(), waited: map[string]int{}}
	if err := e.prepare(f, args); err != nil {
		return runError(err)
	}
	if len(e.inputs) == 0 {
		note(c, "there are no inputs")
	}
	if detach {
		return runError(e.detach())
	}
	b, err := x.watchBatch(c, e.inputs)
	if err != nil {
		return runError(err)
	}
	out := c.OutOrStdout()
	if cli.JSON(c) {
		c.SetOut(c.ErrOrStderr())
	}
	b.output = &viewer{client: b.client, askAgain: e.awaitOutput}
	signalled, err := cancelUnwatched(c, b.openIDs, func(i *interrupt) error { return e.feed(b, i, jobs) })
	c.SetOut(out)
	err = cmp.Or(err, b.summarize(c.ErrOrStderr(), 0))
	if b.failure != nil {
		x.explainFailure(c, &e.ask, *b.failure)
	}
	e.adviseRepeat(b.unsuccessful())
	if signalled || e.closed {
		return exitWith(runCancelled, err)
	}
	if e.lostOutput && err == nil {
		err = cli.Hint(fault.New("run", fault.Other, "the output of some tasks is missing"), "dfsctl status")
	}
	return exitWith(b.exitCode(), err)
}

// awaitOutput reports whether to ask again for the missing output of a task, whose peer may be restarting.
func (e *eachRun) awaitOutput(doc control.Output) bool {
	if doc.Task.State != "done" {
		return false
	}
	if e.waited[doc.Peer]++; e.waited[doc.Peer] <= outputPatience && clock.Sleep(e.untilSignal, time.Second) {
		return true
	}
	e.lostOutput = true
	return false
}

func (e *eachRun) prepare(f *taskFlags, args []string) (err error) {
	if e.typed, e.inputs, err = splitInputs(args, e.c.InOrStdin()); err != nil {
		return err
	}
	if placeholder.MatchString(f.out) || slices.ContainsFunc(f.inputs, placeholder.MatchString) {
		e.paths = taskFlags{out: f.out, inputs: f.inputs}
		defer func() { f.out, f.inputs = e.paths.out, e.paths.inputs }()
		f.out, f.inputs = "", nil
	}
	if e.ask, err = f.request(e.Commands, e.c, e.typed, e.c.ArgsLenAtDash() == 0); err != nil {
		return err
	}
	if text := e.confidentialNote(e.typed[0], &e.ask); text != "" {
		fmt.Fprintln(e.c.ErrOrStderr(), text)
	}
	if !slices.ContainsFunc(e.ask.Command, placeholder.MatchString) {
		e.ask.Command = append(slices.Clip(e.ask.Command), "{}")
	}
	e.ask.Env = append(e.ask.Env, newBatch(len(e.inputs))...)
	return checkScript(e.ask.Command)
}

// request returns the tasks for some inputs.
func (e *eachRun) request(inputs []string) (control.Batch, error) {
	b := control.Batch{Programs: map[string][]byte{"program": e.ask.Program}}
	for _, input := range inputs {
		t := control.BatchTask{TaskAsk: e.ask, File: "program"}
		t.Program, t.Command = nil, expand(t.Command, input)
		t.Env = append(slices.Clip(t.Env), control.InputVariable+input)
		if e.paths.out != "" || len(e.paths.inputs) > 0 {
			paths := taskFlags{out: expand([]string{e.paths.out}, input)[0], inputs: expand(e.paths.inputs, input)}
			if err := paths.setPaths(e.Commands, e.c, &t.TaskAsk); err != nil {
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
	ask, err := e.request(e.inputs)
	if err != nil {
		return err
	}
	return planeDo(e.c, "task/batch", ask, func(w io.Writer, d control.Submitted) {
		if len(d.IDs) > 0 {
			fmt.Fprintln(w, strings.Join(d.IDs, "\n"))
			note(e.c, "dfsctl task wait --batch "+d.IDs[0]+" waits for all of them")
		}
	})
}

// feed submits tasks as others end, and returns when all have ended. After a refusal or a cancellation it submits no
// more.
func (e *eachRun) feed(b *batchWatch, i *interrupt, jobs int) (refusal error) {
	window := min(cmp.Or(jobs, eachWindow), eachWindow)
	detach := func() {}
	defer func() { detach() }()
	for left := e.inputs; ; {
		room := window - len(b.openIDs())
		worthIt := room > 0 && jobs > 0 || room > window/2
		if worthIt && len(left) > 0 && refusal == nil && !e.closed && b.counts["cancelled"] == 0 {
			some := left[:min(room, len(left))]
			left = left[len(some):]
			refusal = b.add(func() ([]string, error) { return e.submit(b.client, i, some) })
			earlier := detach
			detach = attach(e.c, b.openIDs())
			earlier()
		}
		if len(b.openIDs()) == 0 {
			return refusal
		}
		if err := b.collect(e.c.Context()); err != nil {
			return err
		}
	}
}

func (e *eachRun) submit(client *control.Client, i *interrupt, inputs []string) ([]string, error) {
	ask, err := e.request(inputs)
	if err != nil || i.signalled() {
		return nil, err
	}
	var doc control.Submitted
	err = client.Ask(e.c.Context(), "task/batch", ask, &doc)
	if e.closed = fault.KindOf(err) == fault.Stale; e.closed {
		return nil, nil
	}
	return doc.IDs, planeHint(err)
}

// adviseRepeat prints the command that runs only these inputs.
func (e *eachRun) adviseRepeat(inputs []string) {
	if len(inputs) == 0 {
		return
	}
	tail := append([]string{beforeInputs}, inputs...)
	if len(inputs) > retypedMax || slices.ContainsFunc(inputs, func(s string) bool { return cli.Printable(s) != s }) {
		if file, err := saveList(inputs); err == nil { // otherwise the command has all of them
			tail = []string{beforeList, file}
		}
	}
	dash := 1
	if e.ask.Program == nil {
		dash = 0
	}
	args := slices.Concat(e.typed[:dash], []string{"--"}, e.typed[dash:], tail)
	fmt.Fprintln(e.c.ErrOrStderr(), "to repeat only the rest:", cli.Retyped(e.c, e.c.CommandPath(), args...))
}

func saveList(inputs []string) (string, error) {
	f, err := os.CreateTemp("", "dfs-inputs-")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(formatList(inputs))
	return f.Name(), cmp.Or(err, f.Close())
}
