package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cmd/internal/cli"
)

const watchEvery = time.Second

func (x *ctl) status() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "the cluster's health and its peers; exit code 6 unless healthy",
		Args:  cobra.NoArgs,
	}
	watch := c.Flags().Bool("watch", false, "show it again every second")
	c.RunE = func(c *cobra.Command, _ []string) error {
		client, err := x.client(c)
		if err != nil {
			return err
		}
		if !*watch {
			return x.showStatus(c, client)
		}
		tick := time.NewTicker(watchEvery)
		defer tick.Stop()
		for {
			if !x.json {
				fmt.Fprint(c.OutOrStdout(), "\033[H\033[2J")
			}
			if err := x.showStatus(c, client); err != nil && cli.ExitCode(err) != cli.Degraded {
				cli.PrintError(c.ErrOrStderr(), "dfsctl", err)
			}
			select {
			case <-c.Context().Done():
				return nil
			case <-tick.C:
			}
		}
	}
	return c
}

func (x *ctl) showStatus(c *cobra.Command, client *admin.Client) error {
	ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
	defer cancel()
	st, err := client.Status(ctx)
	if err != nil {
		return notRunning(client, err)
	}
	if err := x.answer(c, st, func(w io.Writer) { statusText(w, st) }); err != nil {
		return err
	}
	if st.Cluster.Health != admin.Healthy {
		return cli.Code(cli.Degraded)
	}
	return nil
}

func statusText(w io.Writer, st admin.Status) {
	fmt.Fprintf(w, "%s is %s", st.Cluster.Name, st.Cluster.Health)
	if st.Cluster.Reason != "" {
		fmt.Fprintf(w, ": %s", st.Cluster.Reason)
	}
	fmt.Fprintln(w)
	if st.Cluster.NextFailure != "" {
		fmt.Fprintln(w, st.Cluster.NextFailure)
	}
	fmt.Fprintf(w, "this is %s", st.Self.Name)
	if st.Self.Mount != "" {
		fmt.Fprintf(w, ", mounted at %s", st.Self.Mount)
	}
	if !st.Self.Ready {
		fmt.Fprintf(w, ", which does not serve now")
		if st.Self.Reason != "" && st.Self.Reason != st.Cluster.Reason {
			fmt.Fprintf(w, " (%s)", st.Self.Reason)
		}
	}
	fmt.Fprintln(w)
	if st.Self.Next != "" {
		fmt.Fprintf(w, "next: %s\n", st.Self.Next)
	}
	if st.Cluster.FormatReason != "" {
		fmt.Fprintf(w, "format level %d: %s\n", st.Cluster.FormatLevel, st.Cluster.FormatReason)
	}
	fmt.Fprintln(w)
	peersText(w, st)
	for _, p := range st.Peers {
		absenceText(w, p, time.Now())
	}
	fmt.Fprintf(w, "\ncopies %d", st.Cluster.Copies)
	if st.Repair.ExtentsBelowTarget > 0 {
		fmt.Fprintf(w, "; below that: %d extents, %s", st.Repair.ExtentsBelowTarget,
			admin.Bytes(st.Repair.BytesBelowTarget))
		if st.Repair.Running {
			fmt.Fprint(w, ", being copied")
		}
		if done := st.Repair.DoneBytes; done > 0 {
			fmt.Fprintf(w, ", %d %% done", done*100/(done+st.Repair.BytesBelowTarget))
		}
		fmt.Fprint(w, timeLeft(st.Repair.SecondsLeft))
	}
	switch b := st.Rebalance; b.State {
	case admin.BalancingRuns, admin.BalancingWaits:
		fmt.Fprintf(w, "; rebalancing: %s", progressOf(b))
	case admin.BalancingStopped:
		fmt.Fprint(w, "; rebalancing is stopped")
	}
	if st.PendingBytes > 0 {
		fmt.Fprintf(w, "; waiting to be placed: %s", admin.Bytes(st.PendingBytes))
	}
	switch e := st.Encryption; {
	case st.Cluster.DataKey == 0:
		fmt.Fprintln(w, "; disks are not encrypted (dfsctl cluster encrypt)")
	case unfinished(e):
		fmt.Fprintf(w, "; disks are being encrypted\n%s\n", encryptionLine(e))
	default:
		fmt.Fprintln(w, "; disks are encrypted")
	}
	privateKeysText(w, st)
}

