package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
)

func (x *app) peerDropStateCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "drop-state PEER",
		Short: "let a full off-site peer discard its off-site snapshot (--yes)",
		Long: `Discard the off-site snapshot of a full off-site peer (--copy-later), and start the next one.

Such a peer keeps its last snapshot until the next is complete. If it lacks space for both, deleting files does not
help, because the old snapshot still holds them. So delete files first, including from the trash and snapshots, and
then run drop-state. It discards that snapshot on all off-site peers, but keeps the replicas of current files.

Until the next snapshot is complete, losing the main site leaves no version of the files that still await their
off-site replica. Without --yes, drop-state only shows which snapshot it would discard.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completePeerNames,
	}

	var req admin.DropStateAsk
	c.Flags().BoolVar(&req.Yes, "yes", false, "confirm the deletion")
	c.Flags().BoolVar(&req.Force, "force", false, "discard it even if data at the main site is unreadable")

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		req.Peer = args[0]
		doc, err := client.DropFarState(c.Context(), req)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.printResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "deleted the state of %s from %s; dfsctl status shows when the next has arrived\n",
				doc.State.Local().Format("2006-01-02 15:04"), strings.Join(doc.Peers, " and "))
		})
	})
	return c
}
