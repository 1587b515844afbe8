// Command dfsctl shows and changes a cluster through a running peer. Its commands consist of a noun and a verb.
//
// Package locate selects the peer. Requests go to a unix socket of the peer's daemon or sidecar. With --json the
// commands print documents with a stable format for scripts.
//
// This package has the commands for the drive and its cluster. Those for the trash, versions and snapshots are in
// historycmd, those for the control plane in planecmd, those for synced folders in synccmd, those for other devices in
// servecmd, and the simulators in simcmd.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"

	"github.com/spf13/cobra"

	"dfs/cmd/dfsctl/historycmd"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/dfsctl/planecmd"
	"dfs/cmd/dfsctl/servecmd"
	"dfs/cmd/dfsctl/simcmd"
	"dfs/cmd/dfsctl/synccmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
)

func main() {
	interrupted := recordInterrupt()
	ctx, stop := signal.NotifyContext(context.Background(), cli.EndSignals()...)
	program := newRootCmd(&locate.Locator{ListMounts: peerconf.Drives, RunningDataDirs: peerconf.RunningPeers})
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
	*locate.Locator
	json bool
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

func newRootCmd(locator *locate.Locator) *cobra.Command {
	x := &app{Locator: locator}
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

	c.PersistentPreRun = x.DeferPeerChoice
	c.PersistentFlags().String("data", "", "data directory of the peer to ask (default: the user's)")
	c.PersistentFlags().BoolVar(&x.json, "json", false, "print JSON")

	files := []*cobra.Command{x.fileCmd(), x.whereCmd(), x.statCmd(), x.duCmd(), x.watchCmd(), x.layoutCmd(),
		x.lockCmd(), x.lsofCmd(), x.fsckCmd()}
	files = append(files, historycmd.Commands(locator)...)
	files = append(files, x.quotaCmd(), x.sharedCmd(), x.pinCmd(), synccmd.Command(newSyncProgress),
		servecmd.Command(x.ListMounts))
	cli.AddSection(c, "Files", files...)
	cli.AddSection(c, "Cluster", x.statusCmd(), x.waitCmd(), x.eventsCmd(), x.explainCmd(), x.peerCmd(), x.diskCmd(),
		x.tokenCmd(), x.peopleCmd(), x.sessionCmd(), x.repairCmd(), x.rebalanceCmd(), x.scrubCmd(), x.backupCmd(),
		x.clusterCmd(), x.dashboardCmd(), x.topCmd(), x.activityCmd(), x.bundleCmd(), cli.VersionCommand())

	plane := planecmd.SubcommandFactory{
		Mounts:    x.ListMounts,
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
