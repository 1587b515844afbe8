package locate

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// DrivePath is a path argument, with the peer and the mount that it has selected. MountPoint alone is enough
// to print other paths of the drive.
type DrivePath struct {
	Client     *admin.Client
	Path       string // within the drive
	MountPoint string // where the whole drive is mounted here; "": nowhere
}

// LocalPath returns the path that a path of the drive has on this machine, or itself without a mount.
func (p DrivePath) LocalPath(path admin.Path) string {
	if p.MountPoint == "" {
		return string(path)
	}
	return filepath.Join(p.MountPoint, filepath.FromSlash(string(path)))
}

// DisplayPath returns LocalPath in printable form.
func (p DrivePath) DisplayPath(path admin.Path) string {
	return cli.Printable(p.LocalPath(path))
}

// ResolveDrivePath is ResolvePath for a path of which several elements may be gone. A symbolic link at its end is
// followed if the argument must be a directory, or ends with a slash. Without arguments it is the whole drive.
func (l *Locator) ResolveDrivePath(c *cobra.Command, arg string, mustBeDir bool) (p DrivePath, err error) {
	switch {
	case len(c.Flags().Args()) == 0:
		p.Path = "/"
		p.Client, err = l.Client(c)
	case arg == "": // an unset variable must not mean the current directory
		err = cli.Hint(fault.New(c.Name(), fault.Invalid, "the path is empty"), "%s --help", c.CommandPath())
	default:
		arg = ResolveSymlinks(arg, mustBeDir || strings.HasSuffix(arg, "/"))
		p.Client, p.Path, err = l.ResolvePath(c, arg)
	}
	if err != nil {
		return p, err
	}

	mounts, err := l.ListMounts()
	driveMount, _ := mounttab.WholeDrive(mounts, p.Client.Data())
	p.MountPoint = driveMount.Point
	abs, _ := peerconf.AbsolutePath(arg)
	if m, below, _ := mounttab.Containing(mounts, abs); m.Root == "" && below == p.Path && m.Data == p.Client.Data() {
		p.MountPoint = m.Point // a drive may be mounted at several places
	}
	return p, err
}

// WithDrivePath returns the body of a command whose first argument, if it has one, is a path.
func (l *Locator) WithDrivePath(
	mustBeDir bool, run func(c *cobra.Command, p DrivePath, args []string) error,
) CommandBody {
	return func(c *cobra.Command, args []string) error {
		arg := ""
		if len(args) > 0 {
			arg = args[0]
		}
		p, err := l.ResolveDrivePath(c, arg, mustBeDir)
		if err != nil {
			return err
		}
		if err = run(c, p, args); fault.NextStep(err) == "" {
			err = HintIfNotRunning(p.Client, err)
		}
		return err
	}
}

// MountPointOf returns where a peer has mounted the whole drive, or "".
func (l *Locator) MountPointOf(client *admin.Client) string {
	mounts, _ := l.ListMounts() // without them, paths begin at the top of the drive
	whole, _ := mounttab.WholeDrive(mounts, client.Data())
	return whole.Point
}

// PathFormat turns a path of the drive into one that the user can give to a command. If set, bytes replaces path.
type PathFormat = func(path string, bytes []byte) string

// PathFormatter returns the PathFormat for a peer's mount.
func (l *Locator) PathFormatter(client *admin.Client) PathFormat {
	point := l.MountPointOf(client)
	return func(path string, bytes []byte) string {
		if bytes != nil {
			path = string(bytes)
		}
		return cli.Printable(filepath.Join(point, path))
	}
}
