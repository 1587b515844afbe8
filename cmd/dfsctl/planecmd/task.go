package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/sched/control"
)

func (x *SubcommandFactory) taskCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "task",
		Short: "list and control tasks",
		Long: `List and control the tasks that "dfsctl run" submitted.

The cluster remembers the last 10,000 finished tasks. A task's output is kept only on the peer that ran it.`,
	}, taskListCmd(), x.taskInfoCmd(), taskLogsCmd(), TaskWhyCmd(), x.taskCancelCmd(),
		withBatchFlag(taskRetryCmd(), retryBatch), taskMoveCmd(), withBatchFlag(taskWaitCmd(), x.waitBatch),
		taskHistoryCmd(), taskStatsCmd(), x.taskBatchCmd())
}

var completeTask = newCompleter("task/list", func(d control.Tasks) (ids []string) {
	for _, t := range d.Tasks {
		ids = append(ids, t.ID+"\t"+t.ShownName())
	}
	return ids
})

func formatSeconds(s float64) string {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond).String()
}

// newTaskQueryCmd makes a command whose answer is a task.
func newTaskQueryCmd(use, short, verb string, text func(io.Writer, control.TaskInfo)) *cobra.Command {
	c := &cobra.Command{Use: use + " ID", Short: short, Args: cobra.ExactArgs(1), ValidArgsFunction: completeTask}
	c.RunE = func(c *cobra.Command, args []string) error {
		t, err := callPlane[control.TaskInfo](c, verb, control.TaskName{ID: args[0]})
		tasks := []control.TaskInfo{t}
		if err == nil {
			err = addLiveUsage(c, tasks)
		}
		if err != nil {
			return err
		}
		return cli.PrintResult(c, tasks[0], func(w io.Writer) { text(w, tasks[0]) })
	}
	return c
}

func (x *SubcommandFactory) taskInfoCmd() *cobra.Command {
	var c *cobra.Command
	c = newTaskQueryCmd("info", "show a task's details", "task/info", func(w io.Writer, t control.TaskInfo) {
		fmt.Fprintf(w, "%s is %s\n", t.ID, t.State)
		fmt.Fprintf(w, "name\t%s\nowner\t%s at %s\nattempt\t%d\npeer\t%s\n", cli.Printable(t.Name), t.ShownOwner(),
			t.Home, t.Attempt, orDash(t.Peer))
		if t.Label != "" {
			fmt.Fprintf(w, "label\t%s\n", cli.Printable(t.Label))
		}
		if t.WhyStarlark != "" {
			fmt.Fprintf(w, "runtime\t%s: %s\n", t.Runtime, cli.PrintableText(t.WhyStarlark))
		} else if t.Runtime != "" {
			fmt.Fprintf(w, "runtime\t%s\n", t.Runtime)
		}
		if t.NoSandbox {
			fmt.Fprintln(w, "sandbox\tnone")
		}
		if t.Function != "" {
			fmt.Fprintf(w, "function\t%s\n", cli.Printable(t.Function))
		}
		if len(t.Command) > 0 {
			fmt.Fprintf(w, "command\t%s\n", cli.Printable(strings.Join(t.Command, " ")))
		}
		if t.CPUs > 0 {
			fmt.Fprintf(w, "cpus\t%d\n", t.CPUs)
		}
		if t.GPUs > 0 {
			fmt.Fprintf(w, "gpus\t%s\n", formatGPUs(t))
		}
		if t.MemoryLimit > 0 {
			fmt.Fprintf(w, "memory\t%s\n", human.FormatLimit(t.MemoryLimit))
		}
		if t.TimeLimit > 0 {
			fmt.Fprintf(w, "timeout\t%s\n", formatSeconds(t.TimeLimit))
		}
		if t.Log != "" {
			fmt.Fprintf(w, "log\t%s\n", x.displayPath(c, t.Log))
		}
		if t.Out != "" {
			fmt.Fprintf(w, "out\t%s\n", x.displayPath(c, t.Out))
		}
		if t.ErrorLog != "" {
			fmt.Fprintf(w, "error log\t%s, on the drive\n", cli.Printable(t.ErrorLog))
		}

		if t.ExitCode != nil {
			fmt.Fprintf(w, "ended\t%s\n", formatEnding(t))
		}
		fmt.Fprintf(w, "times\t%s\n", formatTaskTimes(t))
		if t.Live != nil && t.Live.Memory != nil {
			fmt.Fprintf(w, "uses\t%s of memory\n", cluster.FormatBytes(*t.Live.Memory))
		}
		if t.Memory > 0 {
			fmt.Fprintf(w, "peak\t%s of memory\n", cluster.FormatBytes(t.Memory))
		}
		if t.Expected > 0 {
			fmt.Fprintf(w, "expected\t%s\n", formatSeconds(t.Expected))
		}

		if len(t.Result) > 0 && string(t.Result) != "null" {
			fmt.Fprintf(w, "result\t%s\n", t.Result)
		}
		if t.Error != "" {
			fmt.Fprintf(w, "error\t%s\n", strings.ReplaceAll(strings.TrimSpace(t.Error), "\n", "\n\t"))
		}
		for _, note := range t.Notes {
			fmt.Fprintf(w, "note\t%s\n", cli.PrintableText(note))
		}
		for _, r := range t.Reasons {
			fmt.Fprintf(w, "reason\t%s\n", r)
		}
	})
	return c
}

