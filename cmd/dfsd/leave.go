package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
)

func leaveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "leave",
		Short: "remove this peer from its cluster, and stop it",
		Long: `Remove the running peer from its cluster and stop it, after copying its data to other peers.

The command first names this machine's running --at-most-once tasks, and waits for them; other tasks restart
elsewhere. The output of its tasks leaves with the machine.

The other peers verify all their replicas of the data and repair bad ones. Meanwhile the drive is read-only on this
machine, and the command shows the progress until the peer has stopped. If leaving would lose data, nothing could be
copied for a minute, or --timeout expires, the peer stays a member and the drive becomes writable again. The data
directory is kept: delete it, or use --put-aside, before this machine joins again.

The command asks for confirmation, listing all reasons, if fewer replicas would remain than the layouts require, a
scheduled backup would stop, or other peers reach each other only through this one. Without a terminal, it then needs
--yes.

Use --put-aside if the other machines are lost or have removed this one. It needs none of them, waits for no task and
deletes nothing: it stops the peer, moves its data and settings to old-drives/ in the data directory, and lists the
files that were never sent. "dfsd salvage" copies them out. The machine can then join another drive.`,
		Args: cobra.NoArgs,
	}

	c.Flags().String("data", "", "the peer's data directory (default: the service's or the user's)")
	yes := c.Flags().Bool("yes", false,
		"accept fewer replicas, a stopped backup and disconnected peers; confirm --put-aside")
	aside := c.Flags().Bool("put-aside", false, "leave without the other peers, and keep this machine's data")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0",
		"how long tasks and copying may take (default, or 0: forever)")

	c.RunE = func(c *cobra.Command, _ []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		dataDir, err := peerconf.ExistingData(c.Flags(), os.LookupEnv)
		if err != nil {
			return err
		}
		if *aside {
			return putAside(c, dataDir, *yes)
		}

		client := admin.NewClient(dataDir)
		status, err := client.Status(c.Context())
		if err != nil {
			unsentErr := withPutAsideHint(refuseUnsent(dataDir), dataDir)
			return errorUnlessLeft(c, dataDir, cmp.Or(unsentErr, cli.Hint(err, "%s", startOrFindHint(dataDir))))
		}
		if status.Self.Removed {
			return cli.Hint(fault.New("leave", fault.Refused, "the drive has removed this machine already"),
				"%s", datadir.PutAsideCommand(dataDir))
		}

		costs, err := costsOfLeaving(c.Context(), client, status)
		if *yes {
			err = nil // the costs are then only for the warnings
		} else if err == nil {
			err = confirmLeave(c, dataDir, costs)
		}
		if err == nil {
			printLeaveNotes(c.ErrOrStderr(), status)
			err = cli.WithProgress(c.Context(), c.ErrOrStderr(),
				func(ctx context.Context) string { return cli.LeavingLine(ctx, client, status.Self.ID) },
				func() error { return client.LeaveWithin(c.Context(), waitLimit) })
		}
		if !status.Self.Ready {
			err = withPutAsideHint(err, dataDir)
		}
		if err != nil {
			return errorUnlessLeft(c, dataDir, err)
		}

		fmt.Fprintf(c.OutOrStdout(), "%s has left %s\n", status.Self.Name, status.Cluster.Name)
		for _, cost := range costs {
			fmt.Fprintf(c.ErrOrStderr(), "warning: %s\n", cli.PrintableText(cost))
		}

		cli.WarnOfDamage(c.Context(), c.ErrOrStderr(), client)
		if err := client.Stop(c.Context()); err != nil {
			return err
		}
		if err := awaitStop(c.Context(), dataDir); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "to join a cluster again: %s\n", cli.PrintableText(datadir.RejoinAdvice(dataDir)))
		return nil
	}
	return c
}

// withPutAsideHint adds the way out of a drive that is over to the next step of err, which may be nil.
func withPutAsideHint(err error, dataDir string) error {
	return cli.Hint(err, "%s; if this machine's drive is over for good: %s",
		cmp.Or(fault.NextStep(err), "dfsctl status"), datadir.PutAsideCommand(dataDir))
}

// errorUnlessLeft returns err, unless an earlier request has made the peer leave. Then it says so, and stops the peer.
func errorUnlessLeft(c *cobra.Command, dataDir string, err error) error {
	text := datadir.FarewellText(dataDir)
	if text == "" {
		return err
	}
	fmt.Fprintln(c.OutOrStdout(), text)
	admin.NewClient(dataDir).Stop(c.Context()) // fails if the daemon has ended by itself
	return awaitStop(c.Context(), dataDir)
}

// awaitStop returns when the daemon of a data directory and its supervisor have ended.
func awaitStop(ctx context.Context, dataDir string) error {
	ctx, cancel := context.WithTimeout(ctx, devStopTimeout)
	defer cancel()
	for _, name := range []string{peerdir.ServeLock, peerconf.UpLock} {
		lock, err := pidlock.TakeWithin(ctx, filepath.Join(dataDir, name))
		if err != nil {
			return cli.Hint(err, "the peer has left the cluster, but its process still runs; end it by hand")
		}
		lock.Release()
	}
	return nil
}
