package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// costsOfLeaving describes each thing that the drive loses without this peer, with its remedy. After an error, the list
// may be incomplete.
func costsOfLeaving(ctx context.Context, client *admin.Client, status admin.Status) (costs []string, err error) {
	if len(status.Peers) == 1 { // the daemon refuses, and knows the better advice
		return nil, nil
	}

	self, err := client.PeerInfo(ctx, status.Self.ID)
	if 0 < self.CopiesWithout && self.CopiesWithout < self.CopiesWanted { // without any, the daemon refuses
		costs = append(costs, fmt.Sprintf("the other machines can keep only %d of the %d copies that layouts ask for; "+
			"start those that are offline, or add one that stores data, with dfsctl token create",
			self.CopiesWithout, self.CopiesWanted))
	}

	for _, b := range status.Backups {
		if b.Peer == status.Self.Name && b.EverySeconds > 0 {
			costs = append(costs, fmt.Sprintf("backup %s stops; continue it on another machine, "+
				"with dfsd setup or dfsctl backup run", b.ID))
		}
	}

	if names := dependentsOfRelay(ctx, client, status); len(names) > 0 {
		costs = append(costs, strings.Join(names, ", ")+" reach each other through this machine, "+
			"and may be disconnected from each other without it; let a machine join that all of them can reach")
	}
	return costs, err
}

// printLeaveNotes prints the consequences of leaving that need no confirmation.
func printLeaveNotes(w io.Writer, status admin.Status) {
	if len(status.Peers) == 1 { // the daemon refuses
		return
	}

	fmt.Fprintf(w, "note: %s\n", cli.TaskOutputNote(status.Self.Name))
	for _, b := range status.Backups {
		if b.Peer == status.Self.Name && b.EverySeconds == 0 {
			fmt.Fprintf(w, "note: this machine made backup %s, which has no schedule; "+
				"repeat it on another machine, with dfsctl backup run\n", b.ID)
		}
	}
}

// dependentsOfRelay names the peers between which this one relays now, if one of them cannot be dialled from here:
// probably no other machine can dial it either.
func dependentsOfRelay(ctx context.Context, client *admin.Client, status admin.Status) (names []string) {
	unreachable := func(p admin.PeerStatus) bool { return p.Link == "inbound" || p.Link == "relayed" }
	if !slices.ContainsFunc(status.Peers, unreachable) {
		return nil
	}

	anyUnreachable := false
	for _, p := range status.Peers {
		if p.ID == status.Self.ID {
			continue
		}
		if info, err := client.PeerInfo(ctx, p.ID); err == nil && info.RelayedNow > 0 {
			names = append(names, p.Name)
			anyUnreachable = anyUnreachable || unreachable(p)
		}
	}

	if !anyUnreachable || len(names) < 2 {
		return nil
	}
	return names
}

// confirmLeave returns fault.Refused if leaving has costs, unless a person at a terminal accepts them.
func confirmLeave(c *cobra.Command, dataDir string, costs []string) error {
	if len(costs) == 0 {
		return nil
	}

	fmt.Fprintln(c.ErrOrStderr(), "if this machine leaves:")
	for _, cost := range costs {
		fmt.Fprintf(c.ErrOrStderr(), "  - %s\n", cli.PrintableText(cost))
	}

	if in, ok := c.InOrStdin().(*os.File); ok && cli.IsTerminal(in) && cli.Confirm(c, "Leave anyway?") {
		return nil
	}
	return cli.Hint(fault.New("leave", fault.Refused, "nothing has changed"),
		"to leave anyway: dfsd leave --yes --data %s", cli.ShellQuote(dataDir))
}
