package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/desktoptrash"
	"dfs/net/fault"
)

// findInDesktopTrash returns where a file manager has put the missing path, or nil.
func (p drivePathArgument) findInDesktopTrash() *desktoptrash.Entry {
	if !p.isMissing() {
		return nil
	}
	return desktoptrash.Find(p.mountPoint, p.localPath(admin.Path(p.path)))
}

func (p drivePathArgument) isMissing() bool {
	_, err := os.Lstat(p.localPath(admin.Path(p.path)))
	return p.mountPoint != "" && errors.Is(err, fs.ErrNotExist)
}

func (p drivePathArgument) errInDesktopTrash(e *desktoptrash.Entry, code int) error {
	original := p.localPath(admin.Path(p.path))
	err := fmt.Errorf("%s lies in your desktop's trash, as %s", cli.Printable(original), cli.Printable(e.Path))
	return cli.Hint(cli.WithExitCode(err, code), "restore it in your file manager, or: mv -n %s %s",
		cli.ShellQuote(e.Path), cli.ShellQuote(original))
}

func (p drivePathArgument) printDesktopTrashNote(w io.Writer) {
	if e := p.findInDesktopTrash(); e != nil {
		fmt.Fprintf(w, "note: the file itself lies in your desktop's trash, as %s\n", cli.Printable(e.Path))
	}
}

// addDesktopTrashHint corrects an error that says that the drive does not have the path.
func (p drivePathArgument) addDesktopTrashHint(ctx context.Context, err error) error {
	if !errors.Is(err, fault.NotExist) || !p.isMissing() {
		return err
	}
	if e := p.findInDesktopTrash(); e != nil {
		return p.errInDesktopTrash(e, cli.NotFound)
	}
	for _, dir := range desktoptrash.DirsOnDrive() {
		emptied, _ := p.client.ListTrash(ctx, admin.TrashAsk{Path: admin.Path(dir), Limit: 1}) // most do not exist
		if emptied.Total > 0 {
			return cli.Hint(err, "%s; if you have emptied your desktop's trash: dfsctl trash list %s",
				fault.NextStep(err), cli.ShellQuote(filepath.Join(p.mountPoint, dir)))
		}
	}
	return err
}
