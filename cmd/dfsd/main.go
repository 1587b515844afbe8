// Command dfsd runs one peer of a dfs cluster: the mount, the block store and the metadata.
//
// `dfsd up` stays in the foreground and supervises two processes: the daemon itself (`dfsd serve`, which users need not
// call) and the sidecar, dfsplane. The supervisor never uses the drive, so a failure of the other two does not affect
// it. It holds the mount's device between two daemons.
//
// Its files in the data directory are flags.json (the settings of `up`), up.lock and serve.lock (locked by the two
// processes, with their process ids), up.sock (where `up` answers), stop.json (the outcome of the last stop), and
// http.key (only if other machines can reach the status page).
package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"dfs/cmd/dfsd/setup"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
)

func main() {
	ctx, stop := cli.UntilSignal(context.Background())
	if code, isService := runAsService(ctx); isService {
		stop()
		os.Exit(code)
	}
	program := rootCommand()
	if filepath.Base(os.Args[0]) == mountHelperName {
		program = mountHelperCommand()
	}
	program.SetArgs(human.JoinUnits(program, os.Args[1:]))
	code := cli.Main(ctx, program, os.Stderr)
	stop()
	os.Exit(code)
}

func rootCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dfsd",
		Short: "run this machine as a peer of a dfs cluster",
		Long: `Run this machine as a peer of a dfs cluster. Use dfsctl to work with a running peer.

Settings come from flags, DFS_* environment variables, dfsd.toml in the data directory, dfsd.toml in ~/.config/dfs,
and the values stored by earlier starts and "dfsd config set", in that order of precedence.`,
		Example: `  dfsd setup                        # guided setup, as a service
  dfsd up --mount ~/dfs             # create a cluster, or start this peer
  dfsd join TOKEN --mount ~/dfs     # join an existing cluster
  dfsd dev --peers 3 --dir run      # try dfs on one machine`,
	}
	c.CompletionOptions.DisableDefaultCmd = true
	setupCommand := setup.Command(ownUnit().Service, setupDataDir, explainMissingTasks)
	cli.AddSection(c, "This machine's peer", setupCommand, upCommand(), joinCommand(),
		lockCommand(), leaveCommand(), stopCommand(), reloadCommand(), configCommand(), serviceCommand())
	cli.AddSection(c, "Troubleshooting", doctorCommand(), salvageCommand())
	c.AddCommand(devCommand(), cli.VersionCommand())
	c.AddCommand(supervisor.ReloadCheckCommands()...)
	return cli.Group(c, serveCommand(), guardCommand(), echoCommand(), supervisor.BackupCommand())
}
