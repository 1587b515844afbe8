//go:build !linux

package synccmd

import (
	"context"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

func withSubcommands(c *cobra.Command, _ ProgressLineFactory) *cobra.Command {
	c.Args = cobra.ArbitraryArgs
	c.DisableFlagParsing = true
	c.RunE = func(*cobra.Command, []string) error {
		return cli.Hint(fault.New("sync", fault.Unsupported, "synced folders need Linux"),
			"rclone bisync, with dfsctl serve webdav on a Linux peer")
	}
	return c
}

// ReadOverview returns no folders.
func ReadOverview(context.Context) SyncedFoldersStatus { return SyncedFoldersStatus{} }

// DrivePathOf returns "".
func DrivePathOf(string) string { return "" }
