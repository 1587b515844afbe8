package planecmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

func deadlockCmd() *cobra.Command {
	check := &cobra.Command{
		Use:   "check",
		Short: "find deadlocked processes and suggest which to kill; exit code 7 if there are any",
		Args:  cobra.NoArgs,
	}
	check.RunE = func(c *cobra.Command, _ []string) error {
		doc, err := callPlane[control.Deadlock](c, "deadlock/check", struct{}{})
		if err != nil {
			return err
		}

		err = cli.PrintResult(c, doc, func(w io.Writer) {
			if len(doc.Deadlocked) == 0 {
				fmt.Fprintln(w, "nobody is deadlocked")
				return
			}
			fmt.Fprintf(w, "deadlocked: %s\n", strings.Join(doc.Deadlocked, ", "))
			for _, cycle := range doc.Cycles {
				fmt.Fprintf(w, "cycle\t%s\n", strings.Join(append(cycle, cycle[0]), " waits for "))
			}
			if len(doc.BlockedBehind) > 0 {
				fmt.Fprintf(w, "blocked behind them\t%s\n", strings.Join(doc.BlockedBehind, ", "))
			}
			fmt.Fprintf(w, "victim\t%s\n", strings.Join(doc.Victims, ", then "))
		})

		if err == nil && len(doc.Deadlocked) > 0 {
			return cli.SilentExitCode(cli.Conflict)
		}
		return err
	}

	graph := &cobra.Command{Use: "graph", Short: "print the wait-for graph", Args: cobra.NoArgs}
	dot := graph.Flags().Bool("dot", false, "print in Graphviz format, for dot -Tsvg")
	graph.RunE = func(c *cobra.Command, _ []string) error {
		doc, err := callPlane[control.Graph](c, "deadlock/graph", struct{}{})
		if err != nil {
			return err
		}
		if *dot && !cli.WantsJSON(c) {
			_, err := io.WriteString(c.OutOrStdout(), doc.DOT)
			return err
		}

		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "%d wait\n", len(doc.Edges))
			for _, e := range doc.Edges {
				fmt.Fprintf(w, "%s\twaits for\t%s\tover %s\n", e.From, e.To, e.Over)
			}
		})
	}

	return cli.Group(&cobra.Command{
		Use:   "deadlock",
		Short: "detect deadlocks across the cluster",
		Long: `Check the cluster's wait-for graph: a consistent view of the processes that hold or wait for
semaphore permits, bank resources and file locks.

A process that waits for a message is in the graph if it named the possible senders ("dfsctl queue receive --from" or
--lent), and is deadlocked if all of them are. A process that accepts any sender is never deadlocked.`,
	}, check, graph)
}
