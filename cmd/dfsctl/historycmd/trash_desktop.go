package historycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/desktoptrash"
	"dfs/net/fault"
)

// findInDesktopTrash returns where a file manager has put the missing path, or nil.
func findInDesktopTrash(p locate.DrivePath) *desktoptrash.Entry {
	if !isMissing(p) {
		return nil
	}
	return desktoptrash.Find(p.MountPoint, p.LocalPath(admin.Path(p.Path)))
}

func isMissing(p locate.DrivePath) bool {
	_, err := os.Lstat(p.LocalPath(admin.Path(p.Path)))
	return p.MountPoint != "" && errors.Is(err, fs.ErrNotExist)
}

func errInDesktopTrash(p locate.DrivePath, e *desktoptrash.Entry, code int) error {
	original := p.LocalPath(admin.Path(p.Path))
	err := fmt.Errorf("%s lies in your desktop's trash, as %s", cli.Printable(original), cli.Printable(e.Path))
	return cli.Hint(cli.WithExitCode(err, code), "restore it in your file manager, or: mv -n %s %s",
		cli.ShellQuote(e.Path), cli.ShellQuote(original))
}

func printDesktopTrashNote(w io.Writer, p locate.DrivePath) {
	if e := findInDesktopTrash(p); e != nil {
		fmt.Fprintf(w, "note: the file itself lies in your desktop's trash, as %s\n", cli.Printable(e.Path))
	}
}

// addDesktopTrashHint corrects an error that says that the drive does not have the path.
func addDesktopTrashHint(ctx context.Context, p locate.DrivePath, err error) error {
	if !errors.Is(err, fault.NotExist) || !isMissing(p) {
		return err
	}
	if e := findInDesktopTrash(p); e != nil {
		return errInDesktopTrash(p, e, cli.NotFound)
	}
	for _, dir := range desktoptrash.DirsOnDrive() {
		emptied, _ := p.Client.ListTrash(ctx, admin.TrashAsk{Path: admin.Path(dir), Limit: 1}) // most do not exist
		if emptied.Total > 0 {
			return cli.Hint(err, "%s; if you have emptied your desktop's trash: dfsctl trash list %s",
				fault.NextStep(err), cli.ShellQuote(filepath.Join(p.MountPoint, dir)))
		}
	}
	return err
}
