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
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) clusterCmd() *cobra.Command {
	c := &cobra.Command{Use: "cluster", Short: "encrypt the cluster, or recover from a lost quorum"}
	return cli.Group(c, x.clusterEncryptCmd(), x.clusterRecoverCmd(), x.clusterRejoinCmd())
}

func (x *app) clusterRecoverCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "recover",
		Short: "restart the cluster from this peer after a permanent loss of quorum",
		Long: `Make the drive usable again after it has permanently lost its quorum. Run this on a surviving peer.

Without --yes, the command only shows since when this peer has missed changes, and which data would be lost. With --yes,
this peer becomes the only voter and serves the drive in that state. The command refuses while a reachable peer has a
leader or a newer log, or has already recovered the drive. If the peers' histories have diverged, as after a machine
is restored from a backup, the command chooses this peer's history.

If the other peers are still running somewhere, you end up with two separate drives that can never be merged.

On an off-site peer (--copy-later), the newest files may be incomplete, so its last complete state of the drive
becomes a snapshot.

Lost peers remain members until "dfsctl peer remove". One that returns neither serves nor deletes data until you run
"dfsctl cluster rejoin" on it. Other survivors rejoin automatically, unless that needs a decision.`,
		Args: cobra.NoArgs,
	}

	yes := c.Flags().Bool("yes", false, "recover the cluster")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "2m", "how long to wait until the drive works again")
	c.RunE = func(c *cobra.Command, _ []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		client, err := x.Client(c)
		if err != nil {
			return err
		}

		recovery, err := client.Recover(c.Context(), *yes)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		if recovery.Begun {
			isNewEpoch := func(epoch string) bool { return epoch != recovery.Epoch }
			recovery.Epoch, err = awaitEpoch(c.Context(), client, isNewEpoch, waitLimit)
			if err != nil {
				return err
			}
			awaitFarState(c.Context(), client, recovery.FarState)
		}
		if err := x.printResult(c, recovery, func(w io.Writer) { printRecovery(w, recovery) }); err != nil {
			return err
		}
		if recovery.Refused != "" {
			return cli.Hint(fault.New("cluster recover", fault.Refused, "%s", recovery.Refused), "%s", recovery.Next)
		}
		return nil
	}
	return c
}

// awaitEpoch waits until the restarted daemon serves in a wanted epoch, and returns that epoch.
func awaitEpoch(ctx context.Context, client *admin.Client, isWanted func(string) bool, timeout time.Duration) (
	string, error,
) {
	ctx, cancel := withOptionalTimeout(ctx, timeout)
	defer cancel()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()

	why := "the daemon has not come back yet"
	for {
		if st, err := client.Status(ctx); err == nil {
			if isWanted(st.Cluster.Epoch) && st.Self.Ready && isFullMember(st) {
				return st.Cluster.Epoch, nil
			}
			why = "the drive is not served yet: " + st.Self.Reason
		}
		if !clock.Await(ctx, tick.C) {
			return "", cli.Hint(fault.New("cluster", fault.Timeout, "%s", why),
				"dfsctl wait ready; if no daemon runs here: %s", peerconf.StartCommand(client.Data()))
		}
	}
}

// isFullMember reports whether the answering peer is a full member again. A rejoining peer first checks which replicas
// it has.
func isFullMember(status admin.Status) bool {
	i := slices.IndexFunc(status.Peers, func(p admin.PeerStatus) bool { return p.ID == status.Self.ID })
	return i < 0 || status.Peers[i].State != "dead"
}

