package main

import (
	"fmt"
	"io"
	"math"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/plural"
)

func (x *app) fsckCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "fsck [PATH]",
		Short: "find damaged files",
		Long: `Verify every block of every file below PATH (default: the whole drive). List the damaged files,
which have a block without a good replica, and exit with code 6 if there are any.

To repair such a block, overwrite it or bring back a peer with a good replica. Bad replicas of other blocks are
repaired automatically. Progress and the time left go to standard error.`,
		Args: cobra.MaximumNArgs(1),
	}

	quick := c.Flags().Bool("quick", false, "only check that the blocks exist, without reading them")
	all := c.Flags().Bool("all", false, "list all damaged files, not only the first 10,000")
	c.RunE = func(c *cobra.Command, args []string) error {
		client := (*admin.Client)(nil)
		path := "/"
		err := error(nil)
		if len(args) == 1 {
			client, path, err = x.ResolvePath(c, args[0])
		} else {
			client, err = x.Client(c)
		}
		if err != nil {
			return err
		}

		doc, err := runFsck(c, client, path, *quick, *all)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		if err := x.printResult(c, doc, func(w io.Writer) { printFsck(w, doc) }); err != nil {
			return err
		}

		if doc.More && doc.DamagedFiles == 0 {
			fmt.Fprintln(c.ErrOrStderr(), "this peer counts and lists no more files: update it, or check each folder")
		} else if doc.More {
			fmt.Fprintln(c.ErrOrStderr(), "the same command with --all lists every damaged file")
		}
		if len(doc.Damaged) > 0 {
			fmt.Fprintln(c.ErrOrStderr(), "if you replace or remove these files, the drive stays degraded as long as "+
				"the trash or snapshots hold them: dfsctl trash empty FILE; dfsctl snapshot list")
			return cli.SilentExitCode(cli.Degraded)
		}
		return nil
	}
	return c
}

// runFsck collects the result of a check, and shows its progress.
func runFsck(c *cobra.Command, client *admin.Client, path string, quick, all bool) (doc admin.Fsck, err error) {
	limit := admin.DamagedMax
	if all {
		limit = math.MaxInt
	}

	line := newProgressLine(c.ErrOrStderr())
	began := time.Now()
	defer line.clear()
	err = client.FsckParts(c.Context(), path, quick, func(p admin.FsckPart) error {
		doc.Add(p, limit)
		if p.Checked > 0 {
			line.show(formatFsckProgress(p, time.Since(began)))
		}
		return nil
	})
	return doc, err
}

func formatFsckProgress(p admin.FsckPart, elapsed time.Duration) string {
	text := "checked " + cluster.FormatBytes(p.Checked)
	if p.Total > p.Checked {
		text += " of " + cluster.FormatBytes(p.Total) + "  " + cli.ProgressLine(p.Total, p.Total-p.Checked, elapsed)
	}
	return text
}

func printFsck(w io.Writer, doc admin.Fsck) {
	fmt.Fprintf(w, "%s: %s, %s in %s: ", cli.Printable(doc.Path), cli.Count(int64(doc.Files), "file"),
		cluster.FormatBytes(doc.Bytes), cli.Count(int64(doc.Extents), "extent"))
	if len(doc.Damaged) == 0 {
		fmt.Fprint(w, "all can be read")
	} else {
		fmt.Fprintf(w, "%s cannot be read as a whole", cli.Count(max(len(doc.Damaged), int(doc.DamagedFiles)), "file"))
	}
	if doc.Bad > 0 {
		fmt.Fprintf(w, "; %s corrupt or missing", plural.Count(doc.Bad, "replica is", "replicas are"))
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
