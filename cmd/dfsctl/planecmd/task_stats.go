package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func taskStatsCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "stats",
		Short: "show the times of tasks per peer, or the usage per owner",
		Long: `Show the average waiting, execution and turnaround times of recent tasks, per peer and in total.

With --by owner, show each owner's tasks, CPU hours and GPU hours. The hours are the run time multiplied by the
allocated CPUs or GPUs, and include failed and running attempts. The cluster keeps a total for each of the last 400
days, so the period begins at midnight UTC. Members of a task group see only their own usage.`,
		Example: "  dfsctl task stats --by owner --since 7d",
		Args:    cobra.NoArgs,
	}
	by := c.Flags().String("by", "peer", "group the figures by peer or owner")
	since := human.Duration.Flag(c.Flags(), "since", "", "with --by owner: the period, such as 7d (default: 400d)")

	c.RunE = func(c *cobra.Command, _ []string) error {
		switch strings.ToLower(*by) {
		case "owner", "user":
			return printUsage(c, *since)
		case "peer":
			if c.Flags().Changed("since") {
				return cli.Hint(fault.New("task stats", fault.Invalid, "--since needs --by owner"),
					"dfsctl task stats --by owner --since %s", *since)
			}
			return callAndPrint(c, "task/stats", struct{}{}, writePeerStats)
		}
		return fault.New("task stats", fault.Invalid, "--by %q: write peer or owner", *by)
	}
	return c
}

func writePeerStats(w io.Writer, d control.TaskStats) {
	fmt.Fprintf(w, "%d wait, %d run, %d done, %d failed, %d cancelled\n", d.Pending, d.Running, d.Done, d.Failed,
		d.Cancelled)
	if d.Hits+d.Misses > 0 {
		fmt.Fprintf(w, "%d results were used again, %d times there was none\n", d.Hits, d.Misses)
	}
	fmt.Fprintln(w, "PEER\tTASKS\tSUCCEEDED\tWAITING\tEXECUTION\tTURNAROUND\tPER SECOND")
	for _, p := range append(d.Peers, d.All) {
		fmt.Fprintf(w, "%s\t%d\t%.0f%%\t%s\t%s\t%s\t%.2f\n", p.Peer, p.Tasks, 100*p.Succeeded,
			formatSeconds(p.Waiting), formatSeconds(p.Execution), formatSeconds(p.Turnaround), p.Throughput)
	}
}

func printUsage(c *cobra.Command, since string) error {
	period, err := parseOptionalDuration(since)
	if err != nil {
		return err
	}
	if since != "" {
		period = max(period, time.Nanosecond) // 0d is today, and not the default
	}
	return callAndPrint(c, "task/usage", control.UsageAsk{Since: period}, writeUsage)
}

func writeUsage(w io.Writer, report control.UsageReport) {
	fmt.Fprintf(w, "usage since %s\n", report.Since.UTC().Format("2006-01-02 15:04 UTC"))
	fmt.Fprintln(w, "OWNER\tUID\tTASKS\tCPU HOURS\tGPU HOURS")
	for _, o := range report.Owners {
		uid := "-"
		if o.Member {
			uid = cli.Printable(o.Owner)
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%.2f\t%.2f\n", orDash(cmp.Or(o.Login, o.Owner)), uid, o.Tasks, o.CPUHours,
			o.GPUHours)
	}
}