func printRecovery(w io.Writer, recovery admin.Recovery) {
	divergedPeers := strings.Join(recovery.Different, ", ")

	// Peers with a different history get a line of their own, so they are not listed as unreachable too.
	recovery.Unreachable = slices.DeleteFunc(slices.Clone(recovery.Unreachable),
		func(name string) bool { return slices.Contains(recovery.Different, name) })

	if recovery.Begun {
		fmt.Fprintf(w, "%s serves the drive again", recovery.Peer)
		if recovery.Written != nil {
			fmt.Fprintf(w, ", as it was at %s", recovery.Written.Local().Format(time.DateTime))
		}
		fmt.Fprintln(w)
		printRecoveryWarning(w, recovery)
		printFarState(w, recovery)

		if len(recovery.Unreachable) > 0 {
			fmt.Fprintf(w, "still offline: %s; dfsctl peer remove ends the membership of a lost machine\n",
				strings.Join(recovery.Unreachable, ", "))
		}
		for _, s := range recovery.Survivors {
			fmt.Fprintf(w, "%s survived too: unless it rejoins by itself, run dfsctl cluster rejoin there\n", s.Peer)
		}
		if divergedPeers != "" {
			fmt.Fprintf(w, "next: dfsctl cluster rejoin, on %s\n", divergedPeers)
		}
		return
	}

	fmt.Fprintf(w, "%s knows the drive up to entry %d", recovery.Peer, recovery.Index)
	if recovery.Written != nil && divergedPeers == "" { // the side that was set back has the later time
		fmt.Fprintf(w, ", written %s ago (%s)", formatAge(*recovery.Written),
			recovery.Written.Local().Format(time.DateTime))
	}
	fmt.Fprintln(w)
	if len(recovery.Unreachable) > 0 {
		fmt.Fprintf(w, "not reached from here: %s\n", strings.Join(recovery.Unreachable, ", "))
	}
	for _, s := range recovery.Survivors {
		fmt.Fprintf(w, "%s answers, and knows it up to entry %d\n", s.Peer, s.Index)
	}

	if recovery.Restored != "" {
		fmt.Fprintf(w, "%s was set back to an older state: it lacks the changes between its backup and its restore\n",
			recovery.Restored)
	}
	if divergedPeers != "" {
		fmt.Fprintf(w, "the history of %s differs: its changes will not be in the drive, and dfsd salvage there "+
			"copies its files\n", divergedPeers)
	} else if recovery.Refused == "" {
		printMissingChanges(w, recovery)
	}

	if recovery.LostExtents > 0 {
		fmt.Fprintf(w, "%s exist only on unreachable peers: reading them would fail\n",
			cluster.FormatBytes(recovery.LostBytes))
		for _, f := range recovery.Files {
			fmt.Fprintf(w, "  %s\n", cli.Printable(f))
		}
	} else if recovery.Refused == "" && !recovery.Unread {
		fmt.Fprintln(w, "the files that this peer knows have all their data here or on a peer that answers")
	}

	if recovery.Refused == "" {
		printRecoveryWarning(w, recovery)
		printFarState(w, recovery)
		if recovery.Rival != "" {
			fmt.Fprintf(w, "%s\n", recovery.Rival)
		}
		if divergedPeers == "" || len(recovery.Unreachable) > 0 {
			fmt.Fprintln(w, "warning: if the others still run, there will be two drives, and they can never be merged")
		}
		fmt.Fprintln(w, "to continue with this peer alone: dfsctl cluster recover --yes")
	}
}

func printRecoveryWarning(w io.Writer, r admin.Recovery) {
	if text := r.Warning(); text != "" {
		fmt.Fprintf(w, "warning: %s\n", text)
	}
}

// printFarState tells of the earlier state that a far peer has beside the newest one.
func printFarState(w io.Writer, r admin.Recovery) {
	s := r.FarState
	if s == nil {
		return
	}
	what := "the whole drive"
	if s.Gaps {
		what = "the drive, perhaps with gaps,"
	}
	fmt.Fprintf(w, "the off-site snapshot also has %s as it was at %s (%s ago)\n", what,
		s.Time.Local().Format(time.DateTime), formatAge(s.Time))
	if !r.Begun {
		fmt.Fprintf(w, "  a recovery keeps that snapshot alongside the newest state, in /.snapshots/%s\n", s.Snapshot)
		return
	}
	fmt.Fprintf(w, "  to take a file or folder from it: dfsctl snapshot restore PATH %s\n", s.Snapshot)
}

