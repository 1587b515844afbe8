package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) layoutFitCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "fit",
		Short: "lower all layouts that ask for more copies than the members can hold",
		Long: `fit gives such files and directories as many copies as the members can hold, absent ones included. That
also covers the trash and snapshots. It deletes nothing, and leaves all other layouts alone. The layouts stay lower when
peers join later. The exit code is 6 if such data remains.`,
		Args: cobra.NoArgs,
	}

	dryRun := c.Flags().Bool("dry-run", false, "only name some of the files, however long the search takes")
	c.RunE = x.withPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		status, err := client.Status(c.Context())
		if err != nil {
			return hintIfNotRunning(client, err)
		}

		var doc admin.UnmetLayouts
		if *dryRun {
			doc, err = client.UnmetLayouts(c.Context(), 0)
		} else {
			doc, err = client.FitLayouts(c.Context())
		}
		if err != nil {
			return err
		}

		err = x.printResult(c, doc, func(w io.Writer) {
			if doc.Lowered > 0 {
				fmt.Fprintf(w, "lowered %s\n", cli.Count(doc.Lowered, "layout"))
			}
			if doc.Bytes == 0 {
				fmt.Fprintln(w, "no data asks for more copies than the members can hold")
				return
			}
			printUnmetLayouts(w, &doc, status.Self.Mount)
		})
		if err == nil && doc.Bytes > 0 {
			return cli.SilentExitCode(cli.Degraded)
		}
		return err
	})
	return c
}

// printUnmetLayouts names the files that ask for too many copies, and the ways out. doc may be nil.
func printUnmetLayouts(w io.Writer, doc *admin.UnmetLayouts, mount string) {
	if doc == nil {
		return
	}

	fmt.Fprintf(w, "%s ask for more copies than the %d that the members can hold", cluster.FormatBytes(doc.Bytes),
		doc.CopiesMax)
	switch {
	case len(doc.Files) > 0:
		fmt.Fprintln(w, ", such as:")
	case doc.Incomplete:
		fmt.Fprintln(w, "; dfsctl layout fit --dry-run searches for the files")
	default:
		fmt.Fprintln(w)
	}
	for _, path := range cli.UnmetFiles(doc, mount) {
		fmt.Fprintf(w, "  %s\n", path)
	}
	fmt.Fprintf(w, "add a peer, or let the administrator lower these layouts, which deletes nothing: %s\n",
		admin.FitLayoutsCommand)
}

// addUnmetLayoutsHint gives a wait for health that has timed out the way to end unmet layouts, if there are any.
func addUnmetLayoutsHint(ctx context.Context, client *admin.Client, err error) error {
	if fault.KindOf(err) != fault.Timeout || fault.NextStep(err) != "" {
		return err
	}

	statusCtx, cancelStatus := context.WithTimeout(ctx, reasonGrace)
	defer cancelStatus()
	status, _ := client.Status(statusCtx)

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if doc := client.UnmetLayoutsOf(ctx, status); doc != nil {
		return cli.Hint(err, "%s", cli.UnmetAdvice(doc, status.Self.Mount))
	}
	return err
}
