package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/plural"
	"dfs/sched/control"
)

func taskListCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "list",
		Short: "list waiting and running tasks",
		Args:  cobra.NoArgs,
		Long: `List the waiting and running tasks. On a terminal, each batch takes one line, with its oldest task's
ID and the longest times. A terminal and --json also show the CPU time and memory of running tasks, with "?" if
a task's peer cannot tell them.

Members of a task group see only their own tasks, plus a count per owner on standard error.`,
	}
	var page control.TaskPage
	c.Flags().Uint64Var(&page.Limit, "limit", 0, "list only the oldest N tasks (default: all)")
	expand := c.Flags().Bool("expand", false, "list each task of a batch, even on a terminal")

	c.RunE = func(c *cobra.Command, _ []string) error {
		doc, err := callPlane[control.Tasks](c, "task/list", page)
		if err != nil {
			return err
		}

		out, isFile := c.OutOrStdout().(*os.File)
		onTerminal := isFile && cli.IsTerminal(out)
		if onTerminal || cli.WantsJSON(c) {
			if err := addLiveUsage(c, doc.Tasks); err != nil {
				return err
			}
		}

		err = cli.PrintResult(c, doc, func(w io.Writer) { writeTaskList(w, doc, onTerminal, *expand) })
		if !cli.WantsJSON(c) {
			printOwnerCounts(c, doc)
		}
		return err
	}
	return c
}

func writeTaskList(w io.Writer, doc control.Tasks, onTerminal, expand bool) {
	more := ""
	if doc.More {
		more = "more than "
	}
	fmt.Fprintf(w, "%s%s\n", more, plural.Count(len(doc.Tasks), "task waits or runs", "tasks wait or run"))

	switch {
	case len(doc.Tasks) == 0:
	case onTerminal && !expand:
		writeBatches(w, doc.Tasks)
	default:
		writeTasks(w, doc.Tasks, onTerminal)
	}
}

// printOwnerCounts says whose tasks fill the queue, if the list lacks some. Scripts take the first word of each line
// of the list for an id, so the counts go to standard error.
func printOwnerCounts(c *cobra.Command, doc control.Tasks) {
	total := 0
	for _, o := range doc.Owners {
		total += o.Pending + o.Running
	}
	if total <= len(doc.Tasks) {
		return
	}

	for _, o := range doc.Owners {
		fmt.Fprintf(c.ErrOrStderr(), "owner %s: %d wait, %d run\n", orDash(cli.Printable(cmp.Or(o.Login, o.Owner))),
			o.Pending, o.Running)
	}
}

// writeTasks prints a table. Scripts read its columns, so those of withUsage are only for terminals.
func writeTasks(w io.Writer, tasks []control.TaskInfo, withUsage bool) {
	fmt.Fprint(w, "ID\tSTATE\tNAME\tPEER\tATTEMPT\tWAITED\tRAN\tOWNER")
	if withUsage {
		fmt.Fprint(w, "\tCPU\tMEMORY")
	}
	fmt.Fprintln(w)

	for _, t := range tasks {
		writeTask(w, t)
		if withUsage {
			cpu, memory := FormatLiveUsage(t.Live)
			fmt.Fprintf(w, "\t%s\t%s", cpu, memory)
		}
		fmt.Fprintln(w)
	}
}

func writeTask(w io.Writer, t control.TaskInfo) {
	name := t.ShownName()
	if t.Confidential && name == "" {
		name = "(confidential)"
	}
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\t%s", t.ID, t.State, cli.Printable(name), orDash(t.Peer),
		t.Attempt, formatSeconds(t.Waiting), formatSeconds(t.Execution), t.ShownOwner())
}

// writeBatches is like writeTasks, but gives each batch one line.
func writeBatches(w io.Writer, tasks []control.TaskInfo) {
	var order []string
	batches := map[string][]control.TaskInfo{}
	for _, t := range tasks {
		if batches[t.Batch] == nil {
			order = append(order, t.Batch)
		}
		batches[t.Batch] = append(batches[t.Batch], t)
	}

	var lines []control.TaskInfo
	for _, id := range order {
		lines = append(lines, foldBatch(batches[id]))
	}
	writeTasks(w, lines, true)
	if len(order) < len(tasks) {
		fmt.Fprintln(w, "--expand lists each task of a batch")
	}
}

// foldBatch returns the line that stands for the tasks of a batch.
func foldBatch(tasks []control.TaskInfo) control.TaskInfo {
	line := tasks[0]
	if len(tasks) == 1 {
		return line
	}

	running := 0
	peers := map[string]bool{}
	line.Peer = ""
	for _, t := range tasks {
		if t.State == "running" {
			running++
			peers[t.Peer] = true
			line.Peer = t.Peer
		}
		if t.ShownName() != tasks[0].ShownName() {
			line.Label = "(several)"
		}
		line.Attempt = max(line.Attempt, t.Attempt)
		line.Waiting = max(line.Waiting, t.Waiting)
		line.Execution = max(line.Execution, t.Execution)
	}

	line.Live = sumLiveUsage(tasks)
	line.State = fmt.Sprintf("%d pending, %d running", len(tasks)-running, running)
	if len(peers) > 1 {
		line.Peer = cli.Count(len(peers), "peer")
	}
	return line
}
