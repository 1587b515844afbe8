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

// usualCommands is the overview that dfsctl prints without arguments, and in its help.
const usualCommands = `  dfsd setup                       set up the drive on this machine
  dfsctl status                    show health and free space
  dfsctl dashboard                 show the cluster in a browser
  dfsctl token create              let another machine join
  dfsctl peer list                 list the machines
  dfsctl file list                 list files, even without a mount
  dfsctl versions PATH             list a file's earlier versions
  dfsctl restore PATH              restore a removed or changed file
  dfsctl snapshot create PATH      take a snapshot of a directory
  dfsctl backup run DIR --to REPO  back up a directory
  dfsctl wait durable PATH         wait until data is safely stored
  dfsctl sync add LOCAL DRIVE      keep a local copy for offline work
  dfsctl run -- COMMAND            run a program on the least loaded peer`

var rootTopics = []cli.Topic{{
	Name:  "peer-selection",
	Title: "which local peer dfsctl talks to",
	Text: `dfsctl talks to a peer that runs on this machine. It uses the first of these:

  the peer whose mount contains the path argument
  the peer given by --data DIR or DFS_DATA
  the peer whose mount contains the current directory
  the peer in the user's data directory
  the only running peer

If several peers match and all belong to one cluster, a cluster-wide command uses one of them. Otherwise dfsctl lists
them and does nothing.`,
}, {
	Name:  "conventions",
	Title: "units, aliases and exit codes",
	Text: `In sizes, K, M, G and T are powers of 1024, and kB, MB, GB and TB are powers of 1000. Durations take s, m
(minutes), h, d, w, mo (30 days) and y (365 days), or words, as in "2 weeks". Every "list" command has the alias "ls",
and every "remove" command the alias "delete".

Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 refused, 5 timed out, 6 degraded, 7 conflict.`,
}}

func newRootCmd(locator *locate.Locator) *cobra.Command {
	x := &app{Locator: locator}
	c := &cobra.Command{
		Use:   "dfsctl",
		Short: "inspect and manage a dfs cluster",
		Long: `Inspect and manage a dfs cluster through the peer on this machine.

The most common commands are:
` + usualCommands,
		Annotations: cli.Topics(rootTopics),
	}

	c.PersistentPreRun = x.DeferPeerChoice
	c.PersistentFlags().String("data", "", "the peer's data directory (default: the service's or the user's)")
	c.PersistentFlags().BoolVar(&x.json, "json", false, "print JSON")

	files := []*cobra.Command{x.fileCmd(), x.whereCmd(), x.statCmd(), x.duCmd(), x.watchCmd(), x.layoutCmd(),
		x.lockCmd(), x.lsofCmd(), x.fsckCmd()}
	files = append(files, x.quotaCmd(), x.sharedCmd(), x.pinCmd(), synccmd.Command(newSyncProgress),
		servecmd.Command(x.ListMounts))
	cli.AddSection(c, "Files", files...)
	cli.AddSection(c, "History and backups", append(historycmd.Commands(locator), x.backupCmd())...)
	cli.AddSection(c, "Cluster", x.statusCmd(), x.waitCmd(), x.eventsCmd(), x.explainCmd(), x.peerCmd(), x.diskCmd(),
		x.tokenCmd(), x.peopleCmd(), x.sessionCmd(), x.repairCmd(), x.rebalanceCmd(), x.scrubCmd(),
		x.clusterCmd(), x.dashboardCmd(), x.topCmd(), x.activityCmd(), x.bundleCmd(), cli.VersionCommand())

	plane := planecmd.SubcommandFactory{
		Mounts:    x.ListMounts,
		PeerNames: x.completePeerNames,
		Progress: func(w io.Writer) (func(string), func()) {
			line := newProgressLine(w)
			return line.show, line.clear
		},
	}
	cli.AddSection(c, "Tasks", plane.Programs()...)
	cli.AddSection(c, "Shared objects", plane.Objects()...)
	cli.AddSection(c, "Teaching", append(plane.Models(), simcmd.Command(), x.labCmd())...)

	return cli.GroupWithOverview(c, usualCommands)
}

// printResult prints doc as JSON with --json, and otherwise the output of text.
func (x *app) printResult(c *cobra.Command, doc any, text func(w io.Writer)) error {
	return cli.PrintResult(c, doc, text)
}
