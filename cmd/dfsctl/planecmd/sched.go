package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/sched/control"
)

func schedCmd() *cobra.Command {
	get := &cobra.Command{Use: "get", Short: "print the discipline", Args: cobra.NoArgs}
	get.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "sched/get", struct{}{}, func(w io.Writer, d control.Discipline) {
			fmt.Fprintln(w, d.Discipline)
			fmt.Fprintf(w, "quantum\t%v\naging\t%v\n", d.Quantum, d.Aging)
		})
	}

	set := &cobra.Command{
		Use:       "set fcfs|sjf|priority|rr|mlfq",
		Short:     "change the order in which tasks run, from now on",
		Args:      cobra.ExactArgs(1),
		ValidArgs: []string{"fcfs", "sjf", "priority", "rr", "mlfq"},
	}
	quantum := human.Duration.Flag(set.Flags(), "quantum", "", "rr, mlfq: length of a time slice (default 50ms)")
	aging := human.Duration.OrOff("0").Flag(set.Flags(), "aging", "",
		"priority: a task that has waited this long gains one step of priority (default 10s; 0 never)")
	set.RunE = func(c *cobra.Command, args []string) (err error) {
		req := control.DisciplineAsk{Discipline: human.Discipline.Normalize(args[0])}
		req.Quantum, err = parseOptionalDuration(*quantum)
		if err != nil {
			return err
		}
		req.Aging, err = parseOptionalDuration(*aging)
		if err != nil {
			return err
		}
		if *aging != "" && req.Aging == 0 {
			req.Aging = -1
		}
		return callAndPrint(c, "sched/set", req, func(w io.Writer, d control.Done) { fmt.Fprintln(w, d.Name) })
	}

	queue := &cobra.Command{Use: "queue", Short: "list running and waiting tasks in order", Args: cobra.NoArgs}
	queue.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "sched/queue", struct{}{}, func(w io.Writer, q control.RunQueue) {
			fmt.Fprintf(w, "%d wait, %d run; %s\n", q.Pending, q.Running, q.Discipline)
			if len(q.Next) > 0 {
				fmt.Fprintf(w, "next: %s\n", strings.Join(q.Next[:min(len(q.Next), 20)], " "))
			}
			fmt.Fprintln(w, "PEER\tSLOTS\tOTHER WORK\tRUNNING")
			for _, p := range q.Peers {
				where := strings.Join(p.Running, " ")
				if !p.Here {
					where = "takes no tasks"
				}
				fmt.Fprintf(w, "%s\t%d\t%.2f CPUs\t%s\n", p.Peer, p.Slots, p.Busy, orDash(where))
			}
		})
	}

	discipline := cli.Group(&cobra.Command{Use: "discipline", Short: "show or set the order in which tasks run"},
		get, set)
	return cli.Group(&cobra.Command{Use: "sched", Short: "inspect and configure the task scheduler"},
		discipline, queue, schedCacheCmd(),
		schedCompareCmd(), schedGanttCmd())
}

func schedCacheCmd() *cobra.Command {
	show := func(w io.Writer, d control.Results) {
		if d.Most == 0 {
			fmt.Fprintln(w, "every task runs")
		} else {
			fmt.Fprintf(w, "%d results are kept for %v\n", d.Most, d.Fresh)
		}
		fmt.Fprintf(w, "hits\t%d\nmisses\t%d\n", d.Hits, d.Misses)
	}

	get := &cobra.Command{
		Use:   "get",
		Short: "show the number of cached results and hits",
		Args:  cobra.NoArgs,
	}
	get.RunE = func(c *cobra.Command, _ []string) error { return callAndPrint(c, "cache/get", struct{}{}, show) }

	set := &cobra.Command{Use: "set", Short: "change the cache's size and lifetime", Args: cobra.NoArgs}
	req := control.Results{}
	set.Flags().Uint64Var(&req.Most, "entries", 100, "maximum number of results; 0 disables the cache")
	keep := human.Retention.Flag(set.Flags(), "keep", "1h", "how long they are kept")
	set.RunE = func(c *cobra.Command, _ []string) (err error) {
		req.Fresh, err = parseOptionalDuration(*keep)
		if err != nil {
			return err
		}
		return callAndPrint(c, "cache/set", req, show)
	}

	return cli.Group(&cobra.Command{
		Use:   "cache",
		Short: "manage the cache of task results",
		Long: `Manage the cache of task results, which keeps a function from running twice with the same arguments.

Caching is automatic if the result depends only on the program and its arguments. That covers Python functions that
import nothing and use only pure builtins and methods, and Starlark functions that used no clock or file, made no
outside call and printed nothing. "dfsctl run --cached" declares any other task cacheable, and "--cached=false" always
runs it.`,
	}, get, set)
}

// addHistoryFlags adds the flags that select ended tasks.
func addHistoryFlags(c *cobra.Command, f *control.TaskFilter, defaultLimit uint64) (svg *string) {
	c.Flags().Uint64Var(&f.Limit, "limit", defaultLimit, "number of recent tasks to include")
	c.Flags().StringVar(&f.Peer, "peer", "", "only tasks that ran on this peer")
	human.Duration.Flag(c.Flags(), "since", "",
		"only tasks that finished within this time, such as 1h (default: all)")
	return peerconf.PathFlag(c.Flags(), "svg", "", "also draw a picture into this file")
}

// fetchStartedTasks returns the selected tasks that have run, and the given running ones, ordered by their start.
func fetchStartedTasks(
	c *cobra.Command, filter control.TaskFilter, running ...control.TaskInfo,
) ([]control.TaskInfo, error) {
	filter.Brief = true
	text, err := c.Flags().GetString("since")
	if err != nil {
		return nil, err
	}
	since, err := parseOptionalDuration(text)
	if err != nil {
		return nil, err
	}

	history, err := callPlane[control.Tasks](c, "task/history", filter)
	tasks := slices.DeleteFunc(history.Tasks, func(t control.TaskInfo) bool {
		end := t.Submitted.Add(time.Duration(t.Turnaround * float64(time.Second)))
		return t.Attempt == 0 || t.Execution == 0 || t.Of != "" || (since > 0 && time.Since(end) > since)
	})
	for _, t := range running { // it may have ended meanwhile
		if !slices.ContainsFunc(tasks, func(ended control.TaskInfo) bool { return ended.ID == t.ID }) {
			tasks = append(tasks, t)
		}
	}
	slices.SortStableFunc(tasks, func(a, b control.TaskInfo) int { return cmp.Compare(startMillis(a), startMillis(b)) })
	if err == nil && len(tasks) == 0 {
		why := "no task has run yet"
		if len(history.Tasks) > 0 {
			why = "no task has run in this time"
		}
		err = cli.Hint(fault.New(cli.SubcommandPath(c), fault.NotExist, "%s", why), "dfsctl run")
	}
	return tasks, err
}

// startMillis returns the start of a task's last attempt in milliseconds.
func startMillis(t control.TaskInfo) int64 {
	return t.Submitted.Add(time.Duration(t.Waiting * float64(time.Second))).UnixMilli()
}
