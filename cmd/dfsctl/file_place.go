package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/web/dashboard"
	"dfs/fs/meta"
	"dfs/net/drafts"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// reasonTimeout limits the wait for the cause of an error.
const reasonTimeout = 10 * time.Second

// driveFileAccessor gives access to the files of a drive: a mount, or a daemon that has none. Paths begin with a slash.
type driveFileAccessor interface {
	dashboard.FileTransfer
	ListFiles(ctx context.Context, path string) ([]admin.FileEntry, error)
	isDir(ctx context.Context, path string) bool
}

type daemonFiles struct{ *admin.Client }

var _ driveFileAccessor = daemonFiles{}

func (d daemonFiles) isDir(ctx context.Context, path string) bool {
	st, err := d.Stat(ctx, path+"/.") // follows a symbolic link
	return err == nil && st.Type == fileTypes[fs.ModeDir]
}

// fileLocation is the meaning of a PATH of dfsctl file.
type fileLocation struct {
	files    driveFileAccessor
	peer     *admin.Client
	path     string // for files
	inMount  bool   // PATH was a local path in a mount
	bindRoot string // the part of the drive that a bind mount shows
}

func (l fileLocation) drivePath() string { return path.Join(l.bindRoot, l.path) }

// locateFile finds the way to a path in a mount, or else to a path in the drive of the selected peer.
func (x *app) locateFile(c *cobra.Command, name string) (fileLocation, error) {
	if name == "" {
		return fileLocation{}, cli.Hint(fault.New("file", fault.Invalid, "PATH is empty"), "the top of the drive is /")
	}
	mounts, err := x.ListMounts()
	if err != nil {
		return fileLocation{}, err
	}

	if m, below, ok := locate.MountOf(mounts, name); ok {
		peer, err := x.ClientOfMount(c, m)
		if err != nil {
			return fileLocation{}, err
		}
		top, err := m.Locate("/")
		return fileLocation{
			files:    mountPointFileAccess(m.Point),
			peer:     peer,
			path:     locate.PathFromDriveRoot(below),
			bindRoot: top,
			inMount:  true,
		}, err
	}

	client, err := x.Client(c)
	if err != nil {
		return fileLocation{}, err
	}
	files, err := x.openDriveFiles(c.Context(), client)
	return fileLocation{files: files, peer: client, path: locate.PathFromDriveRoot(name)}, err
}

// openDriveFiles returns the way to the whole drive of a peer.
func (x *app) openDriveFiles(ctx context.Context, client *admin.Client) (driveFileAccessor, error) {
	mounts, err := x.ListMounts()
	if err != nil {
		return nil, err
	}
	if m, ok := mounttab.WholeDrive(mounts, client.Data()); ok {
		return mountPointFileAccess(m.Point), nil
	}

	st, err := client.Status(ctx)
	if err != nil {
		return nil, locate.HintIfNotRunning(client, err)
	}
	if runtime.GOOS == "windows" && st.Self.Mount != "" { // mounts has only those of the usual data directories
		return mountPointFileAccess(st.Self.Mount), nil
	}
	return daemonFiles{client}, nil
}

// rejectLocalPath refuses a relative PATH that begins in a local directory and leads into no mount. It may be meant for
// a mount that is down, and the file would then get another place in the drive, without the rights of its directories.
func (l fileLocation) rejectLocalPath(name string) error {
	if l.inMount || !locate.StartsInLocalDir(name) {
		return nil
	}
	err := fault.New("file put", fault.Invalid, "%q begins in a local directory, and is in no mount", name)
	return cli.Hint(err, "start the peer of that mount, or name a path in the drive that begins with /")
}

