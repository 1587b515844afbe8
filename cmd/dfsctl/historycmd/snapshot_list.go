package historycmd

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

func (x *commands) snapshotListCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [PATH]",
		Short: "list a directory's snapshots, or a file's earlier versions",
		Long: `List the snapshots that contain PATH (default: the whole drive), and those of directories below it.
For a file, list each earlier version once.

PATH need not exist any more. If two snapshots share a name, pass the ID to other commands instead.`,
		Args: cobra.MaximumNArgs(1),
	}

	c.RunE = x.WithDrivePath(false, func(c *cobra.Command, p locate.DrivePath, _ []string) error {
		doc, err := p.Client.Snapshots(c.Context(), p.Path)
		if err != nil {
			return err
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			if doc.File {
				printSnapshotVersions(w, p, doc)
			} else {
				printSnapshotList(w, p, doc)
			}
			printExcludedDirs(w, p, doc.Excluded...)
		})
	})
	return c
}

func formatLocalTime(t time.Time) string { return t.Local().Format(time.DateTime) }

func printSnapshotList(w io.Writer, p locate.DrivePath, doc admin.Snapshots) {
	if len(doc.Snapshots) == 0 {
		fmt.Fprintf(w, "%s has no snapshots\n", p.DisplayPath(doc.Path))
	} else {
		fmt.Fprintln(w, "NAME\tID\tTAKEN\tKIND\tDIRECTORY")
	}

	for _, s := range doc.Snapshots {
		kind := "named"
		dir := p.DisplayPath(s.Dir)
		if s.Scheduled {
			kind = "scheduled"
		} else if s.Owner != 0 {
			kind = "by " + cli.Printable(admin.UserName(int(s.Owner)))
		}
		if s.Gone {
			dir += " (removed)"
		}
		if len(s.Excluded) > 0 {
			dir += " without " + formatFirstPaths(locate.DrivePath{}, s.Excluded)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", cli.Printable(s.Name), s.ID, formatLocalTime(s.Time), kind, dir)
	}

	for _, s := range doc.Schedules {
		printSchedule(w, p, s)
	}
}

func printSnapshotVersions(w io.Writer, p locate.DrivePath, doc admin.Snapshots) {
	switch n := len(doc.Snapshots); {
	case n == 0:
		fmt.Fprintf(w, "%s is in no snapshot\n", p.DisplayPath(doc.Path))
	case len(doc.Versions) == 0:
		fmt.Fprintf(w, "%s has no earlier version: it is the same in %s\n", p.DisplayPath(doc.Path),
			cli.Count(n, "snapshot"))
	default:
		fmt.Fprintln(w, "SNAPSHOT\tID\tMODIFIED\tSIZE\tPATH")
	}
	for _, v := range doc.Versions {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", cli.Printable(v.Snapshot.Name), v.Snapshot.ID, formatLocalTime(v.Mtime),
			cluster.FormatBytes(v.Size), p.DisplayPath(v.At))
	}
}

func (x *commands) snapshotDiffCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "diff DIR A [B]",
		Short: "show changes since a snapshot, or between two",
		Long: `Compare DIR in snapshot A with snapshot B, or with its current state, without reading file contents.

  added, removed  for a directory, its entries are not listed
  modified        the file was written to
  replaced        the name refers to another file, possibly with the same contents
  attributes      only the owner, mode, time or extended attributes differ
  excluded        one of the snapshots excludes the directory
  unreadable      you may not list the directory, or its path exceeds 8 KiB` + snapshotTimesHelp,
		Example: "  dfsctl snapshot diff ~/dfs/thesis yesterday",
		Args:    cobra.RangeArgs(2, 3),
	}
	c.RunE = x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, args []string) error {
		from, err := chooseSnapshot(c.Context(), p, args[1])
		if err != nil {
			return err
		}
		to, err := chooseSnapshot(c.Context(), p, optionalArg(args, 2))
		if err != nil {
			return err
		}

		if !cli.WantsJSON(c) {
			from.printChoice(c.OutOrStdout())
			to.printChoice(c.OutOrStdout())
		}

		var diff admin.SnapshotDiff
		var after *admin.Path
		for more := true; more; {
			page, err := p.Client.DiffSnapshots(c.Context(), p.Path, from.name(), to.name(), after)
			if err != nil {
				return err
			}

			// Text is printed page by page, while JSON needs all changes in one document.
			if !cli.WantsJSON(c) {
				printDifferences(c.OutOrStdout(), page, after == nil)
			} else if after == nil {
				diff = page
			} else {
				diff.Changes = append(diff.Changes, page.Changes...)
			}
			if more, diff.More = page.More && len(page.Changes) > 0, false; more {
				after = &page.Changes[len(page.Changes)-1].Path
			}
		}

		return cli.PrintResult(c, diff, func(io.Writer) {})
	})
	return c
}

func printDifferences(w io.Writer, page admin.SnapshotDiff, isFirstPage bool) {
	if isFirstPage && len(page.Changes) == 0 {
		fmt.Fprintln(w, "no differences")
	}
	for _, d := range page.Changes {
		path := string(d.Path)
		if path == "" {
			path = "."
		} else if d.Type == "directory" {
			path += "/"
		}
		fmt.Fprintf(w, "%-10s  %s\n", d.Change, cli.Printable(path))
	}
	if !page.More {
		printMissedPeers(w, "this list", page.Missed)
	}
}
