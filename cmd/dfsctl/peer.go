package main

import (
	"context"
	"errors"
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

func (x *app) peerCmd() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "list the members", Args: cobra.NoArgs}
	near := list.Flags().Bool("nearby", false,
		"list the peers on the local network instead, including other clusters'")
	list.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		if *near {
			doc, err := client.Nearby(c.Context())
			if err != nil {
				return locate.HintIfNotRunning(client, err)
			}
			return x.printResult(c, doc, func(w io.Writer) { printNearby(w, doc) })
		}

		st, err := client.Status(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		doc := struct {
			Schema int                `json:"schema"`
			Peers  []admin.PeerStatus `json:"peers"`
		}{admin.Schema, st.Peers}
		return x.printResult(c, doc, func(w io.Writer) { printPeers(w, st) })
	})

	return cli.Group(&cobra.Command{Use: "peer", Short: "list, drain and remove peers"}, list, x.peerInfoCmd(),
		x.peerMaintenanceCmd(), x.peerDropStateCmd(), x.peerDrainCmd(), x.peerUndrainCmd(), x.peerRoleCmd(),
		x.peerRemoveCmd())
}

func printNearby(w io.Writer, doc admin.Nearby) {
	switch {
	case doc.Problem != "":
		fmt.Fprintf(w, "no beacons: %s\n", doc.Problem)
	case doc.Off:
		fmt.Fprintln(w, "this peer uses no beacons: it was started with --no-beacon, or listens on loopback alone")
	case len(doc.Peers) == 0:
		fmt.Fprintln(w, "no other peer was heard in the last half minute")
	default:
		fmt.Fprintln(w, "CLUSTER\tPEER\tID\tADDRESS")
	}

	for _, p := range doc.Peers {
		name := cli.Printable(p.Cluster)
		if !p.Proven {
			name += " (another cluster)"
		}
		fmt.Fprintf(w, "%s\t%s\t%.7s\t%s\n", name, cli.Printable(p.Name), p.ID, append(p.Addrs, "-")[0])
	}
}

func (x *app) peerInfoCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "info PEER",
		Short:             "show a member's details",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completePeerNames,
	}
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		info, err := client.PeerInfo(c.Context(), args[0])
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.printResult(c, info, func(w io.Writer) { printPeerInfo(c.Context(), w, client, info) })
	})
	return c
}

func formatStored(p admin.PeerStatus) string {
	if p.NoStore {
		return cluster.FormatBytes(p.StoredBytes) + " of nothing (--no-store)"
	}
	return human.FormatUsedOf(p.StoredBytes, p.CapacityBytes)
}

func printPeerInfo(ctx context.Context, w io.Writer, client *admin.Client, info admin.PeerInfo) {
	fmt.Fprintf(w, "%s is %s, %s\n", info.Name, info.StateText(), formatVote(info.PeerStatus, info.Leader))
	fmt.Fprintf(w, "id\t%s\n", info.ID)
	fmt.Fprintf(w, "role\t%s\n", formatRole(info.PeerStatus))
	fmt.Fprintf(w, "version\t%s\n", orDash(info.Version))
	fmt.Fprintf(w, "address\t%s\n", info.Addr)
	if others := slices.DeleteFunc(slices.Clone(info.Addrs), func(a string) bool {
		return a == info.Addr
	}); len(others) > 0 {
		fmt.Fprintf(w, "further addresses\t%s\n", strings.Join(others, ", "))
	}
	fmt.Fprintf(w, "link\t%s\n", formatLink(info.PeerStatus))
	if info.Relayed > 0 {
		fmt.Fprintf(w, "relayed here\t%s between it and others\n", cluster.FormatBytes(int64(info.Relayed)))
	}

	fmt.Fprintf(w, "zone\t%s\n", orDash(info.Zone))
	fmt.Fprintf(w, "host\t%s\n", orDash(info.Host))
	fmt.Fprintf(w, "joined at\tlog index %d\n", info.Joined)
	fmt.Fprintf(w, "stored\t%s\n", formatStored(info.PeerStatus))
	fmt.Fprintf(w, "replicas\t%s, %s\n", plural.Count(info.HeldExtents, "extent", "extents"),
		cluster.FormatBytes(info.HeldBytes))
	fmt.Fprintf(w, "only here\t%s, %s\n", plural.Count(info.OnlyExtents, "extent", "extents"),
		cluster.FormatBytes(info.OnlyBytes))
	for _, path := range blockerPaths(ctx, client, info.BlockedBy) {
		fmt.Fprintf(w, "drain blocked by\t%s\n", path)
	}

	if len(info.SparedTasks) > 0 {
		fmt.Fprintf(w, "at-most-once tasks\t%s\n", admin.NameTasks(info.SparedTasks))
	}

	if info.RTTNS > 0 {
		fmt.Fprintf(w, "round trip\t%s\n", time.Duration(info.RTTNS).Round(time.Microsecond))
	}
	if info.LatencyNS > 0 {
		fmt.Fprintf(w, "block write\t%s\n", time.Duration(info.LatencyNS).Round(time.Microsecond))
	}
	switch { // only the leader knows
	case info.Batched:
		fmt.Fprintf(w, "log\tindex %d, %d behind; it rests, and gets the log in batches\n", info.Log, info.Behind)
	case info.Log > 0:
		fmt.Fprintf(w, "log\tindex %d, %d behind\n", info.Log, info.Behind)
	}
}

