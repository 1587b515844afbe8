package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/net/cluster"
)

func (x *app) activityCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "activity",
		Short: "show recent traffic, operations and space",
		Long: `Show this peer's recent activity: data read and written by programs, traffic with other peers, file
system operations, and the drive's space.

While it runs, the daemon keeps these figures at 30-second intervals for the last hour, and at 5-minute intervals for
the last day. The dashboard plots them too.`,
		Args: cobra.NoArgs,
	}

	day := c.Flags().Bool("day", false, "show the last day instead of the last hour")
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		doc, err := client.Activity(c.Context(), *day)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.printResult(c, doc, func(w io.Writer) { printActivity(w, doc) })
	})
	return c
}

func printActivity(w io.Writer, doc admin.Activity) {
	if len(doc.Steps) == 0 {
		fmt.Fprintln(w, "nothing is recorded yet; the first figures come ten seconds after a start")
		return
	}

	fmt.Fprintln(w, "TIME\tREAD/S\tWRITTEN/S\tSENT/S\tRECEIVED/S\tOPERATIONS/S\tUSED\tFREE")
	bytes := func(n float64) string { return cluster.FormatBytes(int64(n)) }
	next := doc.Steps[0].Start
	for _, s := range doc.Steps {
		if s.Start.After(next) {
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\t-\t-\t-\n", next.Local().Format(time.TimeOnly))
		}
		next = s.Start.Add(time.Duration(doc.StepSeconds) * time.Second)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%.1f\t%s\t%s\n", s.Start.Local().Format(time.TimeOnly), bytes(s.Read),
			bytes(s.Written), bytes(s.Sent), bytes(s.Received), s.Operations, cluster.FormatBytes(s.UsedBytes),
			cluster.FormatBytes(s.FreeBytes))
	}
}
