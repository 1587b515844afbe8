package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

func (x *ctl) fsck() *cobra.Command {
	c := &cobra.Command{
		Use:   "fsck [PATH]",
		Short: "find the files that cannot be read completely",
		Long: `fsck makes the peers read and verify every block of every file below PATH (default: the whole drive). It
lists the damaged files: those with a block that has no good replica. To repair such a block, overwrite it, or bring
back a peer that has a good replica. Bad replicas of other blocks are repaired automatically. The exit code is 6 if a
file is damaged.`,
		Args: cobra.MaximumNArgs(1),
	}
	quick := c.Flags().Bool("quick", false, "only check that the blocks exist, without reading them")
	c.RunE = func(c *cobra.Command, args []string) error {
		client, path, err := (*admin.Client)(nil), "/", error(nil)
		if len(args) == 1 {
			client, path, err = x.forPath(c, args[0])
		} else {
			client, err = x.client(c)
		}
		if err != nil {
			return err
		}
		doc, err := client.Fsck(c.Context(), path, *quick)
		if err != nil {
			return notRunning(client, err)
		}
		if err := x.answer(c, doc, func(w io.Writer) { fsckText(w, doc) }); err != nil {
			return err
		}
		if len(doc.Damaged) > 0 {
			return cli.Code(cli.Degraded)
		}
		return nil
	}
	return c
}

func fsckText(w io.Writer, doc admin.Fsck) {
	fmt.Fprintf(w, "%s: %s, %s in %s: ", cli.Printable(doc.Path), cli.Count(int64(doc.Files), "file"),
		cluster.Bytes(doc.Bytes), cli.Count(int64(doc.Extents), "extent"))
	if len(doc.Damaged) == 0 {
		fmt.Fprint(w, "all can be read")
	} else {
		fmt.Fprintf(w, "%s cannot be read as a whole", cli.Count(len(doc.Damaged), "file"))
	}
	if doc.Bad > 0 {
		fmt.Fprintf(w, "; %d replicas are rotten or missing", doc.Bad)
	}
	fmt.Fprintln(w)
	if len(doc.Damaged) == 0 {
		return
	}
	fmt.Fprintln(w, "FILE\tOFFSET\tBYTES\tSTATE")
	for _, f := range doc.Damaged {
		for _, r := range f.Ranges {
			if f.InTrash {
				r.State += ", in the trash"
			}
			fmt.Fprintf(w, "%q\t%d\t%d\t%s\n", f.Path, r.Offset, r.Bytes, r.State)
		}
	}
	if doc.More {
		fmt.Fprintln(w, "and more")
	}
}
