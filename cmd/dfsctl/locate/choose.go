package locate

import (
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// defaultPeerCandidates holds the facts from which dfsctl selects a peer when the user has named none.
type defaultPeerCandidates struct {
	workDir         string           // the current directory
	mounts          []mounttab.Mount // the mounts of dfs drives
	runningDataDirs []string         // data directories of running peers
	defaultDataDir  string           // the default data directory
	defaultHasPeer  bool             // defaultDataDir has a peer
	serviceDataDir  string           // data directory of the machine's service; "": none
}

// pick returns the data directory of the peer to ask. It prefers the peer whose mount contains the current directory,
// then the peer in the default data directory, then the only running daemon. If several peers fit, the error lists
// them.
func (c defaultPeerCandidates) pick() (data string, err error) {
	if m, _, ok := mounttab.Containing(c.mounts, c.workDir); ok {
		return m.Data, nil
	}
	switch runningCount := len(c.runningDataDirs); {
	case !c.defaultHasPeer && runningCount == 0 && c.serviceDataDir != "":
		// do not advise "dfsd up", which would create a second cluster
		return "", cli.Hint(fault.New("dfsctl", fault.NotExist, "no daemon runs on %s", c.serviceDataDir), "%s",
			peerconf.StartCommand(c.serviceDataDir))
	case c.defaultHasPeer && (runningCount == 0 || slices.Contains(c.runningDataDirs, c.defaultDataDir)),
		runningCount == 0:
		return c.defaultDataDir, nil
	case c.defaultHasPeer:
		return "", fault.New("dfsctl", fault.NotExist, "no daemon runs on %s, but others run here: %s",
			c.defaultDataDir, c.describePeers())
	case runningCount == 1:
		return c.runningDataDirs[0], nil
	}
	return "", fault.New("dfsctl", fault.Invalid, "several peers run here: %s", c.describePeers())
}

// describePeers describes the running peers, for people: by their mounts, or else their data directories.
func (c defaultPeerCandidates) describePeers() string {
	var names []string
	for _, data := range c.runningDataDirs {
		name := data
		if m, ok := mounttab.WholeDrive(c.mounts, data); ok {
			name = m.Point
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// ambiguousPeers returns the data directories among which pick could not decide.
func (c defaultPeerCandidates) ambiguousPeers() []string {
	if c.defaultHasPeer {
		return append([]string{c.defaultDataDir}, c.runningDataDirs...)
	}
	return c.runningDataDirs
}

// DeferPeerChoice arranges for a peer to be selected if the user has named none. That happens only when the command
// asks for its peer, because a path argument may select one first.
func (l *Locator) DeferPeerChoice(c *cobra.Command, args []string) {
	peerconf.ChoosePeer(c, func() (string, error) { return l.findPeer(c, args) })
}

// findPeer returns the data directory of the peer to ask for c, if neither the user nor a path has selected one.
func (l *Locator) findPeer(c *cobra.Command, args []string) (string, error) {
	defaultDataDir, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil {
		return "", err
	}

	candidates := defaultPeerCandidates{
		defaultDataDir: defaultDataDir,
		defaultHasPeer: peerconf.IsKnownPeer(defaultDataDir),
	}
	candidates.mounts, err = l.ListMounts()
	if err != nil {
		return defaultDataDir, nil
	}
	for _, m := range candidates.mounts {
		candidates.runningDataDirs = append(candidates.runningDataDirs, m.Data)
	}
	if l.RunningDataDirs != nil {
		candidates.runningDataDirs = l.RunningDataDirs(candidates.mounts)
		candidates.serviceDataDir = peerconf.MachineServiceData()
	}

	candidates.workDir, _ = syscall.Getwd() // os.Getwd calls stat in the mount, and would wait for a daemon that hangs
	data, err := candidates.pick()
	switch {
	case err == nil || len(candidates.runningDataDirs) == 0:
		return data, err
	case isClusterCommand(c, args) && peerconf.SameCluster(candidates.ambiguousPeers()...):
		subject := ""
		if c.Parent().Name() == "peer" && len(args) > 0 {
			subject = args[0]
		}
		return bestPeerToAsk(c.Context(), candidates.runningDataDirs, subject), nil
	}
	return "", cli.Hint(err, "%s, or the same command from within a mount",
		cli.CorrectedCommand(c, c.CommandPath()+" --data "+cli.ShellQuote(candidates.runningDataDirs[0]),
			cli.Arguments(c)...))
}
