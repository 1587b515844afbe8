package main

import (
	"github.com/spf13/cobra"

	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

func reloadCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "reload",
		Short: "start the installed version with the current settings, while programs keep running",
		Long: `reload replaces the processes of the running peer, and keeps its mount. Programs see a pause and no
error, and keep their locks. Tasks on this machine restart, and reload names them. They get four seconds to end, or
their --grace, up to a minute. Before Linux 6.9, calls that wait for a lock fail.

If the reload is refused, the peer runs on as before. The exit code is 4 if only a restart can do the job: on Windows,
and for another mount point.

An update is refused with exit code 2 while the cluster's format level is below that of the last release. Then end the
programs that use the drive, stop all peers, update them, and start them.`,
		Args: cobra.NoArgs,
	}
	c.Flags().String("data", "", "the peer's data directory (default: the user's)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		dataDir, err := controlledDataDir(c)
		if err != nil {
			return err
		}
		if !peerdir.IsRunning(dataDir) {
			return cli.Hint(fault.New("reload", fault.NotExist, "no peer runs in %s", dataDir), "%s",
				startOrFindHint(dataDir))
		}
		return upsocket.Reload(c.Context(), c.OutOrStdout(), dataDir)
	}
	return c
}
