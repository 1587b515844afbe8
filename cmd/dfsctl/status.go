package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/historycmd"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/dfsctl/synccmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/plural"
)

const statusWatchInterval = time.Second

func (x *app) statusCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "show health and peers; exit code 6 unless healthy",
		Long: `Show the cluster's health and its peers, and exit with code 6 unless it is healthy. A degraded
cluster works, but lacks a peer or replicas, or has another problem that the output names. An unavailable one cannot
serve the drive.

  STATE     alive; suspect (missed a probe); away (offline); draining; maintenance (announced
            downtime); lost (being removed)
  VOTE      leader, voter, non-voter, or spare (takes over when the only voter stops)
  ROLE      the peer's permissions: admin, user or reader
  ZONE      its failure domain, if set
  STORED    the size of its replicas and shards
  CAPACITY  how much it may store, or no-store
  LATENCY   how long a block write from this peer takes, including the disk
  LINK      direct, inbound (opened by that peer), or relayed by another peer`,
		Args: cobra.NoArgs,
	}

	watch := c.Flags().Bool("watch", false, "refresh every second")
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		if !*watch {
			return x.showStatus(c, client)
		}

		tick := time.NewTicker(statusWatchInterval)
		defer tick.Stop()
		for {
			if !x.json {
				fmt.Fprint(c.OutOrStdout(), "\033[H\033[2J")
			}
			if err := x.showStatus(c, client); err != nil && cli.ExitCode(err) != cli.Degraded {
				cli.PrintError(c.ErrOrStderr(), "dfsctl", err)
			}
			if !clock.Await(c.Context(), tick.C) {
				return nil
			}
		}
	})
	return c
}

func (x *app) showStatus(c *cobra.Command, client *admin.Client) error {
	ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
	defer cancel()
	if self, err := client.Serving(ctx); err == nil && self.IsOpening() {
		// The exit code is that of any peer that cannot give its status in time.
		return cli.WithExitCode(cli.Hint(errors.New(self.Reason), "dfsctl wait ready --timeout 0"), cli.TimedOut)
	}

	status, err := client.Status(ctx)
	if err != nil {
		return locate.HintIfNotRunning(client, err)
	}

	doc := struct {
		admin.Status
		synccmd.SyncedFoldersStatus
		UnmetLayouts *admin.UnmetLayouts `json:"unmet_layouts,omitempty"`
	}{status, synccmd.ReadOverview(c.Context()), client.UnmetLayoutsOf(ctx, status)}
	err = x.printResult(c, doc, func(w io.Writer) {
		printStatus(w, status)
		printUnmetLayouts(w, doc.UnmetLayouts, status.Self.Mount)
		printBackupStatus(ctx, w, client, status.Backups)
		printProtectionAdvice(w, status)
		historycmd.PrintTrashStatus(w, status.Trash, time.Now())
		printPrivateKeyStates(w, status)
		doc.SyncedFoldersStatus.Print(w, time.Now())
	})
	if err != nil {
		return err
	}

	if status.Cluster.Health != admin.Healthy {
		return cli.SilentExitCode(cli.Degraded)
	}
	return nil
}