func (x *app) peerMaintenanceCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "maintenance PEER",
		Short: "announce downtime, so that a peer's data is not re-replicated",
		Long: `Announce that a peer may be offline for a while, so that its data is not re-replicated during that
time.

Otherwise re-replication starts 10 minutes after a peer becomes unreachable, or 24 hours after a clean stop (dfsd's
--repair-after and --repair-after-stop). The peer works as usual until you stop it, but receives new data only if that
data would otherwise be less safe.`,
		Example:           "  dfsctl peer maintenance attic --for 8h",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completePeerNames,
	}

	duration := human.Duration.OrOff("0").Flag(c.Flags(), "for", "2h", "how long, from now; 0 ends the maintenance")
	c.RunE = func(c *cobra.Command, args []string) error {
		d, err := human.ParseDuration(*duration)
		if err != nil {
			return err
		}
		client, err := x.Client(c)
		if err != nil {
			return err
		}

		m, err := client.MaintainPeer(c.Context(), admin.Maintenance{Peer: args[0], For: d})
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		return x.printResult(c, m, func(w io.Writer) {
			if m.Until == nil {
				fmt.Fprintf(w, "the maintenance of %s is over\n", m.Peer)
				return
			}
			fmt.Fprintf(w, "%s may be offline until %s\n", m.Peer, m.Until.Local().Format("2006-01-02 15:04"))
			if m.Late {
				fmt.Fprintln(w, "its grace time was already over, so repair does not wait for it")
			}
		})
	}
	return c
}

func (x *app) peerRemoveCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove PEER",
		Short: "permanently remove a peer from the cluster",
		Long: `Remove a peer from the cluster, with its name, sessions and vote. Its data is re-replicated from the
remaining replicas if another peer can take it.

An offline member is removed without reading any data; the command only waits for peers that are still checking their
stores after a start. It refuses if some data may exist only on that member. With --force-lost it neither waits nor
refuses, and that data is lost. If other storage members are offline, the refusal names them instead, because they may
hold the data. --also-lost declares that they will not return either, but does not remove them.

An online member needs --yes. It is first drained until its --at-most-once tasks have ended. Then it leaves as with
"dfsd leave": its mount turns read-only, its data is copied and verified, and another member takes its vote. Ctrl-C or
--timeout cancels the removal. If it was interrupted otherwise, cancel it with --cancel, or with "peer undrain" while
the member is still draining.

--now locks a member out within seconds without its cooperation, for example after a theft. Its vote moves, and it is
then treated as offline: no task finishes and nothing is copied first, and its unsent data stays there. If the vote
cannot move, or the member may hold a last replica, the command refuses, and the member stays; in the second case, add
--force-lost to discard that data. Because a token is enough to join, the valid tokens are listed.

The member's backups stop, and the output of its tasks goes with it. A removed peer that returns learns of its
removal, and can join again as a new peer.`,
		Example:           "  dfsctl peer remove --dry-run attic",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completePeerNames,
	}

	var req admin.RemoveAsk
	c.Flags().BoolVar(&req.Yes, "yes", false, "remove it even if it is online")
	c.Flags().BoolVar(&req.Now, "now", false, "remove it within seconds, without waiting for it or for its data")
	c.Flags().BoolVar(&req.ForceLost, "force-lost", false, "accept the loss of data that only this member has")
	c.Flags().StringSliceVar(&req.AlsoLost, "also-lost", nil, "other offline members that will not return")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "change nothing, and list the data, tasks and backups affected")
	c.Flags().BoolVar(&req.Cancel, "cancel", false, "cancel a removal that was interrupted")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0",
		"how long an online member's tasks and copying may take (default, or 0: forever)")

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		ctx, cancel := withOptionalTimeout(c.Context(), waitLimit)
		defer cancel()

		req.Peer = args[0]
		progress := func(ctx context.Context) string {
			if req.Now { // nothing is copied
				return ""
			}
			return cli.LeavingLine(ctx, client, req.Peer)
		}

		var removal admin.Removal
		err = cli.WithProgress(ctx, c.ErrOrStderr(), progress, func() (err error) {
			removal, err = client.RemovePeer(ctx, req)
			return err
		})
		if err != nil && req.Now && ctx.Err() != nil {
			return cli.Hint(err, "%s is probably still a member; check with dfsctl status, and try again", req.Peer)
		}
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return explainRemovalTimeout(c.Context(), client, req.Peer, err)
		}
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		cli.WarnOfDamage(ctx, c.ErrOrStderr(), client)
		return x.printResult(c, removal, func(w io.Writer) { printRemoval(w, req, removal) })
	})
	return c
}

