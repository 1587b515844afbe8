package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cmd/internal/cli"
	"dfs/sched/control"
	"dfs/sched/worker"
)

// showTasks calls show for each task; show prints the output of a task until it ends. The exit code is that of the
// first task that failed. With --json, standard output gets a document about the ended tasks, and their output goes to
// standard error.
func (x *ctl) showTasks(c *cobra.Command, ids []string, results bool,
	show func(*cobra.Command, string) (control.TaskInfo, error)) error {
	out := c.OutOrStdout()
	if x.json {
		results = false // the document has them
		c.SetOut(c.ErrOrStderr())
		defer c.SetOut(out)
	}
	ended, code, err := x.untilEnded(c, ids, results, show)
	if err == nil && x.json {
		c.SetOut(out)
		err = x.answer(c, endings(ended), nil)
	}
	switch {
	case errors.Is(err, syscall.EPIPE): // as with head: nobody wants to hear more
		return cli.Code(runCancelled)
	case err != nil:
		return runError(err)
	}
	if code != 0 {
		return cli.Code(code)
	}
	return nil
}

// endings returns the document of ended tasks: that of task info for a single task, a list for an array.
func endings(ts []control.TaskInfo) any {
	if len(ts) != 1 {
		return control.Tasks{Schema: control.Schema, Tasks: ts}
	}
	ts[0].Schema = control.Schema
	return ts[0]
}

// untilEnded shows tasks until they have ended, and returns them with the exit code. It cancels them after a signal,
// and if it cannot show them to their end: no task goes on without its user.
func (x *ctl) untilEnded(c *cobra.Command, ids []string, results bool,
	show func(*cobra.Command, string) (control.TaskInfo, error)) (
	ended []control.TaskInfo, code int, err error) {
	closed := make(chan os.Signal, 1) // while it is notified, a write to a closed pipe fails and does not kill dfsctl
	signal.Notify(closed, syscall.SIGPIPE)
	defer signal.Stop(closed)
	defer attach(c, ids)()
	i := cancelOnInterrupt(c, ids)
	defer func() {
		if e := i.end(c); e != nil && err != nil {
			err = e
		}
		if i.pressed() {
			code = runCancelled
		} else if err != nil {
			_ = cancelTasks(c, ids, nil) // err is the cause
		}
	}()
	for _, id := range ids {
		t, err := show(c, id)
		if err == nil && !(i.pressed() && t.State == "cancelled") {
			err = x.showEnd(c, t, results)
		}
		if err != nil {
			return nil, 0, err
		}
		if ended = append(ended, t); code == 0 {
			code = exitCode(t)
		}
	}
	return ended, code, nil
}

// viewer shows the output of tasks.
type viewer struct {
	patience time.Duration // after so long, say why the first task still waits; 0: never
}

const runPatience = 1500 * time.Millisecond // patience of run: most tasks begin earlier

// stream shows the output of a task until it has ended, and returns the task.
func (v *viewer) stream(c *cobra.Command, id string) (control.TaskInfo, error) {
	client, err := planeClient(c)
	if err != nil {
		return control.TaskInfo{}, err
	}
	ask := control.OutputAsk{ID: id}
	for {
		ctx, cancel := c.Context(), func() {}
		if v.patience > 0 {
			ctx, cancel = context.WithTimeout(ctx, v.patience)
			v.patience = 0
		}
		var doc control.Output
		err := client.Ask(ctx, "task/output", ask, &doc)
		late := ctx.Err() != nil && c.Context().Err() == nil
		if cancel(); late && err != nil {
			explainWait(c, client, id)
			continue
		}
		if fault.KindOf(err) == fault.Unreachable && c.Context().Err() == nil {
			clock.Sleep(c.Context(), time.Second) // a restarted sidecar still knows the task
			continue
		}
		if err != nil {
			return control.TaskInfo{}, planeHint(err)
		}
		if ask.Attempt != 0 && doc.Attempt != ask.Attempt {
			fmt.Fprintf(c.ErrOrStderr(), "dfsctl: attempt %d on %s\n", doc.Attempt, doc.Peer)
		}
		if err := writePieces(c, doc.Pieces); err != nil {
			return control.TaskInfo{}, err
		}
		if doc.Task != nil {
			if doc.Missing != "" {
				fmt.Fprintf(c.ErrOrStderr(), "dfsctl: cannot show the output of the task: %s\n", doc.Missing)
			}
			return *doc.Task, nil
		}
		ask.Attempt, ask.From = doc.Attempt, doc.Next
	}
}

// explainWait says why a task waits, if it does.
func explainWait(c *cobra.Command, client *control.Client, id string) {
	var t control.TaskInfo
	err := client.Ask(c.Context(), "task/info", control.TaskName{ID: id}, &t)
	if err != nil || t.State != "pending" { // the next question for output gets the same error
		return
	}
	fmt.Fprintf(c.ErrOrStderr(), "dfsctl: task %s waits:\n", id)
	for _, r := range t.Reasons {
		fmt.Fprintln(c.ErrOrStderr(), "  "+r)
	}
}

// writePieces writes output to standard output or standard error, like the task did.
func writePieces(c *cobra.Command, ps []worker.Piece) error {
	for _, p := range ps {
		w := c.OutOrStdout()
		if p.Stream == worker.Stderr {
			w = c.ErrOrStderr()
		}
		if _, err := w.Write(p.Data); err != nil {
			return fault.Because("output", fault.Other, err)
		}
	}
	return nil
}

// showEnd prints the result of a function, or the error of a failed task.
func (x *ctl) showEnd(c *cobra.Command, t control.TaskInfo, result bool) error {
	if t.Error != "" { // if the task succeeded, Error is only a note, such as that a child was killed
		fmt.Fprintln(c.ErrOrStderr(), strings.TrimSuffix(t.Error, "\n"))
	}
	if t.State == "done" && result {
		_, err := fmt.Fprintf(c.OutOrStdout(), "%s\n", t.Result)
		return fault.Because("output", fault.Other, err)
	}
	return nil
}

// exitCode returns the exit code of run for an ended task.
func exitCode(t control.TaskInfo) int {
	switch {
	case t.State == "done":
		return 0
	case t.State == "cancelled":
		return runCancelled
	case t.Cause == "timed out":
		return runTimedOut
	case t.ExitCode != nil && *t.ExitCode > 0 && *t.ExitCode < 256:
		return int(*t.ExitCode)
	}
	return 1
}
