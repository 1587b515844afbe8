package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const rebalancePollInterval = time.Second

func (x *app) rebalanceCmd() *cobra.Command {
	newVerbCmd := func(use, short, long string) *cobra.Command {
		c := &cobra.Command{Use: use, Short: short, Long: long, Args: cobra.NoArgs}
		c.RunE = func(c *cobra.Command, _ []string) error {
			var waitLimit time.Duration
			if timeout := c.Flags().Lookup("timeout"); timeout != nil {
				var err error
				if waitLimit, err = human.ParseDuration(timeout.Value.String()); err != nil {
					return err
				}
			}

			client, err := x.Client(c)
			if err != nil {
				return err
			}
			r, err := client.Rebalance(c.Context(), use)
			if err != nil {
				return locate.HintIfNotRunning(client, err)
			}

			if wait := c.Flags().Lookup("wait"); wait != nil && wait.Value.String() == "true" {
				if r, err = followRebalance(c, client, waitLimit); err != nil {
					return explainInterruptedWait(c.Context(), err, "dfsctl rebalance status")
				}
			}
			return x.printResult(c, r, func(w io.Writer) { printRebalance(w, use, r) })
		}
		return c
	}

	start := newVerbCmd(admin.RebalanceStart, "rebalance now, and re-enable automatic rebalancing", "")
	start.Flags().Bool("wait", false, "show progress until the peers are balanced")
	human.Timeout.Flag(start.Flags(), "timeout", "0", "time limit for --wait (default, or 0: none)")

	return cli.Group(&cobra.Command{
		Use:   "rebalance",
		Short: "even out the peers' disk usage",
		Long: `Move data from full peers to emptier ones.

Rebalancing starts automatically once one peer has been 10 percentage points fuller than another for 10 minutes
(dfsd's --rebalance-after), and stops at a difference of 2 points. A tenth of each peer stays free, and missing
replicas are repaired first.`,
	}, newVerbCmd(admin.RebalancePlan, "show which data would move, and between which peers", ""), start,
		newVerbCmd(admin.RebalanceStatus, "show the progress, and each peer's usage", ""),
		newVerbCmd(admin.RebalanceStop, "stop rebalancing until the next start",
			`Stop the current moves, and suspend automatic rebalancing until "dfsctl rebalance start".`))
}

// followRebalance returns when no data moves any more. It prints the progress every few seconds.
func followRebalance(c *cobra.Command, client *admin.Client, timeout time.Duration) (r admin.Rebalance, err error) {
	for p := range polls(c.Context(), rebalancePollInterval, timeout) {
		r, err = client.Rebalance(p.ctx, admin.RebalanceStatus)
		if err != nil && p.ctx.Err() == nil {
			return r, locate.HintIfNotRunning(client, err)
		}
		if err == nil && r.State != admin.BalancingRuns && r.State != admin.BalancingWaits {
			return r, nil
		}
		p.report(c.ErrOrStderr(), formatRebalanceProgress(r.Balancing))
	}

	if err := c.Context().Err(); err != nil {
		return r, err
	}
	return r, cli.Hint(fault.New("rebalance start", fault.Timeout, "%s are still to be moved",
		cluster.FormatBytes(r.LeftBytes)), "dfsctl rebalance status; the moves continue")
}

// formatRebalanceProgress returns the progress of a run as text.
func formatRebalanceProgress(b admin.Balancing) string {
	text := fmt.Sprintf("%s moved, %s left", cluster.FormatBytes(b.MovedBytes), cluster.FormatBytes(b.LeftBytes))
	if b.State == admin.BalancingWaits {
		return text + ", waits for repair"
	}
	return text + formatTimeLeft(b.SecondsLeft)
}

// formatTimeLeft returns ", 3m0s left", or "" if that is unknown.
func formatTimeLeft(seconds *float64) string {
	if seconds == nil {
		return ""
	}
	return fmt.Sprintf(", %v left", time.Duration(*seconds*float64(time.Second)).Round(time.Second))
}

func printRebalance(w io.Writer, verb string, r admin.Rebalance) {
	isPlan := verb == admin.RebalancePlan
	switch {
	case isPlan && len(r.Moves) == 0:
		fmt.Fprintln(w, "nothing would move")
	case isPlan:
		fmt.Fprintf(w, "%s would move%s\n", cluster.FormatBytes(r.LeftBytes), formatTimeLeft(r.SecondsLeft))
	case r.State == admin.BalancingStopped:
		fmt.Fprintln(w, `stopped: nothing moves by itself until "dfsctl rebalance start"`)
	case r.State == admin.BalancingIdle:
		fmt.Fprintln(w, "nothing moves")
	default:
		fmt.Fprintln(w, formatRebalanceProgress(r.Balancing))
	}

	if isPlan && r.State == admin.BalancingStopped {
		fmt.Fprintln(w, `it is stopped: "dfsctl rebalance start" begins it`)
	}
	if !isPlan && r.Ended != nil {
		took := r.Ended.Sub(*r.Began).Round(time.Second)
		fmt.Fprintf(w, "last run: %s in %v, ended %s", cluster.FormatBytes(r.MovedBytes), took,
			r.Ended.Local().Format(time.DateTime))
		if r.Note != "" {
			fmt.Fprintf(w, ": %s", r.Note)
		}
		fmt.Fprintln(w)
	}

	fmt.Fprintln(w)
	fmt.Fprint(w, "PEER\tSTORED\tCAPACITY\tFULL")
	if isPlan {
		fmt.Fprint(w, "\tTHEN")
	}
	fmt.Fprintln(w)
	for _, p := range r.Peers {
		fmt.Fprintf(w, "%s\t%s\t%s\t%.0f %%", p.Name, human.FormatUsed(p.StoredBytes, p.CapacityBytes),
			human.FormatLimit(p.CapacityBytes), p.FillPercent)
		if isPlan {
			fmt.Fprintf(w, "\t%.0f %%", p.ThenPercent)
		}
		fmt.Fprintln(w)
	}

	if len(r.Moves) > 0 {
		fmt.Fprintln(w, "\nFROM\tTO\tEXTENTS\tBYTES")
		for _, m := range r.Moves {
			fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", m.From, m.To, m.Extents, cluster.FormatBytes(m.Bytes))
		}
	}
}
