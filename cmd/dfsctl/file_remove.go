package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/bytetext"
	"dfs/net/fault"
)

// fileRemoveResult is the answer of file remove.
type fileRemoveResult struct {
	Schema int           `json:"schema"`
	Path   bytetext.Text `json:"path"`
}

func (x *app) fileRemoveCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove PATH",
		Short: "remove a file, link or empty directory from the drive",
		Long: `Move PATH to the trash, as rm does; "dfsctl trash restore" brings it back.

Where the trash is off, the command needs --force. A PATH outside all mounts must start with a slash.`,
		Example: "  dfsctl file remove /docs/letter.txt",
		Args:    cobra.ExactArgs(1),
	}

	force := c.Flags().BoolP("force", "f", false, "remove it even if the trash does not keep it")
	c.RunE = func(c *cobra.Command, args []string) error {
		target, err := x.locateFile(c, args[0])
		switch {
		case err != nil:
			return err
		case !target.inMount && !strings.HasPrefix(args[0], "/"): // it may be meant for a local file
			err := fault.New("file remove", fault.Invalid, "%q is in no mount", args[0])
			return cli.Hint(err, "name a path in the drive that begins with /")
		case target.path == "/":
			return target.addHint(c, fault.New("file remove", fault.Refused, "%q is the top directory", args[0]))
		case !*force:
			err = target.requireTrash(c.Context())
		}

		if err == nil {
			err = target.files.RemoveFile(c.Context(), target.path)
		}
		if err != nil {
			return target.addHint(c, err)
		}

		doc := fileRemoveResult{admin.Schema, bytetext.Text(target.drivePath())}
		return x.printResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "removed %s\n", cli.Printable(target.drivePath()))
		})
	}
	return c
}

// requireTrash returns an error unless the trash is known to keep the names that leave the directory of l.
func (l fileLocation) requireTrash(ctx context.Context) error {
	retention, err := trashRetentionOf(ctx, l.peer, path.Dir(l.drivePath()))
	why := "the trash is off there"
	switch {
	case errors.Is(err, fault.NotExist):
		return fault.New("path", fault.NotExist, "%q", l.drivePath())
	case err != nil:
		return err
	case retention == "":
		why = "it is not known whether the trash would keep it"
	case retention != "off":
		return nil
	}
	err = fault.New("file remove", fault.Refused, "%q stays, because %s", l.drivePath(), why)
	return cli.Hint(err, "the same command with --force removes it anyway")
}

// trashRetentionOf returns how long the trash keeps the files of dir, "off", or "" if the peer does not tell.
func trashRetentionOf(ctx context.Context, peer *admin.Client, dir string) (string, error) {
	layout, err := peer.Layout(ctx, dir+"/.") // follows a symbolic link
	if !errors.Is(err, fault.Permission) {
		return layout.Trash, err
	}
	// Only the owner of a directory may ask for its layout.
	list, err := peer.ListTrash(ctx, admin.TrashAsk{Path: admin.Path(dir), Shallow: true, Limit: 1})
	return list.Keep, err
}
