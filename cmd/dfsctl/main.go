// Command dfsctl shows and changes a cluster through a running peer. Its commands consist of a noun and a verb.
//
// A path inside a mount selects the peer of that mount. Without such a path, defaultPeerCandidates.pick selects the
// peer. Requests go to a unix socket of the peer's daemon or sidecar. With --json the commands print documents with a
// stable format for scripts.
//
// This package has the commands for the drive and its cluster. Those for the control plane are in planecmd, those
// for synced folders in synccmd, those for other devices in servecmd, and the simulators in simcmd.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"path/filepath"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/planecmd"
	"dfs/cmd/dfsctl/servecmd"
	"dfs/cmd/dfsctl/simcmd"
	"dfs/cmd/dfsctl/synccmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

func main() {
	interrupted := recordInterrupt()
	ctx, stop := signal.NotifyContext(context.Background(), cli.EndSignals()...)
	program := newRootCmd(&app{listMounts: peerconf.Drives, runningDataDirs: peerconf.RunningPeers})
	program.SetArgs(human.JoinUnits(program, os.Args[1:]))
	code := cli.Main(ctx, program, os.Stderr)
	stop()

	if interrupted() {
		if c, _, err := program.Find(os.Args[1:]); err != nil || !endsWithInterrupt(c) {
			dieOfInterrupt()
		}
	}
	os.Exit(code)
}

// app is the state that all commands share.
type app struct {
	json       bool
	listMounts func() ([]mounttab.Mount, error)
	// data directories of the peers that run here; nil: those with mounts
	runningDataDirs func([]mounttab.Mount) []string
	pathInMount     bool   // the path argument lies in a mount
	callerName      string // the program that runs the command, if it is not dfsctl itself
}

// usualCommands is the overview that dfsctl prints without arguments, and at the top of its help.
const usualCommands = `  dfsctl status                    is the drive healthy, and how full are the peers?
  dfsctl dashboard                 see everything in a browser
  dfsctl token create              let another machine join
  dfsctl peer list                 list the machines
  dfsctl file list                 list files, also without a mount; put and get copy them
  dfsctl versions PATH             list the earlier saves of a file
  dfsctl restore PATH              get a removed file or an earlier save back
  dfsctl snapshot create PATH      keep a directory as it is now
  dfsctl sync add LOCAL DRIVE      keep a local copy of a folder, to work without a network
  dfsctl run -- COMMAND            run a program on the least loaded peer`

func newRootCmd(x *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "dfsctl",
		Short: "show and change a dfs cluster",
		Long: `dfsctl shows and changes a dfs cluster. Most people need these commands:

` + usualCommands + `

It works with a peer that runs on this machine, and uses the first of these:

  the peer whose mount contains the path argument
  the peer of --data DIR, or of the variable DFS_DATA
  the peer whose mount contains the current directory
  the peer in the user's data directory
  the only peer that runs on this machine

If several fit and all belong to one cluster, a command about the whole cluster asks one of them. Otherwise dfsctl
lists them and does nothing.

Sizes: K, M, G and T are powers of 1024; kB, MB, GB and TB are powers of 1000. Times: s, m (minutes), h, d, w, mo (30
days) and y (365 days), or words, as in "2 weeks". You may type "ls" for each command "list", and "delete" for
each command "remove".

Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 refused, 5 timed out, 6 degraded, 7 conflict.`,
	}

	c.PersistentPreRun = x.deferPeerChoice
	c.PersistentFlags().String("data", "", "data directory of the peer to ask (default: the user's)")
	c.PersistentFlags().BoolVar(&x.json, "json", false, "print JSON")

	cli.AddSection(c, "Files", x.fileCmd(), x.whereCmd(), x.statCmd(), x.duCmd(), x.watchCmd(), x.layoutCmd(),
		x.lockCmd(), x.lsofCmd(), x.fsckCmd(), x.versionsCmd(), x.restoreCmd(), x.trashCmd(), x.snapshotCmd(),
		x.quotaCmd(), x.sharedCmd(), x.pinCmd(), synccmd.Command(newSyncProgress), servecmd.Command(x.listMounts))
	cli.AddSection(c, "Cluster", x.statusCmd(), x.waitCmd(), x.eventsCmd(), x.explainCmd(), x.peerCmd(), x.diskCmd(),
		x.tokenCmd(), x.peopleCmd(), x.sessionCmd(), x.repairCmd(), x.rebalanceCmd(), x.scrubCmd(), x.backupCmd(),
		x.clusterCmd(), x.dashboardCmd(), x.topCmd(), x.activityCmd(), x.bundleCmd(), cli.VersionCommand())

	plane := planecmd.SubcommandFactory{
		Mounts:    x.listMounts,
		PeerNames: x.completePeerNames,
		Progress: func(w io.Writer) (func(string), func()) {
			line := newProgressLine(w)
			return line.show, line.clear
		},
	}
	cli.AddSection(c, "Programs", plane.Programs()...)
	cli.AddSection(c, "Shared objects", plane.Objects()...)
	cli.AddSection(c, "Models of operating systems", append(plane.Models(), simcmd.Command(), x.labCmd())...)

	return cli.GroupWithOverview(c, usualCommands)
}

// printResult prints doc as JSON with --json, and otherwise the output of text.
func (x *app) printResult(c *cobra.Command, doc any, text func(w io.Writer)) error {
	return cli.PrintResult(c, doc, text)
}

// hintIfNotRunning adds the command that starts the peer to errors of a peer that does not run.
func hintIfNotRunning(client *admin.Client, err error) error {
	switch fault.KindOf(err) {
	case fault.NotExist, fault.Unreachable:
		// Other users may not look at the socket, although the peer runs and has answered them.
		_, statErr := os.Stat(filepath.Join(client.Data(), admin.SocketName))
		if (statErr != nil && !os.IsPermission(statErr)) || fault.KindOf(err) == fault.Unreachable {
			data := client.Data()
			switch {
			case os.Getenv("DFS_TASK") != "":
				return cli.Hint(err, "run this command outside of tasks: a task cannot reach the daemon")
			case !peerconf.HasNoPeer(data):
				return cli.Hint(err, "%s", peerconf.StartCommand(data))
			case peerconf.IsDefaultData(data):
				return cli.Hint(err,
					"to join a cluster: dfsd join TOKEN --mount ~/dfs; to create one: dfsd up --mount ~/dfs")
			}
			return cli.Hint(err, "to join a cluster: dfsd join TOKEN --data %s --mount ~/dfs; "+
				"to create one: dfsd up --data %s --mount ~/dfs", data, data)
		}
	}
	return err
}