// awaitFarState gives the new leader a moment to list the snapshot. The recovery has succeeded in any case.
func awaitFarState(ctx context.Context, client *admin.Client, offer *admin.FarOffer) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for offer != nil && clock.Sleep(ctx, 100*time.Millisecond) {
		listing, _ := client.Snapshots(ctx, "/")
		if slices.ContainsFunc(listing.Snapshots, func(s admin.Snapshot) bool { return s.Name == offer.Snapshot }) {
			return
		}
	}
}

// printMissingChanges says since when this peer lacks changes. It cannot know whether there were any: it may have been
// off while the others worked.
func printMissingChanges(w io.Writer, r admin.Recovery) {
	since := fmt.Sprintf("entry %d, whose time is unknown,", r.Index)
	if r.Written != nil {
		since = fmt.Sprintf("%s (%s ago)", r.Written.Local().Format(time.DateTime), formatAge(*r.Written))
	}
	fmt.Fprintf(w, "all changes that other peers made since %s are missing here, and would be lost\n", since)
}

// formatAge returns the time since t in readable form.
func formatAge(t time.Time) string {
	d := max(time.Since(t), 0)
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", int(d/(24*time.Hour)))
	case d >= time.Hour:
		return d.Round(time.Minute).String()
	}
	return d.Round(time.Second).String()
}

func (x *app) clusterRejoinCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "rejoin",
		Short: "return this peer to a cluster that was recovered without it",
		Long: `Return this peer to a cluster that was recovered without it, or whose history differs from its own.
Until then, the peer neither serves nor deletes data.

Without --yes, the command only shows the changes that exist on this peer alone. With --yes, it moves them to a separate
directory in the data directory, and makes the peer a member again. The peer's replicas are reused. Replicas of files
that the other drive never had stay as long as that directory exists. Replicas of files that the other drive has
deleted or changed are freed; to keep those files, run "dfsd salvage" first.

To undo a mistaken recovery, run rejoin on the peer that was recovered. A survivor that rejoined automatically needs
--epoch to return to the old drive, which must still run on another peer.`,
		Args: cobra.NoArgs,
	}

	yes := c.Flags().Bool("yes", false, "rejoin the cluster")
	epoch := c.Flags().String("epoch", "",
		"epoch of the cluster to rejoin, if several peers were recovered separately")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "2m", "how long to wait until the drive works here")
	c.RunE = func(c *cobra.Command, _ []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		client, err := x.Client(c)
		if err != nil {
			return err
		}

		result, err := rejoin(c.Context(), client, *epoch, *yes, waitLimit)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		if result.Begun || (result.Already && *yes) {
			printFollowers(c.ErrOrStderr(), result)
			isTargetEpoch := func(epoch string) bool { return epoch == result.To }
			if _, err = awaitEpoch(c.Context(), client, isTargetEpoch, waitLimit); err != nil {
				return err
			}
		}
		return x.printResult(c, result, func(w io.Writer) { printRejoin(w, result) })
	}
	return c
}

// rejoin asks again while the daemon restarts, as it does when it rejoins by itself.
func rejoin(ctx context.Context, client *admin.Client, epoch string, yes bool, timeout time.Duration) (
	admin.Rejoin, error,
) {
	retryCtx, cancel := withOptionalTimeout(ctx, timeout)
	defer cancel()
	for {
		r, err := client.Rejoin(ctx, epoch, yes)
		isRestarting := slices.Contains([]fault.Kind{fault.NotExist, fault.Unreachable, fault.Closed, fault.Busy},
			fault.KindOf(err))
		if !isRestarting ||
			peerconf.UpClient(client.Data()).PostJSON(retryCtx, "config", struct{}{}, &struct{}{}) != nil ||
			!clock.Sleep(retryCtx, 100*time.Millisecond) {
			return r, err
		}
	}
}

