package main

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/synccmd"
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

// deferPeerChoice arranges for a peer to be selected if the user has named none. That happens only when the command
// asks for its peer, because a path argument may select one first.
func (x *app) deferPeerChoice(c *cobra.Command, args []string) {
	peerconf.ChoosePeer(c, func() (string, error) { return x.findPeer(c, args) })
}

// findPeer returns the data directory of the peer to ask for c, if neither the user nor a path has selected one.
func (x *app) findPeer(c *cobra.Command, args []string) (string, error) {
	defaultDataDir, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil {
		return "", err
	}

	candidates := defaultPeerCandidates{
		defaultDataDir: defaultDataDir,
		defaultHasPeer: peerconf.IsKnownPeer(defaultDataDir),
	}
	candidates.mounts, err = x.listMounts()
	if err != nil {
		return defaultDataDir, nil
	}
	for _, m := range candidates.mounts {
		candidates.runningDataDirs = append(candidates.runningDataDirs, m.Data)
	}
	if x.runningDataDirs != nil {
		candidates.runningDataDirs = x.runningDataDirs(candidates.mounts)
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

// client returns the client for the selected peer.
func (x *app) client(c *cobra.Command) (*admin.Client, error) {
	dataDir, err := peerconf.ChosenData(c)
	if err != nil {
		return nil, err
	}
	return admin.NewClient(dataDir).Through(x.callerName), nil
}

// clientOfMount returns the client for the peer that serves m.
func (x *app) clientOfMount(c *cobra.Command, m mounttab.Mount) (*admin.Client, error) {
	if err := peerconf.CheckVersion(c.Context(), m.Data); err != nil {
		return nil, err
	}
	return admin.NewClient(m.Data).Through(x.callerName), nil
}

// commandBody is the body of a command.
type commandBody = func(c *cobra.Command, args []string) error

// withPeer returns the body of a command that talks to the selected peer.
func (x *app) withPeer(run func(c *cobra.Command, client *admin.Client, args []string) error) commandBody {
	return func(c *cobra.Command, args []string) error {
		client, err := x.client(c)
		if err != nil {
			return err
		}
		return run(c, client, args)
	}
}

// withPath returns the body of a command whose first argument is a path. run gets the results of resolvePath.
func (x *app) withPath(run func(c *cobra.Command, client *admin.Client, path string, args []string) error) commandBody {
	return func(c *cobra.Command, args []string) error {
		client, path, err := x.resolvePath(c, args[0])
		if err != nil {
			return err
		}
		return run(c, client, path, args)
	}
}

// relativeCommands take a relative path from the top of the drive if the peer has no mount, and the path does not begin
// in a local directory. The others may destroy data, so they never guess.
var relativeCommands = []string{"where", "stat", "layout", "wait"}

// resolvePath returns the client for the peer whose mount contains path, and the path within the drive. An absolute
// path outside all mounts counts as a path within the drive in two cases: the user has named a peer, or the selected
// peer has no mount. Any other path outside all mounts is an error, except for relativeCommands.
func (x *app) resolvePath(c *cobra.Command, path string) (*admin.Client, string, error) {
	mounts, err := x.listMounts()
	if err != nil {
		return nil, "", err
	}
	if m, below, ok := mountOf(mounts, path); ok {
		return x.resolveInMount(c, m, below)
	}

	client, err := x.client(c)
	if errors.Is(err, fault.Unsupported) { // the versions differ
		return nil, "", err
	}
	runsUnmounted := err == nil && !lacksControlSocket(client) &&
		!slices.ContainsFunc(mounts, func(m mounttab.Mount) bool { return m.Data == client.Data() })
	isDriveRelative := runsUnmounted && path != "" && !startsInLocalDir(path) && isAmongCommands(c, relativeCommands)
	if isDriveRelative || (strings.HasPrefix(path, "/") && err == nil && (peerconf.IsPeerNamed(c) || runsUnmounted)) {
		return client, pathFromDriveRoot(path), nil
	}

	if abs, err := peerconf.AbsolutePath(resolveSymlinks(path, true)); err == nil {
		drivePath := synccmd.DrivePathOf(abs)
		if _, _, mounted := mounttab.Containing(mounts, drivePath); drivePath != "" && mounted {
			return nil, "", cli.Hint(fault.New(c.Name(), fault.NotExist,
				"%s lies in a synced folder, not on the drive itself", cli.Printable(path)),
				"the same command with %s", cli.ShellQuote(drivePath))
		}
	}

	err = fault.New(c.Name(), fault.NotExist, "%s lies in no drive that is mounted here", cli.Printable(path))
	if runsUnmounted && len(mounts) == 0 {
		return nil, "", cli.Hint(err, "give a path in the drive that begins with /")
	}
	if len(mounts) == 0 {
		return nil, "", cli.Hint(err, "dfsd up mounts one")
	}
	return nil, "", cli.Hint(err, "give a path below %s, or --data DIR and a path that begins with /", mounts[0].Point)
}

// mountOf returns the mount that contains a local path, and the path below its mount point.
func mountOf(mounts []mounttab.Mount, path string) (m mounttab.Mount, below string, ok bool) {
	abs, err := peerconf.AbsolutePath(path)
	if err != nil { // the current directory is gone
		return m, "", false
	}
	if m, below, ok = mounttab.Containing(mounts, peerconf.ResolveParent(abs)); ok {
		return m, below, true
	}
	if m, below, ok = mounttab.Containing(mounts, abs); ok {
		return m, below, true
	}

	// The last name is a link from outside. It stands for a whole drive, or for the directory in LINK/ and LINK/.
	target, err := filepath.EvalSymlinks(abs)
	m, below, ok = mounttab.Containing(mounts, target)
	namesDir := strings.HasSuffix(path, "/") || filepath.Base(path) == "."
	return m, below, err == nil && ok && (below == "/" || namesDir)
}

// pathFromDriveRoot returns a typed path as a clean one that begins at the top of the drive.
func pathFromDriveRoot(typed string) string { return path.Join("/", filepath.ToSlash(typed)) }

// resolveInMount is resolvePath for a path below the mount point of m.
func (x *app) resolveInMount(c *cobra.Command, m mounttab.Mount, below string) (*admin.Client, string, error) {
	client, err := x.clientOfMount(c, m)
	if err != nil {
		return nil, "", err
	}

	x.pathInMount = true
	drivePath, err := m.Locate(below)
	return client, drivePath, err
}

// lacksControlSocket reports whether the peer has no control socket.
func lacksControlSocket(client *admin.Client) bool {
	_, err := os.Stat(filepath.Join(client.Data(), admin.SocketName))
	return errors.Is(err, fs.ErrNotExist)
}
