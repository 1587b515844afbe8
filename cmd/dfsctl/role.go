package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
)

var roleNames = []string{"admin", "user", "reader"}

func (x *app) peerRoleCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "role PEER admin|user|reader",
		Short: "change what a peer may do",
		Long: `Change a peer's role. "dfsctl token create --help" describes the roles.

A peer loses permissions as soon as it has sent its buffered writes. A promoted reader's mount becomes writable within
a second. One peer always remains an admin.`,
		Args: cobra.ExactArgs(2),
	}

	c.ValidArgsFunction = func(c *cobra.Command, args []string, text string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 1 {
			return roleNames, cobra.ShellCompDirectiveNoFileComp
		}
		return x.completePeerNames(c, args, text)
	}

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		r, err := client.SetRole(c.Context(), admin.PeerRole{Peer: args[0], Role: args[1]})
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.printResult(c, r, func(w io.Writer) { fmt.Fprintf(w, "%s has the role %s\n", r.Peer, r.Role) })
	})
	return c
}
