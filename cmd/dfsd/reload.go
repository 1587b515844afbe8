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
		Short: "apply an update or new settings without unmounting",
		Long: `Replace the running peer's daemon with the installed version and the current settings, without
unmounting. Programs see a pause but no error, and keep their locks.

Before Linux 6.9, calls that are waiting for a lock fail.

Tasks on this machine keep running unless the dfs programs, the peer's name or control plane settings have changed. In
that case reload lists the tasks and lets them finish first; without a terminal or --wait, it changes nothing and
exits with code 7. --now restarts the tasks, giving them four seconds to exit, or their --grace up to a minute.

If the reload is refused, the peer keeps running as before. Exit code 4 means that a restart is needed, as on Windows
or for a new mount point. Exit code 2 means that a setting is invalid, or that the installed version does not fit the
cluster's format level. If that version is too old, reinstall the newer one and do not stop the peer, which could not
start again. If the cluster's level is below that of the last release, close the programs that use the drive, then
stop, update and start all peers.`,
		Args: cobra.NoArgs,
	}
	c.Flags().String("data", "", "the peer's data directory (default: the service's or the user's)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		dataDir, err := controlledDataDir(c)
		if err != nil {
			return err
		}
		if !peerdir.IsRunning(dataDir) {
			return cli.Hint(fault.New("reload", fault.NotExist, "no peer runs in %s", dataDir), "%s",
				startOrFindHint(dataDir))
		}
		tasks, err := taskPolicy(c)
		if err != nil {
			return err
		}
		return upsocket.Reload(c.Context(), c.OutOrStdout(), dataDir, tasks)
	}
	return withTaskFlags(c)
}

// withTaskFlags adds the flags that taskPolicy reads.
func withTaskFlags(c *cobra.Command) *cobra.Command {
	c.Flags().Bool("wait", false, "if the reload would restart tasks, let them finish first (default on a terminal)")
	c.Flags().Bool("now", false, "if the reload would restart tasks, do not wait for them")
	return c
}

func taskPolicy(c *cobra.Command) (upsocket.TaskPolicy, error) {
	policy := waitOnTerminal(c, "the same command with --wait, which lets them finish, or with --now")
	policy.Now, _ = c.Flags().GetBool("now")
	if c.Flags().Changed("wait") {
		policy.Wait, _ = c.Flags().GetBool("wait")
		if policy.Wait && policy.Now {
			return policy, cli.Hint(fault.New(c.Name(), fault.Invalid, "--wait and --now exclude each other"),
				"give only one of them")
		}
	}
	return policy, nil
}

// waitOnTerminal returns the default policy. A wait may take days, so a person must see it.
func waitOnTerminal(c *cobra.Command, advice string) upsocket.TaskPolicy {
	return upsocket.TaskPolicy{Wait: cli.TerminalOf(c.ErrOrStderr()) != nil, Progress: c.ErrOrStderr(), Advice: advice}
}
