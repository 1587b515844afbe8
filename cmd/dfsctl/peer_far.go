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
		Short: "let a full far peer give up its earlier state of the drive (--yes)",
		Long: `A peer with --copy-later keeps an earlier state of the drive until it has all of the next one. If it has
no room for both, deleting old files does not help, because the earlier state still has them. drop-state deletes that
state, also from other far peers, and begins the next. The copies of present files stay. First delete files, also from
the trash and from snapshots.

Until the next state has arrived, a loss of the home leaves no version of the files that wait for their far copy.
Without --yes the command only says which state it would delete.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completePeerNames,
	}

	var req admin.DropStateAsk
	c.Flags().BoolVar(&req.Yes, "yes", false, "confirm the deletion")
	c.Flags().BoolVar(&req.Force, "force", false, "delete it even if data at home is unreadable")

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
