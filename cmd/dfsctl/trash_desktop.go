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
	"dfs/cmd/dfsctl/desktoptrash"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// inDesktopTrash returns where a file manager has put the missing path, or nil.
func (p drivePath) inDesktopTrash() *desktoptrash.Entry {
	if !p.isMissing() {
		return nil
	}
	return desktoptrash.Find(p.point, p.local(admin.Path(p.path)))
}

func (p drivePath) isMissing() bool {
	_, err := os.Lstat(p.local(admin.Path(p.path)))
	return p.point != "" && errors.Is(err, fs.ErrNotExist)
}

func (p drivePath) errInDesktopTrash(e *desktoptrash.Entry, code int) error {
	was := p.local(admin.Path(p.path))
	err := fmt.Errorf("%s lies in your desktop's trash, as %s", cli.Printable(was), cli.Printable(e.Path))
	return cli.Hint(cli.Coded(err, code), "restore it in your file manager, or: mv -n %s %s", cli.Quoted(e.Path),
		cli.Quoted(was))
}

func (p drivePath) desktopTrashText(w io.Writer) {
	if e := p.inDesktopTrash(); e != nil {
		fmt.Fprintf(w, "note: the file itself lies in your desktop's trash, as %s\n", cli.Printable(e.Path))
	}
}

// withDesktopTrash corrects an error that says that the drive does not have the path.
func (p drivePath) withDesktopTrash(ctx context.Context, err error) error {
	if !errors.Is(err, fault.NotExist) || !p.isMissing() {
		return err
	}
	if e := p.inDesktopTrash(); e != nil {
		return p.errInDesktopTrash(e, cli.NotFound)
	}
	for _, dir := range desktoptrash.OnDrive() {
		emptied, _ := p.client.ListTrash(ctx, admin.TrashAsk{Path: admin.Path(dir), Limit: 1}) // most do not exist
		if emptied.Total > 0 {
			return cli.Hint(err, "%s; if you have emptied your desktop's trash: dfsctl trash list %s",
				fault.NextStep(err), cli.Quoted(filepath.Join(p.point, dir)))
		}
	}
	return err
}
