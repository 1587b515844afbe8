package main

import (
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"dfs/cmd/dfsctl/planecmd"
)

// explainCmd runs task why, where or peer info, depending on its argument.
func (x *app) explainCmd() *cobra.Command {
	task := planecmd.TaskWhyCmd()
	where := x.whereCmd()
	peer := x.peerInfoCmd()
	c := &cobra.Command{
		Use:   "explain PATH|TASK|PEER",
		Short: "explain where a task runs or why it waits, where a file is stored, or the state of a peer",
		Long: `For a task, explain gives the reason why it runs on its peer, or for each peer the reason why it does not
run there. For a file it lists the peers that have it, and for a peer it shows its state. A number means a task, unless
a file in the current directory has that name.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: task.ValidArgsFunction,
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if _, err := os.Lstat(args[0]); err == nil || args[0][:min(len(args[0]), 1)] == "/" {
			return where.RunE(c, args)
		}
		if _, err := strconv.ParseUint(args[0], 10, 64); err == nil {
			return task.RunE(c, args)
		}
		return peer.RunE(c, args)
	}
	return c
}
