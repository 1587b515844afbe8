package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/cmd/internal/cli"
)

// peerCandidates holds the facts from which dfsctl selects a peer when the user has named none.
type peerCandidates struct {
	dir     string      // the current directory
	mounts  []cli.Mount // the mounts of dfs drives
	daemons []string    // data directories of running peers
	home    string      // the default data directory
	known   bool        // home has a peer
	service string      // data directory of the machine's service; "": none
}

// pick returns the data directory of the peer to ask. It prefers the peer whose mount contains the current directory,
// then the peer in the default data directory, then the only running daemon. If several peers fit, the error lists
// them.
func (s peerCandidates) pick() (data string, err error) {
	if m, _, ok := cli.Containing(s.mounts, s.dir); ok {
		return m.Data, nil
	}
	switch others := len(s.daemons); {
	case !s.known && others == 0 && s.service != "": // do not advise "dfsd up", which would create a second cluster
		return "", cli.Hint(fault.New("dfsctl", fault.NotExist, "no daemon runs on %s", s.service), "%s",
			cli.StartCommand(s.service))
	case s.known && (others == 0 || slices.Contains(s.daemons, s.home)), others == 0:
		return s.home, nil
	case s.known:
		return "", fault.New("dfsctl", fault.NotExist, "no daemon runs on %s, but others run here: %s",
			s.home, s.list())
	case others == 1:
		return s.daemons[0], nil
	}
	return "", fault.New("dfsctl", fault.Invalid, "several peers run here: %s", s.list())
}

// list describes the running peers, for people: by their mounts, or else their data directories.
func (s peerCandidates) list() string {
	var all []string
	for _, data := range s.daemons {
		name := data
		if i := slices.IndexFunc(s.mounts, func(m cli.Mount) bool { return m.Data == data }); i >= 0 {
			name = s.mounts[i].Point
		}
		all = append(all, name)
	}
	return strings.Join(all, ", ")
}

// choose sets --data if the user has named no peer. If several peers fit, choose does not fail, because a path argument
// may still select a peer. cli.Chosen returns the error to commands that need a peer.
func (x *ctl) choose(c *cobra.Command) error {
	said := c.Flags().Lookup("data")
	if said == nil || said.Changed || os.Getenv("DFS_DATA") != "" {
		return nil
	}
	home, err := cli.ResolveData(c.Flags(), os.LookupEnv)
	if err != nil {
		return nil // a command that needs the peer reports the error
	}
	s := peerCandidates{home: home, known: cli.KnownPeer(home)}
	if s.mounts, err = x.mounts(); err != nil {
		return nil
	}
	for _, m := range s.mounts {
		s.daemons = append(s.daemons, m.Data)
	}
	if x.daemons != nil {
		s.daemons, s.service = x.daemons(s.mounts), cli.MachineService()
	}
	s.dir, _ = syscall.Getwd() // os.Getwd calls stat in the mount, and would wait for a daemon that hangs
	data, err := s.pick()
	if err != nil {
		if len(s.daemons) > 0 {
			err = cli.Hint(err, "%s --data %s, or the same command from within a mount", c.CommandPath(), s.daemons[0])
		}
		cli.FailChoice(c, err)
		return nil
	}
	if data == home {
		return nil
	}
	said.Changed, x.guessed = true, true
	return said.Value.Set(data)
}

// client returns the client for the selected peer.
func (x *ctl) client(c *cobra.Command) (*admin.Client, error) {
	data, err := cli.Chosen(c)
	if err != nil {
		return nil, err
	}
	return admin.NewClient(data).Through(x.through), nil
}

// runE is the body of a command.
type runE = func(c *cobra.Command, args []string) error

// onPeer returns the body of a command that talks to the selected peer.
func (x *ctl) onPeer(run func(c *cobra.Command, client *admin.Client, args []string) error) runE {
	return func(c *cobra.Command, args []string) error {
		client, err := x.client(c)
		if err != nil {
			return err
		}
		return run(c, client, args)
	}
}

// onPath returns the body of a command whose first argument is a path. run gets the results of forPath.
func (x *ctl) onPath(run func(c *cobra.Command, client *admin.Client, path string, args []string) error) runE {
	return func(c *cobra.Command, args []string) error {
		client, path, err := x.forPath(c, args[0])
		if err != nil {
			return err
		}
		return run(c, client, path, args)
	}
}

// forPath returns the client for the peer whose mount contains path, and the path within the drive. An absolute path
// outside all mounts counts as a path within the drive in two cases: the user has named a peer, or the selected peer
// has no mount. Any other path outside all mounts is an error.
func (x *ctl) forPath(c *cobra.Command, path string) (*admin.Client, string, error) {
	mounts, err := x.mounts()
	if err != nil {
		return nil, "", err
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, "", fault.Because("path", fault.Invalid, err)
	}
	for _, p := range []string{cli.Resolved(abs), abs} {
		if m, inside, ok := cli.Containing(mounts, p); ok {
			x.mounted = true
			return admin.NewClient(m.Data).Through(x.through), inside, nil
		}
	}
	client, err := x.client(c)
	named := c.Flags().Changed("data") && !x.guessed || os.Getenv("DFS_DATA") != ""
	hidden := err == nil && !noDaemon(client) &&
		!slices.ContainsFunc(mounts, func(m cli.Mount) bool { return m.Data == client.Data() })
	if strings.HasPrefix(path, "/") && err == nil && (named || hidden) {
		return client, filepath.ToSlash(filepath.Clean(path)), nil
	}
	err = fault.New(c.Name(), fault.NotExist, "%s lies in no drive that is mounted here", cli.Printable(path))
	if len(mounts) == 0 {
		return nil, "", cli.Hint(err, "dfsd up mounts one")
	}
	return nil, "", cli.Hint(err, "give a path below %s, or --data DIR and a path that begins with /", mounts[0].Point)
}

// noDaemon reports whether the peer has no control socket.
func noDaemon(client *admin.Client) bool {
	_, err := os.Stat(filepath.Join(client.Data(), admin.SocketName))
	return errors.Is(err, fs.ErrNotExist)
}
