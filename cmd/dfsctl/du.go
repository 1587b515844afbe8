package main

import (
	"fmt"
	"io"
	"path"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) duCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "du [DIR]",
		Short: "show disk usage, largest entries first",
		Long: `Show the disk usage of DIR and its entries, from this peer's metadata. DIR defaults to the current
directory, or else the whole drive.

USED is the space of one replica, excluding holes, and SIZE is the files' length. Hard-linked files count once.
Directories that you may not list are left out.`,
		Args: cobra.MaximumNArgs(1),
	}

	top := c.Flags().Int("top", 1000, fmt.Sprintf("show this many entries, at most %d", admin.SizesMax))
	c.RunE = func(c *cobra.Command, args []string) error {
		if *top < 0 || *top > admin.SizesMax {
			return fault.New("du", fault.Invalid, "--top is between 0 and %d", admin.SizesMax)
		}

		arg := append(args, ".")[0]
		client, dir, err := x.ResolvePath(c, arg)

		// If the current directory is in no mount, the command describes the whole drive.
		if len(args) == 0 && fault.KindOf(err) == fault.NotExist {
			dir = "/"
			client, err = x.Client(c)
		}
		if err != nil {
			return err
		}

		doc, err := client.Sizes(c.Context(), dir, *top)
		if err != nil {
			return x.AddPathHint(c, client, arg, err)
		}
		return x.printResult(c, doc, func(w io.Writer) { printSizes(w, doc, x.PathFormatter(client)) })
	}
	return c
}

func printSizes(w io.Writer, doc admin.Sizes, format locate.PathFormat) {
	fmt.Fprintf(w, "%s: %s used by %s\n", format(doc.Path, doc.Name), cluster.FormatBytes(doc.Used),
		cli.Count(int(doc.Files), "file"))
	if len(doc.Entries) > 0 {
		fmt.Fprintln(w, "USED\tSIZE\tFILES\tNAME")
	}

	for _, e := range doc.Entries {
		if e.Name != nil {
			e.Path = string(e.Name)
		}
		name := cli.Printable(path.Base(e.Path))
		switch {
		case e.Unlisted > 0:
			name += "/ (or more)"
		case e.Directories > 0:
			name += "/"
		case e.Files == 0:
			name += " (counted under another name)"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", cluster.FormatBytes(e.Used), cluster.FormatBytes(e.Bytes), e.Files, name)
	}

	if doc.More > 0 && len(doc.Entries) > 0 {
		fmt.Fprintf(w, "and %d more\n", doc.More)
	}
	if doc.Unlisted > 0 {
		fmt.Fprintf(w, "note: you may not list %d of the directories, so their contents are left out\n", doc.Unlisted)
	}
	if doc.Note != "" {
		fmt.Fprintf(w, "note: %s\n", doc.Note)
	}
}