func peersText(w io.Writer, st admin.Status) {
	fmt.Fprintln(w, "PEER\tID\tSTATE\tROLE\tZONE\tSTORED\tCAPACITY\tLATENCY\tLINK\tADDRESS")
	for _, p := range st.Peers {
		role := partOf(p, p.ID == st.Cluster.Leader)
		latency := "-"
		if p.LatencyNS > 0 {
			latency = time.Duration(p.LatencyNS).Round(10 * time.Microsecond).String()
		}
		fmt.Fprintf(w, "%s\t%.7s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", p.Name, p.ID, p.State, role, dash(p.Zone),
			admin.Bytes(p.StoredBytes), admin.Bytes(p.CapacityBytes), latency, linkText(p), p.Addr)
	}
}

// partOf returns a member's part in the cluster. Without the role admin it has no vote.
func partOf(p admin.PeerStatus, leads bool) string {
	switch {
	case leads:
		return "leader"
	case p.Voter:
		return "voter"
	case p.Role != "" && p.Role != "admin":
		return p.Role
	}
	return "learner"
}

// linkText says how a peer is reached.
func linkText(p admin.PeerStatus) string {
	if p.Relay != "" {
		return p.Link + " by " + p.Relay
	}
	return dash(p.Link)
}

// absenceText tells when the copies of a member that is away are made elsewhere.
func absenceText(w io.Writer, p admin.PeerStatus, now time.Time) {
	in := func(t *time.Time) time.Duration { return t.Sub(now).Abs().Round(time.Second) }
	switch {
	case p.AwaySince != nil && p.RepairAt.After(now):
		fmt.Fprintf(w, "%s has been away for %s; its copies are made elsewhere in %s\n", p.Name, in(p.AwaySince),
			in(p.RepairAt))
	case p.AwaySince != nil:
		fmt.Fprintf(w, "%s has been away for %s; its copies are made elsewhere\n", p.Name, in(p.AwaySince))
	case p.MaintenanceUntil != nil:
		fmt.Fprintf(w, "%s is in maintenance for another %s\n", p.Name, in(p.MaintenanceUntil))
	}
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func (x *ctl) wait() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait ready|healthy|durable PATH",
		Short: "wait until this mount serves, the cluster is healthy, or a file is durable",
		Long: `wait returns with exit code 0 when the state is reached, or with 5 when --timeout has passed.

  ready         this mount serves reads and writes
  healthy       all members are alive, the number of voters is right, and no copies are missing
  durable PATH  all data of PATH is synced on as many peers as its layout requires

ready also waits for a daemon that is just starting.`,
		Args: cobra.RangeArgs(1, 2),
	}
	timeout := c.Flags().String("timeout", "60s", "how long to wait; 0 for ever")
	c.RunE = func(c *cobra.Command, args []string) error {
		d, err := cli.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		if (len(args) == 2) != (args[0] == admin.WaitDurable) || args[0] != admin.WaitReady &&
			args[0] != admin.WaitHealthy && args[0] != admin.WaitDurable {
			return fault.New("wait", fault.Invalid, "wait for ready, healthy or durable PATH")
		}
		client, path := (*admin.Client)(nil), ""
		if len(args) == 2 {
			client, path, err = x.forPath(c, args[1])
		} else {
			client, err = x.client(c)
		}
		if err != nil {
			return err
		}
		if err := waitFor(c.Context(), client, args[0], path, d); err != nil {
			return notRunning(client, err)
		}
		doc := struct {
			Schema int    `json:"schema"`
			State  string `json:"state"`
		}{admin.Schema, args[0]}
		return x.answer(c, doc, func(w io.Writer) { fmt.Fprintln(w, args[0]) })
	}
	return c
}

