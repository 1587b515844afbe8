package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) layoutFitCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "fit",
		Short: "lower layouts that need more replicas than the members can hold (--yes)",
		Long: `Lower each layout that needs more replicas than the members, including offline ones, can hold. This
covers the trash and snapshots too.

Without --yes, the command only counts the affected files and directories. It exits with code 6 if any remain.

No file is deleted, but files end up with fewer replicas: members that are leaving or have no-store do not count, and
can then drop theirs. The former layouts do not return when more peers join.`,
		Args: cobra.NoArgs,
	}

	dryRun := c.Flags().Bool("dry-run", false, "only list some of the files, however long the search takes")
	yes := c.Flags().Bool("yes", false, "lower the layouts")
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		status, err := client.Status(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		var doc admin.UnmetLayouts
		if *dryRun {
			doc, err = client.UnmetLayouts(c.Context(), 0)
		} else {
			doc, err = client.FitLayouts(c.Context(), *yes)
		}
		if err != nil {
			return err
		}
		if !*dryRun && !*yes && (doc.Pending > 0 || doc.Bytes > 0) {
			tokens, _ := client.Tokens(c.Context()) // only for a warning; the command refuses in any case
			return unconfirmedFitError(doc, status.Peers, tokens)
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

// unconfirmedFitError says what layout fit would give up, and names the signs that the members are fewer only for now.
func unconfirmedFitError(doc admin.UnmetLayouts, peers []admin.PeerStatus, tokens []admin.Token) error {
	text := fmt.Sprintf("this lowers %s with %s for good, to what %s can hold", cli.Count(doc.Pending, "layout"),
		cluster.FormatBytes(doc.Bytes), cli.Count(doc.CopiesMax, "peer"))
	for _, p := range peers {
		switch {
		case p.State == cluster.Lost.String():
			text += fmt.Sprintf("; %s is leaving, and does not count", p.Name)
		case p.NoStore && p.StoredBytes > 0:
			text += fmt.Sprintf("; %s has no-store, and will delete its copies", p.Name)
		}
	}
	if len(tokens) > 0 {
		text += fmt.Sprintf("; machines can still join with %s", cli.Count(len(tokens), "token"))
	}
	return cli.Hint(fault.New("layout fit", fault.Refused, "%s", text),
		"if more peers will store, wait for them; otherwise the same command with --yes")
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
	for _, path := range cli.UnmetFiles(doc.Files, mount) {
		fmt.Fprintf(w, "  %s\n", path)
	}
	fmt.Fprintf(w, "add a peer, or let the administrator lower these layouts: %s\n", admin.FitLayoutsCommand)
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
