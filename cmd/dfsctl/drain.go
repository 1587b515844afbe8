package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/plural"
)

const (
	drainPollInterval = time.Second
	drainStallAfter   = 30 * time.Second // time without progress after which the likely reasons are printed
)

// explainBlockedDrain says why a peer keeps data while the other peers are too few, and how that can end.
func explainBlockedDrain(ctx context.Context, client *admin.Client, d admin.Drain) (cause, next string) {
	cause = d.Peer + " keeps data, because the other peers are too few for its copies; new files lack a copy"
	next = fmt.Sprintf("add a peer, and draining goes on; or dfsctl peer undrain %[1]s; "+
		"or, to accept fewer copies by default, run on %[1]s: dfsd config set no-store true", d.Peer)
	if len(d.BlockedBy) == 0 {
		return cause, next
	}

	cause = fmt.Sprintf("%s keeps data, because the other peers are too few for the copies of files such as %s; "+
		"new files with such a layout lack a copy",
		d.Peer, strings.Join(blockerPaths(ctx, client, d.BlockedBy), ", "))
	if slices.ContainsFunc(d.BlockedBy, func(f admin.UnmetFile) bool { return f.InTrash }) {
		next = "for a file in the trash, wait until it expires, or dfsctl trash empty PATH; or " + next
	}
	return cause, next
}

// blockerPaths returns the paths of the files that block a drain, in the form that other commands take.
func blockerPaths(ctx context.Context, client *admin.Client, files []admin.UnmetFile) []string {
	if len(files) == 0 {
		return nil
	}
	status, _ := client.Status(ctx) // without the mount point, the paths are those in the drive
	return cli.UnmetFiles(files, status.Self.Mount)
}

func (x *app) peerDrainCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "drain PEER",
		Short: "move all of a peer's data to other peers",
		Long: `Move all data and tasks off a peer, for example before you remove it or replace its disk.

The peer receives no new data or tasks. Its data is copied to other peers, verified and then deleted, while all files
stay readable and its mount keeps working. Its running tasks get SIGTERM and restart on other peers.
Tasks with --at-most-once finish on the peer instead; --wait names them and waits for them.

The command returns at once. Run it again to see how much is left, or use --wait; "peer undrain PEER" cancels it.
While too few other peers can take the replicas, the data stays, new files lack a replica, and --wait fails.`,
		Example:           "  dfsctl peer drain --wait attic",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completePeerNames,
	}

	wait := c.Flags().Bool("wait", false, "show progress until the peer is empty and runs no --at-most-once task")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "how long to wait (default, or 0: forever)")

	c.RunE = func(c *cobra.Command, args []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		client, err := x.Client(c)
		if err != nil {
			return err
		}

		drain, err := client.DrainPeer(c.Context(), admin.Drain{Peer: args[0]})
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		if *wait {
			if drain, err = followDrain(c.Context(), client, drain, waitLimit, c.ErrOrStderr()); err != nil {
				return explainInterruptedWait(c.Context(), err, "dfsctl status")
			}
			cli.WarnOfDamage(c.Context(), c.ErrOrStderr(), client)
		}
		return x.printResult(c, drain, func(w io.Writer) { printDrain(c.Context(), w, client, drain) })
	}
	return c
}

// followDrain waits until the peer of drain is empty. It prints how much is left, and the tasks that still run there.
func followDrain(
	ctx context.Context, client *admin.Client, drain admin.Drain, timeout time.Duration, w io.Writer,
) (admin.Drain, error) {
	began := time.Now()
	lastProgress := time.Now()
	var namedTasks []admin.SparedTask
	for p := range polls(ctx, drainPollInterval, 0) { // the timeout counts only after a poll, and cancels none
		if !p.isFirst {
			next, err := client.DrainPeer(ctx, admin.Drain{Peer: drain.Peer, Look: true})
			if err != nil {
				return drain, err
			}
			if next.HeldBytes != drain.HeldBytes || next.CopyBytes != drain.CopyBytes {
				lastProgress = time.Now()
			}
			drain = next
		}

		holdsData := drain.HeldExtents > 0
		if len(drain.SparedTasks) > 0 && !slices.Equal(drain.SparedTasks, namedTasks) {
			namedTasks = drain.SparedTasks
			fmt.Fprintln(w, cli.TaskWaitLine(drain))
		}
		if holdsData && time.Since(lastProgress) >= drainStallAfter {
			lastProgress = time.Now()
			fmt.Fprintln(w, "no progress: the other peers may be too few, full or offline; see dfsctl status")
		}
		if holdsData {
			p.report(w, fmt.Sprintf("%s to be copied from %s%s; %s to be verified",
				cluster.FormatBytes(drain.CopyBytes), drain.Peer, formatTimeLeft(drain.SecondsLeft),
				cluster.FormatBytes(drain.HeldBytes)))
		}

		switch {
		case (!holdsData && len(drain.SparedTasks) == 0) || drain.State != "draining":
			return drain, nil
		case holdsData && drain.TooFewPeers:
			cause, next := explainBlockedDrain(ctx, client, drain)
			return drain, cli.Hint(fault.New("peer drain", fault.Refused, "%s", cause), "%s", next)
		case timeout > 0 && time.Since(began) >= timeout:
			left := drain.Peer + " still holds " + cluster.FormatBytes(drain.HeldBytes)
			if !holdsData {
				left = admin.StillRunsText(drain.Peer, drain.SparedTasks)
			}
			return drain, cli.Hint(fault.New("peer drain", fault.Timeout, "%s", left),
				"dfsctl status; draining goes on")
		}
	}
	return drain, ctx.Err()
}

func printDrain(ctx context.Context, w io.Writer, client *admin.Client, d admin.Drain) {
	switch {
	case d.State != "draining":
		fmt.Fprintf(w, "%s is %s and takes data\n", d.Peer, admin.StateText(d.State))
		return
	case d.Undo:
		fmt.Fprintf(w, "%s takes tasks again, but no data, because it runs with --no-store\n", d.Peer)
		return
	case d.HeldExtents == 0 && len(d.SparedTasks) == 0:
		fmt.Fprintf(w, "%s is empty\n", d.Peer)
	case d.HeldExtents == 0:
		fmt.Fprintf(w, "%s holds no data\n", d.Peer)
	case d.TooFewPeers:
		cause, next := explainBlockedDrain(ctx, client, d)
		fmt.Fprintf(w, "%s\nnext: %s\n", cause, next)
	default:
		fmt.Fprintf(w, "%s is being emptied: it has %s, %s, of which %s are to be copied%s\n",
			d.Peer, plural.Count(d.HeldExtents, "extent", "extents"), cluster.FormatBytes(d.HeldBytes),
			cluster.FormatBytes(d.CopyBytes), formatTimeLeft(d.SecondsLeft))
	}
	if len(d.SparedTasks) > 0 {
		fmt.Fprintln(w, admin.StillRunsText(d.Peer, d.SparedTasks))
	}
}

func (x *app) peerUndrainCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "undrain PEER",
		Short:             "stop draining a peer, so that it receives data again",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completePeerNames,
	}
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		d, err := client.DrainPeer(c.Context(), admin.Drain{Peer: args[0], Undo: true})
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.printResult(c, d, func(w io.Writer) { printDrain(c.Context(), w, client, d) })
	})
	return c
}