func printStatus(w io.Writer, status admin.Status) {
	reason := status.Cluster.Reason
	if lost := status.Cluster.Unreadable; lost != "" {
		fmt.Fprintln(w, lost)
		reason = strings.TrimPrefix(strings.TrimPrefix(reason, lost), "; ")
	}
	fmt.Fprintf(w, "%s is %s", status.Cluster.Name, formatCondition(status.Cluster))
	if reason != "" {
		fmt.Fprintf(w, ": %s", reason)
	}
	fmt.Fprintln(w, formatFarBacklog(status.Peers))
	if status.Cluster.NextFailure != "" {
		fmt.Fprintln(w, status.Cluster.NextFailure)
	}

	if file := status.LaggingFile; file != "" {
		fmt.Fprintf(w, "less safe than its layout, for example: %s\n",
			locate.DrivePath{MountPoint: status.Self.Mount}.DisplayPath(file))
	}

	printBackupWarnings(w, status)
	printShortenedFiles(w, status)
	historycmd.PrintFailedSavesStatus(w, status.FailedSaves, locate.DrivePath{MountPoint: status.Self.Mount})
	printStuckFiles(w, status)
	printHiddenFiles(w, status)

	if status.Cluster.Note != "" {
		fmt.Fprintf(w, "note: %s\n", status.Cluster.Note)
	}
	if name := status.Cluster.SlowMount; name != "" {
		fmt.Fprintf(w, "note: changes keep waiting for the mount of %s; check its network, disk and load\n", name)
	}
	historycmd.PrintClockProblem(w, status)
	if in := status.Self.Inotify; in != nil && in.LastGap != nil {
		fmt.Fprintf(w, "note: programs that watch the drive may have missed changes %s ago; let them scan again\n",
			formatAge(*in.LastGap))
	}
	if status.FullQuotas > 0 {
		fmt.Fprintf(w, "note: %s\n", admin.FullQuotasText(status.FullQuotas))
	}

	fmt.Fprintf(w, "this is %s", status.Self.Name)
	if status.Self.Mount != "" {
		fmt.Fprintf(w, ", mounted at %s", cli.Printable(status.Self.Mount))
	}
	if !status.Self.Ready {
		fmt.Fprintf(w, ", which %s", describeUnready(status.Self))
		if status.Self.Reason != "" && status.Self.Reason != status.Cluster.Reason {
			fmt.Fprintf(w, " (%s)", status.Self.Reason)
		}
	}
	fmt.Fprintln(w)

	if status.Self.Advice != "" {
		fmt.Fprintf(w, "%s, and check the network\n%s\n", describeSilence(status), status.Self.Advice)
	}
	if status.Self.Meanwhile != "" {
		fmt.Fprintln(w, status.Self.Meanwhile)
	}
	if status.Self.Next != "" {
		fmt.Fprintf(w, "next: %s\n", status.Self.Next)
	}
	if advice := status.Cluster.VoteAdvice; advice != "" {
		if !status.Self.Ready {
			advice = "for later: " + advice
		}
		fmt.Fprintln(w, advice)
	}
	if status.Cluster.FormatReason != "" {
		fmt.Fprintf(w, "format level %d: %s\n", status.Cluster.FormatLevel, status.Cluster.FormatReason)
	}

	fmt.Fprintln(w)
	printPeers(w, status)
	for _, p := range sortPeers(status.Peers) {
		printAbsence(w, p, time.Now())
		printFarPeer(w, status, p)
	}
	printOwnDisks(w, status.Self.Disks, time.Now())

	fmt.Fprintln(w)
	if s := status.Space; s != nil && status.Self.Ready {
		fmt.Fprintf(w, "space for files: %s free, %s used\n", cluster.FormatBytes(s.FreeBytes),
			cluster.FormatBytes(s.UsedBytes))
	}
	printOpenDeletedFiles(w, status.OpenDeleted, locate.DrivePath{MountPoint: status.Self.Mount})

	fmt.Fprintf(w, "copies %d", status.Cluster.Copies)
	if status.Repair.ExtentsBelowTarget > 0 {
		fmt.Fprintf(w, "; under-replicated: %s, %s",
			plural.Count(status.Repair.ExtentsBelowTarget, "extent", "extents"),
			cluster.FormatBytes(status.Repair.BytesBelowTarget))
		if status.Repair.Running {
			fmt.Fprint(w, ", being copied")
		}
		if done := status.Repair.DoneBytes; done > 0 {
			fmt.Fprintf(w, ", %d %% done", done*100/(done+status.Repair.BytesBelowTarget))
		}
		fmt.Fprint(w, formatTimeLeft(status.Repair.SecondsLeft))
	}
	if status.Repair.Uncounted {
		fmt.Fprint(w, "; the copies that are missing with a disk are not counted yet")
	}

	switch b := status.Rebalance; b.State {
	case admin.BalancingRuns, admin.BalancingWaits:
		fmt.Fprintf(w, "; rebalancing: %s", formatRebalanceProgress(b))
	case admin.BalancingStopped:
		fmt.Fprint(w, "; rebalancing is stopped")
	}
	if status.PendingBytes > 0 {
		fmt.Fprintf(w, "; waiting to be placed: %s", cluster.FormatBytes(status.PendingBytes))
	}

	switch e := status.Encryption; {
	case status.Cluster.DataKey == 0:
		fmt.Fprintln(w, "; disks are not encrypted (dfsctl cluster encrypt)")
	case mayHavePlainData(e):
		fmt.Fprintf(w, "; disks are being encrypted\n%s\n", formatEncryption(e))
	default:
		fmt.Fprintln(w, "; disks are encrypted")
	}

	historycmd.PrintSnapshotStatus(w, status)
}

// describeSilence says who does not answer a peer that reaches no voter and no storing peer. Optional peers, such as
// laptops, may answer all the same.
func describeSilence(status admin.Status) string {
	for _, p := range status.Peers {
		if p.ID != status.Self.ID && p.Optional() && p.State == cluster.Alive.String() && !p.Away {
			return "only machines without data or a vote answer; start the others"
		}
	}
	return "no other machine answers; start the others"
}