// explainRemovalTimeout replaces err if tasks have kept a peer from being removed in time.
func explainRemovalTimeout(ctx context.Context, client *admin.Client, peer string, err error) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	info, infoErr := client.PeerInfo(ctx, peer)
	if infoErr != nil || len(info.SparedTasks) == 0 {
		return err
	}
	return cli.Hint(fault.New("peer remove", fault.Timeout, "%s", admin.StillRunsText(info.Name, info.SparedTasks)),
		"it stays a member; try again when they have ended, or end one with dfsctl task cancel ID")
}

func printRemoval(w io.Writer, req admin.RemoveAsk, r admin.Removal) {
	switch {
	case req.Cancel:
		fmt.Fprintf(w, "%s stays\n", r.Name)
	case r.Removed:
		fmt.Fprintf(w, "removed %s\n", r.Name)
	default:
		fmt.Fprintf(w, "%s is %s and was not removed\n", r.Name, admin.StateText(r.State))
	}
	if req.Cancel {
		return
	}

	if kept := r.HeldBytes - r.LostBytes; kept > 0 {
		fmt.Fprintf(w, "%s of its data is also on other peers; dfsctl status shows whether replicas are missing\n",
			cluster.FormatBytes(kept))
	}
	if r.LostExtents > 0 && (r.State == "dead" || req.Now) {
		fmt.Fprintf(w, "%s were on no other reachable peer\n", cluster.FormatBytes(r.LostBytes))
		for _, f := range r.Files {
			fmt.Fprintf(w, "  %s\n", cli.Printable(f))
		}
		if len(r.Survivors) > 0 {
			fmt.Fprintf(w, "%s may still have these files\n", strings.Join(r.Survivors, " or "))
		}
	}

	printRemovedWork(w, req, r)

	if !req.Now || !r.Removed {
		return
	}
	if id, err := cluster.ParsePeerID(r.ID); err == nil { // the drive forgets a removed member's name
		fmt.Fprintf(w, "dfsctl trash list now shows its removals as on %s\n", id.Short())
	}
	fmt.Fprintln(w, "bytes that it had not sent stay there, and will not reach the drive")
	if len(r.Tokens) == 0 {
		fmt.Fprintln(w, "no token is valid, so it cannot join again")
		return
	}
	fmt.Fprintln(w, "it could join again with one of these tokens; dfsctl token revoke ID prevents that")
	printTokens(w, r.Tokens)
}

// printRemovedWork prints what a removal does to the tasks and backups of the peer.
func printRemovedWork(w io.Writer, req admin.RemoveAsk, r admin.Removal) {
	switch tasks := admin.NameTasks(r.SparedTasks); {
	case tasks == "":
	case r.Removed:
		fmt.Fprintf(w, "these tasks ran there, and cannot restart elsewhere: %s\n", tasks)
	case req.Now || r.State == "dead":
		fmt.Fprintf(w, "these tasks would fail, because they cannot restart elsewhere: %s\n", tasks)
	default:
		fmt.Fprintln(w, admin.StillRunsText(r.Name, r.SparedTasks))
	}
	fmt.Fprintln(w, cli.TaskOutputNote(r.Name))

	verb := "would stop"
	if r.Removed {
		verb = "has stopped"
	}
	for _, b := range r.Backups {
		fmt.Fprintf(w, "its backup %s of %s to %s %s\n", b.ID, cli.Printable(string(b.Path)),
			cli.Printable(string(b.Repository)), verb)
	}
	if len(r.Backups) > 0 {
		fmt.Fprintln(w, "continue a backup on another machine with dfsd setup or dfsctl backup run, "+
			"or end it with dfsctl backup remove ID")
	}
}

// completePeerNames completes the names of members.
func (x *app) completePeerNames(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	client, err := x.Client(c)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	st, err := client.Status(c.Context())
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	var names []string
	for _, p := range st.Peers {
		names = append(names, p.Name)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
