package main

import (
	"cmp"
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
Directories that you may not list are left out. With --by-owner, each row adds up the files of one owner.`,
		Example: `  dfsctl du ~/dfs --top 10
  dfsctl du /dfs/projects --by-owner`,
		Args: cobra.MaximumNArgs(1),
	}

	top := c.Flags().Int("top", 1000, fmt.Sprintf("show this many entries, at most %d", admin.SizesMax))
	byOwner := c.Flags().Bool("by-owner", false, "show the usage of each owner instead of each entry")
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

		if *byOwner {
			doc, err := client.SizesByOwner(c.Context(), dir, *top)
			if err != nil {
				return x.AddPathHint(c, client, arg, err)
			}
			return x.printResult(c, doc, func(w io.Writer) { printOwnerSizes(w, doc, x.PathFormatter(client)) })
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
	printTotalSize(w, format(doc.Path, doc.Name), doc.Size)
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
	printSizeNotes(w, doc.Unlisted, doc.Note)
}

func printOwnerSizes(w io.Writer, doc admin.OwnerSizes, format locate.PathFormat) {
	printTotalSize(w, format(doc.Path, doc.Name), doc.Size)
	if len(doc.Owners) > 0 {
		fmt.Fprintln(w, "USED\tSIZE\tFILES\tDIRECTORIES\tOWNER")
	}

	for _, o := range doc.Owners {
		name := cmp.Or(o.User, fmt.Sprint(o.UID))
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\n", cluster.FormatBytes(o.Used), cluster.FormatBytes(o.Bytes), o.Files,
			o.Directories, cli.Printable(name))
	}

	if doc.More > 0 && len(doc.Owners) > 0 {
		fmt.Fprintf(w, "and %d more\n", doc.More)
	}
	printSizeNotes(w, doc.Unlisted, doc.Note)
}

func printTotalSize(w io.Writer, dir string, total admin.Size) {
	fmt.Fprintf(w, "%s: %s used by %s\n", dir, cluster.FormatBytes(total.Used), cli.Count(int(total.Files), "file"))
}

func printSizeNotes(w io.Writer, unlistedDirs int64, note string) {
	if unlistedDirs > 0 {
		fmt.Fprintf(w, "note: you may not list %d of the directories, so their contents are left out\n", unlistedDirs)
	}
	if note != "" {
		fmt.Fprintf(w, "note: %s\n", note)
	}
}