func printRejoin(w io.Writer, r admin.Rejoin) {
	if r.Already {
		fmt.Fprintf(w, "%s has rejoined the drive by itself; only --epoch leads back to an older one\n", r.Peer)
		return
	}

	if r.Begun {
		fmt.Fprintf(w, "%s is a member again, and serves the drive of %s\n", r.Peer, strings.Join(r.By, " and "))
		fmt.Fprintf(w, "its old log is in %s\n", r.Aside)
		printUnsentChanges(w, r, r.Aside+"/journal")
		for _, path := range r.Open {
			fmt.Fprintf(w, "the last writes to %q are lost, unless its program can save it again\n", path)
		}
		fmt.Fprintln(w, "remove that directory once you miss no file, to free its space")
		return
	}

	servingPeers := strings.Join(r.By, " and ")
	if r.To != r.Epoch {
		fmt.Fprintf(w, "the drive of %s is that of epoch %s, the one here that of epoch %s\n", servingPeers, r.To,
			r.Epoch)
	}

	switch {
	case r.Different:
		fmt.Fprintf(w, "this peer's history differs from that of %s, and is put aside\n", servingPeers)
		fmt.Fprintln(w, "to keep its files, first run dfsd stop and dfsd salvage here")
	case r.Missed:
		fmt.Fprintln(w, "this peer missed more than one recovery: whatever the other drive lacks is put aside")
	case r.Entries == 0 && r.More:
		fmt.Fprintln(w, "this peer has changes that the other drive lacks; its log cannot say how many")
	case r.Entries == 0 && !r.HasUnsent():
		fmt.Fprintln(w, "this peer has no change that the other drive lacks")
	case r.Entries == 0: // the journal has some
	default:
		atLeast := ""
		if r.More {
			atLeast = "at least "
		}
		fmt.Fprintf(w, "only this peer has %s%d changes", atLeast, r.Entries)
		if r.Since != nil {
			fmt.Fprintf(w, ", since %s", r.Since.Local().Format(time.DateTime))
		}
		fmt.Fprintln(w, ": they will not be in the other drive, and are put aside")
	}

	printUnsentChanges(w, r, "aside/.../journal")
	if len(r.Open) > 0 {
		fmt.Fprintln(w, r.OpenWarning())
	}
	if r.HasOwnChanges() || r.HasUnsent() {
		fmt.Fprintln(w, "to keep the files that only this peer has, first stop it, and copy them out with dfsd salvage")
	}
	if r.Obstacle != "" {
		fmt.Fprintf(w, "it does not rejoin by itself, because %s\n", r.Obstacle)
	}

	printFollowers(w, r)
	fmt.Fprintln(w, "to serve the other drive here, and be a member again: dfsctl cluster rejoin --yes")
}

// printFollowers names the peers that hold this one back while they stay on the recovered drive.
func printFollowers(w io.Writer, r admin.Rejoin) {
	if len(r.Followers) > 0 {
		fmt.Fprintf(w, "the rejoin waits for %s to return, too: run dfsctl cluster rejoin --epoch %s --yes there\n",
			strings.Join(r.Followers, " and "), r.To)
	}
}

// printUnsentChanges describes the changes that only the journal has. After the rejoin, the journal is in dir.
func printUnsentChanges(w io.Writer, r admin.Rejoin, dir string) {
	if r.UnsentChanges+r.UnsentFiles > 0 {
		fmt.Fprintf(w, "%d changes and %d files closed here were never sent; they are put aside, in %s\n",
			r.UnsentChanges, r.UnsentFiles, dir)
	}
	if r.UnsentUnknown {
		fmt.Fprintf(w, "the journal may have more that was never sent; it is put aside, in %s\n", dir)
	}
}