// addHint adds a next step to the error of a file command.
func (l fileLocation) addHint(c *cobra.Command, err error) error {
	if err == nil || fault.NextStep(err) != "" {
		return err
	}

	listCommand := "dfsctl file list"
	if data := c.Flag("data"); data.Changed {
		listCommand += " --data " + cli.ShellQuote(data.Value.String())
	}

	switch fault.KindOf(err) {
	case fault.Exist:
		return cli.Hint(err, "the same command with --force replaces it")
	case fault.NotExist, fault.NotDir, fault.Refused:
		return cli.Hint(err, "%s %s", listCommand, cli.ShellQuote(path.Dir(l.drivePath())))
	case fault.IsDir:
		return cli.Hint(err, "%s %s, and name one file", listCommand, cli.ShellQuote(l.drivePath()))
	case fault.NotEmpty:
		return cli.Hint(err, "%s %s, and remove those files first", listCommand, cli.ShellQuote(l.drivePath()))
	case fault.Canceled:
		return cli.Hint(errCopyInterrupted, "the same command begins again")
	case fault.ReadOnly:
		if slices.Contains(strings.Split(l.drivePath(), "/"), meta.SnapshotsName) {
			return cli.Hint(err, "use a path outside of snapshots")
		}
		return cmp.Or(l.withUnreadyReason(c.Context(), err),
			cli.Hint(err, "check whether the drive is mounted read-only, or see dfsctl status"))
	case fault.Quota:
		return cli.Hint(err, "remove files, or raise the limit that dfsctl quota list shows")
	case fault.NameTooLong:
		return cli.Hint(err, "use a name of at most 255 bytes")
	case fault.Permission:
		return cli.Hint(err, "ask its owner for the right")
	case fault.Other:
		return cmp.Or(l.withUnreadyReason(c.Context(), err), err)
	}
	return err
}

// withUnreadyReason returns err with the reason for which the peer does not serve, or nil if it serves. A mount can
// only say "input/output error" or "read-only file system".
func (l fileLocation) withUnreadyReason(ctx context.Context, err error) error {
	ctx, cancel := context.WithTimeout(ctx, reasonTimeout)
	defer cancel()
	status, statusErr := l.peer.Status(ctx)
	if statusErr != nil || status.Self.Ready || status.Self.Reason == "" {
		return nil
	}
	return cli.Hint(fmt.Errorf("%w; the drive does not serve: %s", err, status.Self.Reason), "%s",
		cmp.Or(status.Self.Next, "dfsctl status"))
}

var errnoKinds = map[syscall.Errno]fault.Kind{
	syscall.ENOTDIR:      fault.NotDir,
	syscall.ENAMETOOLONG: fault.NameTooLong,
	syscall.EROFS:        fault.ReadOnly,
	syscall.ENOSPC:       fault.NoSpace,
	syscall.EDQUOT:       fault.Quota,
}

// fileError gives an error of the operating system the kind and the words that a daemon would use.
func fileError(name string, err error) error {
	if _, ours := errors.AsType[*fault.Error](err); ours || err == nil {
		return err
	}

	name = filepath.ToSlash(name)
	switch {
	case errors.Is(err, context.Canceled):
		return errCopyInterrupted
	case errors.Is(err, fs.ErrNotExist):
		return fault.New("path", fault.NotExist, "%q", name)
	case oserr.Is(err, syscall.ENOTEMPTY): // it also counts as fs.ErrExist
		return fault.New("path", fault.NotEmpty, "%q", name)
	case errors.Is(err, fs.ErrExist):
		return fault.New("path", fault.Exist, "%q", name)
	case errors.Is(err, fs.ErrPermission):
		return fault.New("path", fault.Permission, "%q", name)
	case errors.Is(err, drafts.ErrNotRegular):
		return cli.Hint(fault.New("path", fault.Refused, "%q is not a regular file", name), "use another path")
	case errors.Is(err, drafts.ErrOwner):
		return cli.Hint(fault.New("path", fault.Refused, "%q: %v", name, err),
			"the same command with sudo, or overwrite the file with cp")
	}

	for errno, kind := range errnoKinds {
		if oserr.Is(err, errno) {
			return fault.New("path", kind, "%q", name)
		}
	}

	for errors.Unwrap(err) != nil { // it may name a draft
		err = errors.Unwrap(err)
	}
	return fault.New("path", fault.Other, "%q: %v", name, err)
}