// describeUnready says what programs get from a peer that is not ready.
func describeUnready(self admin.SelfStatus) string {
	const readOnlyText = "is read-only now, and may show outdated files"
	switch {
	case !self.ReadsLastState:
		return "does not serve now"
	case self.LastChange.IsZero():
		return readOnlyText
	}
	return readOnlyText + ": its state is up to " + formatAge(self.LastChange) + " old"
}

// printStuckFiles lists the files whose last writes the drive does not take, if there are any.
func printStuckFiles(w io.Writer, status admin.Status) {
	if len(status.StuckFiles) > 0 {
		fmt.Fprintln(w, "not stored yet; free up space on the drive before this peer stops:")
	}
	for _, f := range status.StuckFiles {
		fmt.Fprintf(w, "  %s\n", locate.DrivePath{MountPoint: status.Self.Mount}.DisplayPath(f))
	}
}

// printHiddenFiles lists the local files below the mount, if there are any.
func printHiddenFiles(w io.Writer, status admin.Status) {
	if len(status.HiddenFiles) > 0 {
		fmt.Fprintln(w, "the files that the drive hides include:")
	}
	for _, name := range status.HiddenFiles {
		fmt.Fprintf(w, "  %q\n", name)
	}
}

// formatCondition adds to the health whether the drive is full. That alone puts no stored data at risk.
func formatCondition(c admin.ClusterStatus) string {
	switch {
	case !c.Full:
		return c.Health
	case c.Health == admin.Healthy:
		return "full, but otherwise healthy"
	}
	return "full and " + c.Health
}

func printPeers(w io.Writer, status admin.Status) {
	fmt.Fprintln(w, "PEER\tID\tSTATE\tVOTE\tROLE\tZONE\tSTORED\tCAPACITY\tLATENCY\tLINK\tADDRESS")
	for _, p := range sortPeers(status.Peers) {
		vote := formatVote(p, p.ID == status.Cluster.Leader)
		latency := "-"
		if p.LatencyNS > 0 {
			latency = time.Duration(p.LatencyNS).Round(10 * time.Microsecond).String()
		}
		fmt.Fprintf(w, "%s\t%.7s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", p.Name, p.ID, p.StateText(), vote,
			formatRole(p), orDash(p.Zone), human.FormatUsed(p.StoredBytes, p.CapacityBytes), formatCapacity(p), latency,
			formatLink(p), p.Addr)
	}
}

func formatCapacity(p admin.PeerStatus) string {
	if p.NoStore {
		return "no-store"
	}
	return human.FormatLimit(p.CapacityBytes)
}

// formatRole returns a member's rights. Daemons from before roles report none.
func formatRole(p admin.PeerStatus) string { return cmp.Or(p.Role, cluster.Admin.String()) }

// formatVote returns a member's part in elections.
func formatVote(p admin.PeerStatus, isLeader bool) string {
	switch {
	case isLeader:
		return "leader"
	case p.Voter:
		return "voter"
	case p.Vote == cluster.VoteSpare.String() && p.Role == cluster.Admin.String():
		return "spare"
	}
	return "non-voter"
}

// formatLink says how a peer is reached.
func formatLink(p admin.PeerStatus) string {
	if p.Relay != "" {
		return p.Link + " by " + p.Relay
	}
	return orDash(p.Link)
}

// printAbsence tells why a member is away, and whether and when its copies are made elsewhere.
func printAbsence(w io.Writer, p admin.PeerStatus, now time.Time) {
	timeFromNow := func(t *time.Time) time.Duration { return t.Sub(now).Abs().Round(time.Second) }
	if why := p.AwayText(); why != "" {
		fmt.Fprintf(w, "%s is offline because %s\n", p.Name, why)
	}
	switch {
	case p.AwaySince != nil && p.RepairProblem != "":
		fmt.Fprintf(w, "%s has been offline for %s; %s\n", p.Name, timeFromNow(p.AwaySince), p.RepairProblem)
	case p.AwaySince != nil && p.RepairDone:
		fmt.Fprintf(w, "%s has been offline for %s; nothing is left to copy\n", p.Name, timeFromNow(p.AwaySince))
	case p.AwaySince != nil && p.RepairAt.After(now):
		fmt.Fprintf(w, "%s has been offline for %s; its data is re-replicated in %s\n", p.Name,
			timeFromNow(p.AwaySince),
			timeFromNow(p.RepairAt))
	case p.AwaySince != nil:
		fmt.Fprintf(w, "%s has been offline for %s; its data is re-replicated\n", p.Name, timeFromNow(p.AwaySince))
	case p.MaintenanceUntil != nil:
		fmt.Fprintf(w, "%s is in maintenance for another %s\n", p.Name, timeFromNow(p.MaintenanceUntil))
	}
}

func orDash(s string) string { return cmp.Or(cli.Printable(s), "-") }
