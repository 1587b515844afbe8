// Package locate finds the peer that a command of dfsctl asks, and the paths in the drive that its arguments name.
//
// A path inside a mount selects the peer of that mount. Without such a path, defaultPeerCandidates.pick selects the
// peer.
package locate

import (
	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
)

// Locator finds peers and paths for one run of a command.
type Locator struct {
	// ListMounts returns the drives that are mounted on this machine.
	ListMounts func() ([]mounttab.Mount, error)
	// RunningDataDirs returns the data directories of the peers that run here. If it is nil, only peers with a mount
	// count as running.
	RunningDataDirs func([]mounttab.Mount) []string
	// CallerName is the program that runs the command, if it is not dfsctl itself.
	CallerName string

	// PathInMount is set once a path argument has been found in a mount.
	PathInMount bool
}

// Client returns the client for the selected peer.
func (l *Locator) Client(c *cobra.Command) (*admin.Client, error) {
	dataDir, err := peerconf.ChosenData(c)
	if err != nil {
		return nil, err
	}
	return admin.NewClient(dataDir).Through(l.CallerName), nil
}

// ClientOfMount returns the client for the peer that serves m.
func (l *Locator) ClientOfMount(c *cobra.Command, m mounttab.Mount) (*admin.Client, error) {
	if err := peerconf.CheckVersion(c.Context(), m.Data); err != nil {
		return nil, err
	}
	return admin.NewClient(m.Data).Through(l.CallerName), nil
}

// CommandBody is the body of a command.
type CommandBody = func(c *cobra.Command, args []string) error

// WithPeer returns the body of a command that talks to the selected peer.
func (l *Locator) WithPeer(run func(c *cobra.Command, client *admin.Client, args []string) error) CommandBody {
	return func(c *cobra.Command, args []string) error {
		client, err := l.Client(c)
		if err != nil {
			return err
		}
		return run(c, client, args)
	}
}
