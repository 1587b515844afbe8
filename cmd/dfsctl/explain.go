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
		Short: "explain the state of a task, file or peer",
		Long: `Explain why a task runs on its peer or why each peer does not take it, which peers store a file, or
what state a peer is in.

A number means a task, unless a file in the current directory has that name.`,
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
