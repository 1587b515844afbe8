package locate

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/synccmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// WithPath returns the body of a command whose first argument is a path. run gets the results of ResolvePath.
func (l *Locator) WithPath(
	run func(c *cobra.Command, client *admin.Client, path string, args []string) error,
) CommandBody {
	return func(c *cobra.Command, args []string) error {
		client, path, err := l.ResolvePath(c, args[0])
		if err != nil {
			return err
		}
		return run(c, client, path, args)
	}
}

// relativeCommands take a relative path from the top of the drive if the peer has no mount, and the path does not begin
// in a local directory. The others may destroy data, so they never guess.
var relativeCommands = []string{"where", "stat", "layout", "wait"}

// ResolvePath returns the client for the peer whose mount contains path, and the path within the drive. An absolute
// path outside all mounts counts as a path within the drive in two cases: the user has named a peer, or the selected
// peer has no mount. Any other path outside all mounts is an error, except for relativeCommands.
func (l *Locator) ResolvePath(c *cobra.Command, path string) (*admin.Client, string, error) {
	mounts, err := l.ListMounts()
	if err != nil {
		return nil, "", err
	}
	if m, below, ok := MountOf(mounts, path); ok {
		return l.ResolveInMount(c, m, below)
	}

	client, err := l.Client(c)
	if errors.Is(err, fault.Unsupported) { // the versions differ
		return nil, "", err
	}
	runsUnmounted := err == nil && !lacksControlSocket(client) &&
		!slices.ContainsFunc(mounts, func(m mounttab.Mount) bool { return m.Data == client.Data() })
	isDriveRelative := runsUnmounted && path != "" && !StartsInLocalDir(path) && isAmongCommands(c, relativeCommands)
	if isDriveRelative || (strings.HasPrefix(path, "/") && err == nil && (peerconf.IsPeerNamed(c) || runsUnmounted)) {
		return client, PathFromDriveRoot(path), nil
	}

	if abs, err := peerconf.AbsolutePath(ResolveSymlinks(path, true)); err == nil {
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

// MountOf returns the mount that contains a local path, and the path below its mount point.
func MountOf(mounts []mounttab.Mount, path string) (m mounttab.Mount, below string, ok bool) {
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

// PathFromDriveRoot returns a typed path as a clean one that begins at the top of the drive.
func PathFromDriveRoot(typed string) string { return path.Join("/", filepath.ToSlash(typed)) }

// ResolveInMount is ResolvePath for a path below the mount point of m.
func (l *Locator) ResolveInMount(c *cobra.Command, m mounttab.Mount, below string) (*admin.Client, string, error) {
	client, err := l.ClientOfMount(c, m)
	if err != nil {
		return nil, "", err
	}

	l.PathInMount = true
	drivePath, err := m.Locate(below)
	return client, drivePath, err
}

// lacksControlSocket reports whether the peer has no control socket.
func lacksControlSocket(client *admin.Client) bool {
	_, err := os.Stat(filepath.Join(client.Data(), admin.SocketName))
	return errors.Is(err, fs.ErrNotExist)
}

// StartsInLocalDir reports whether a path is relative, and its first part is a local directory.
func StartsInLocalDir(name string) bool {
	first, _, _ := strings.Cut(filepath.ToSlash(name), "/")
	info, err := os.Stat(first)
	return first != "-" && err == nil && info.IsDir() // "-" stands for standard input or output
}

// ResolveSymlinks resolves the symbolic links in the part of a path that exists.
func ResolveSymlinks(path string, followLast bool) string {
	abs, err := peerconf.AbsolutePath(path)
	if err != nil {
		return path
	}
	existing := abs
	if !followLast {
		existing = filepath.Dir(abs)
	}
	existing = peerconf.NearestExisting(existing)
	real, err := filepath.EvalSymlinks(existing)
	if err != nil || real == existing {
		return path
	}
	return filepath.Join(real, abs[len(existing):])
}
