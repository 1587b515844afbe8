package historycmd

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

func (x *commands) snapshotCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "snapshot",
		Short: "create, schedule and restore snapshots",
		Long: `Manage snapshots: read-only, point-in-time copies of a directory tree, which take space only for
later changes.

A snapshot appears under DIR/.snapshots/NAME, which ls does not list.`,
	}, x.snapshotCreateCmd(), x.snapshotListCmd(), x.snapshotDiffCmd(), x.snapshotRestoreCmd(), x.snapshotRemoveCmd(),
		x.snapshotScheduleCmd(), x.snapshotExcludeCmd(), x.snapshotIncludeCmd())
}

// optionalArg returns an optional argument, or "".
func optionalArg(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// snapshotName returns the name in an argument, which the shell may have completed to the snapshot's path.
func snapshotName(arg string) string {
	dir, name := filepath.Split(strings.TrimRight(filepath.ToSlash(arg), "/"))
	if name == "" || (dir != "" && filepath.Base(dir) != ".snapshots") {
		return arg
	}
	return name
}

func (x *commands) snapshotCreateCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "create DIR [NAME]",
		Short: "take a snapshot of a directory",
		Long: `Take a snapshot of DIR at a single point in time across all machines. The default name is the time
in UTC.

The snapshot includes every file that was closed or synced before. Files that are being written look as they would
after a power cut.

If root runs the peer, other users can take up to 32 snapshots of their own directories. A full drive deletes such a
snapshot only if it exceeds the quota of a directory that its user owns.`,
		Example: "  dfsctl snapshot create ~/dfs/thesis before-review",
		Args:    cobra.RangeArgs(1, 2),
	}

	replace := c.Flags().Bool("replace", false,
		"replace the snapshot of this name; its paths and inode numbers stay the same")
	c.RunE = x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, args []string) error {
		doc, err := p.Client.CreateSnapshot(c.Context(), p.Path, optionalArg(args, 1), *replace)
		if err != nil {
			return err
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "took the snapshot %s\n", p.DisplayPath(doc.At))
			printMissedPeers(w, "the snapshot", doc.Missed)
			if doc.Owner != 0 {
				fmt.Fprintf(w, "note: you can keep %d snapshots; a full drive deletes only those beyond your quota\n",
					meta.UserSnapshotsMax)
			}
			if !doc.Stable {
				fmt.Fprintln(w, "note: some of its newest bytes are not yet synced on all their peers (dfsctl status)")
			}
		})
	})
	return c
}

func printMissedPeers(w io.Writer, what string, peers []string) {
	if len(peers) > 0 {
		fmt.Fprintf(w, "note: %s did not answer, so %s may lack the newest changes made there\n",
			strings.Join(peers, ", "), what)
	}
}

func (x *commands) snapshotRemoveCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove DIR NAME...",
		Short: "remove snapshots of a directory",
		Long: `Permanently delete snapshots of DIR, which need not exist any more. Their space is reclaimed in the
background.

Because snapshots share data, removing several may free more than the sum of their individual sizes.`,
		Args: cobra.MinimumNArgs(2),
	}

	dryRun := c.Flags().Bool("dry-run", false, "only show how much space would be freed")
	c.RunE = x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, args []string) error {
		var names []string
		for _, arg := range args[1:] {
			names = append(names, snapshotName(arg))
		}

		doc, err := p.Client.DeleteSnapshots(c.Context(), p.Path, names, *dryRun)
		if err != nil {
			return err
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			what := cli.Count(len(doc.Snapshots), "snapshot") + " of " + p.DisplayPath(admin.Path(p.Path))
			if doc.FreedBytes != nil {
				fmt.Fprintf(w, "deleting %s would free %s, copies not counted\n", what,
					cluster.FormatBytes(*doc.FreedBytes))
				if doc.TrashBytes > 0 {
					fmt.Fprintf(w, "%s of that is in the trash, which is purged when writes need the space\n",
						cluster.FormatBytes(doc.TrashBytes))
				}
			} else {
				fmt.Fprintf(w, "deleted %s; the space comes back in the background\n", what)
			}
		})
	})
	return c
}

var groupedCount = regexp.MustCompile(`\d+(\D\d+)+`)

func (x *commands) snapshotScheduleCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "schedule [DIR] [KEEP...]",
		Short: "take snapshots regularly, or show the schedules",
		Long: `Take snapshots of DIR regularly, starting now. KEEP sets for how many hours, days, weeks and months
to keep one snapshot each, and replaces any earlier schedule.

  hourly=N  daily=N  weekly=N  monthly=N    older snapshots are deleted
  when-full=delete                          also let a full drive delete all but the newest
  off                                       take no more, but keep the existing ones

Without when-full=delete, a full drive keeps its snapshots, and writes fail until you free space. A schedule covers
all directories below DIR, except those excluded with "dfsctl snapshot exclude".`,
		Example: "  dfsctl snapshot schedule ~/dfs hourly=24,daily=7",
		Args:    cobra.ArbitraryArgs,
	}
	c.RunE = x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, args []string) error {
		if len(args) < 2 {
			return showSchedules(c, p)
		}

		keep := groupedCount.ReplaceAllStringFunc(strings.Join(args[1:], " "), human.StripSeparators)
		doc, err := p.Client.ScheduleSnapshots(c.Context(), p.Path, keep)
		if err != nil {
			return err
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			if doc.Keep == "off" {
				fmt.Fprintf(w, "%s has no schedule now; its snapshots stay\n", p.DisplayPath(doc.Dir))
				printInheritedSchedules(w, p, doc)
			} else {
				printSchedule(w, p, doc)
			}
		})
	})
	return c
}

func showSchedules(c *cobra.Command, p locate.DrivePath) error {
	listing, err := p.Client.Snapshots(c.Context(), p.Path)
	if err != nil {
		return err
	}
	doc := struct {
		Schema    int                      `json:"schema"`
		Schedules []admin.SnapshotSchedule `json:"schedules"`
		Excluded  []admin.Path             `json:"excluded,omitempty"`
	}{admin.Schema, listing.Schedules, listing.Excluded}
	return cli.PrintResult(c, doc, func(w io.Writer) {
		if len(doc.Schedules) == 0 {
			fmt.Fprintf(w, "%s has no schedule\n", p.DisplayPath(listing.Path))
		}
		for _, s := range doc.Schedules {
			printSchedule(w, p, s)
		}
		printExcludedDirs(w, p, doc.Excluded...)
	})
}

func printSchedule(w io.Writer, p locate.DrivePath, s admin.SnapshotSchedule) {
	fmt.Fprintf(w, "%s has the schedule %s", p.DisplayPath(s.Dir), s.Keep)
	if s.Gone {
		fmt.Fprint(w, ", which takes nothing: the directory was removed; set it again, or to off")
	}
	fmt.Fprintln(w)
}