// displayPath returns a path of the drive as this machine has it, in printable form.
func (x *SubcommandFactory) displayPath(c *cobra.Command, drivePath string) string {
	mounts, _ := x.Mounts()
	data, _ := peerconf.ChosenData(c)
	if m, ok := mounttab.WholeDrive(mounts, data); ok {
		return cli.Printable(filepath.Join(m.Point, drivePath))
	}
	return cli.Printable(drivePath) + ", on the drive"
}

// formatEnding says how a task ended, with the exit code if a program has ended.
func formatEnding(t control.TaskInfo) string {
	switch t.Cause {
	case "": // cancelled before it began
		return t.State
	case "lost", "cancelled":
		return t.Cause
	}
	return fmt.Sprintf("%s, exit code %d", cmp.Or(signalText(t), t.Cause), *t.ExitCode)
}

func taskMoveCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "move ID PEER",
		Short:             "move a task to another peer, resuming from its last checkpoint if any",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeTask,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return callAndPrint(c, "task/move", control.TaskMove{ID: args[0], Peer: args[1]},
			func(w io.Writer, d control.Done) {
				fmt.Fprintf(w, "%s continues on %s\n", d.Name, args[1])
			})
	}
	return c
}

func taskWaitCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait ID",
		Short: "wait for a task, and exit with its exit code",
		Long: `Wait for a task to finish, and exit with its exit code.

The command prints the task's error and any notes from dfs, for example about lost files. With --batch, it lists the
inputs that failed or have a note.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeTask,
	}
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "", "how long to wait (default: forever)")
	c.RunE = func(c *cobra.Command, args []string) error {
		waitLimit, err := parseOptionalDuration(*timeout)
		if err != nil {
			return err
		}

		defer reportStall(c, taskList(args[0]))()
		t, err := callPlane[control.TaskInfo](c, "task/wait", control.TaskName{ID: args[0], Timeout: waitLimit})
		if err != nil {
			return err
		}
		if err := cli.PrintResult(c, t, func(w io.Writer) { fmt.Fprintf(w, "%s is %s\n", t.ID, t.State) }); err != nil {
			return err
		}

		for _, note := range t.Notes {
			printNote(c, cli.PrintableText(note))
		}
		printNote(c, restartNote(outcomesOf(t)))
		if t.State != "cancelled" && t.Error != "" && !cli.WantsJSON(c) {
			fmt.Fprintln(c.ErrOrStderr(), cli.PrintableText(strings.TrimSuffix(t.Error, "\n")))
		}
		printWarning(c, signalText(t))
		printRetryAdvice(c, t)
		if code := exitCode(t); code != 0 {
			return cli.SilentExitCode(code)
		}
		return nil
	}
	return c
}

func taskLogsCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "logs ID",
		Short:             "print a task's output",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeTask,
	}
	follow := c.Flags().BoolP("follow", "f", false, "follow the output until the task has ended")

	c.RunE = func(c *cobra.Command, args []string) error {
		if *follow {
			defer reportStall(c, taskList(args[0]))()
			viewer := &outputViewer{signalCtx: c.Context(), onlyOutput: true}
			_, err := viewer.stream(c, args[0])
			return cmp.Or(err, viewer.outputError(0))
		}

		client, err := newPlaneClient(c)
		if err != nil {
			return err
		}
		defer reportStall(c, taskList())()

		reader := client.NewOutputReader()
		printer := newAttemptPrinter(c)
		for req := (control.OutputAsk{ID: args[0], Now: true}); ; {
			doc, err := reader.Next(c.Context(), req)
			if err != nil {
				return addPlaneHint(err)
			}
			if req.Attempt != 0 && doc.Attempt != req.Attempt {
				return cli.Hint(fault.New("task logs", fault.Conflict, "the task has started again"),
					"dfsctl task logs -f %s", args[0])
			}
			if _, err := printer.print(doc.Pieces); err != nil {
				return err
			}

			if doc.Missing != "" {
				err := fault.New("task logs", fault.NotExist, "%s, so the output cannot be shown", doc.Missing)
				return cli.Hint(err, "dfsctl task info %s", args[0])
			}
			if len(doc.Pieces) == 0 {
				return nil
			}
			req.Attempt = doc.Attempt
			req.From = doc.Next
		}
	}
	return c
}

func taskHistoryCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "history",
		Short: "list finished tasks, newest last",
		Args:  cobra.NoArgs,
	}
	f := control.TaskFilter{}
	c.Flags().Uint64Var(&f.Limit, "limit", 100, "number of recent tasks to list")
	c.Flags().StringVar(&f.State, "state", "", "only tasks that are done, failed or cancelled")
	c.Flags().StringVar(&f.Owner, "owner", "", "only tasks of this user")
	c.Flags().StringVar(&f.Peer, "peer", "", "only tasks that ran on this peer")
	c.Flags().StringVar(&f.Name, "name", "", "only tasks with this program, or with this --name of run")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "task/history", f, func(w io.Writer, d control.Tasks) { writeTasks(w, d.Tasks, false) })
	}
	return c
}