// waitFor asks the daemon to wait for a state. If no daemon answers, it tries again until the time is over.
func waitFor(ctx context.Context, client *admin.Client, what, path string, timeout time.Duration) error {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	for {
		left := time.Duration(0)
		if end, ok := ctx.Deadline(); ok {
			left = time.Until(end)
			// End the daemon's wait a little earlier, because its answer gives the reason.
			left = max(left-min(left/10, 100*time.Millisecond), time.Millisecond)
		}
		_, err := client.Status(ctx)
		if err == nil {
			if err = client.Wait(ctx, what, path, left); fault.KindOf(err) != fault.Unreachable {
				return err
			}
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return fault.New("wait "+what, fault.Timeout, "%v", err)
		}
	}
}

func (x *ctl) token() *cobra.Command {
	create := &cobra.Command{
		Use:   "create",
		Short: "create a token with which machines can join",
		Long: `create prints a token with which machines can join. --role says what they may do:

  admin    everything
  user     read and write files, and run tasks, with the rights of the machine's users. Its root is nobody
           on the drive. No administration.
  reader   read files

"dfsctl peer role" changes the role of a member.`,
		Args: cobra.NoArgs,
	}
	ttl := create.Flags().String("ttl", "24h", "how long it is valid")
	uses := create.Flags().Int("uses", 0, "how many machines may join with it; 0 for any number")
	role := create.Flags().String("role", "", "what these machines may do: admin, user or reader (default admin)")
	_ = create.RegisterFlagCompletionFunc("role", cobra.FixedCompletions(roleNames, cobra.ShellCompDirectiveNoFileComp))
	create.RunE = func(c *cobra.Command, _ []string) error {
		d, err := cli.ParseDuration(*ttl)
		if err != nil {
			return err
		}
		if d <= 0 || *uses < 0 {
			return fault.New("token create", fault.Invalid, "--ttl must be above zero, and --uses zero or more")
		}
		client, err := x.client(c)
		if err != nil {
			return err
		}
		t, err := client.CreateToken(c.Context(), admin.TokenAsk{TTL: d, Uses: *uses, Role: *role})
		if err != nil {
			return notRunning(client, err)
		}
		return x.answer(c, t, func(w io.Writer) { fmt.Fprintln(w, t.Text) })
	}
	list := &cobra.Command{Use: "list", Short: "the valid tokens", Args: cobra.NoArgs}
	list.RunE = func(c *cobra.Command, _ []string) error {
		client, err := x.client(c)
		if err != nil {
			return err
		}
		ts, err := client.Tokens(c.Context())
		if err != nil {
			return notRunning(client, err)
		}
		if ts == nil {
			ts = []admin.Token{}
		}
		doc := struct {
			Schema int           `json:"schema"`
			Tokens []admin.Token `json:"tokens"`
		}{admin.Schema, ts}
		return x.answer(c, doc, func(w io.Writer) {
			fmt.Fprintln(w, "TOKEN\tEXPIRES\tUSES LEFT\tROLE")
			for _, t := range ts {
				left := "any"
				if t.Uses > 0 {
					left = fmt.Sprint(t.Uses)
				}
				fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", t.ID, t.Expires.Local().Format(time.DateTime), left, dash(t.Role))
			}
		})
	}
	revoke := &cobra.Command{Use: "revoke ID", Short: "invalidate a token, so that no more machines join with it",
		Args: cobra.ExactArgs(1)}
	revoke.RunE = func(c *cobra.Command, args []string) error {
		client, err := x.client(c)
		if err != nil {
			return err
		}
		if err := client.RevokeToken(c.Context(), args[0]); err != nil {
			return cli.Hint(notRunning(client, err), "dfsctl token list")
		}
		doc := struct {
			Schema  int    `json:"schema"`
			Revoked string `json:"revoked"`
		}{admin.Schema, args[0]}
		return x.answer(c, doc, func(w io.Writer) { fmt.Fprintf(w, "revoked %s\n", args[0]) })
	}
	return cli.Group(&cobra.Command{Use: "token", Short: "tokens with which machines join"}, create, list, revoke)
}
