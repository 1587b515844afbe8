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
		Long: `reload replaces the daemon of the running peer, and keeps its mount. Programs see a pause and no error,
and keep their locks. Before Linux 6.9, calls that wait for a lock fail.

Tasks on this machine go on, unless the programs, the peer's name or settings of the control plane have changed. Then
reload names the tasks, and lets them finish first. Without a terminal or --wait, it changes nothing instead, and exits
with code 7. --now restarts the tasks. They get four seconds to end, or their --grace, up to a minute.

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
