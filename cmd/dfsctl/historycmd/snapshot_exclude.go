package historycmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
)

func (x *commands) snapshotExcludeCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "exclude DIR",
		Short: "exclude a directory from its parents' schedules",
		Long: `Exclude DIR from future scheduled snapshots of the directories above it. Use this for directories
whose files are constantly replaced, such as a camera's.

Those snapshots hold none of DIR's data, and restoring from them leaves DIR alone. The setting follows DIR through
renames, and does not apply to a new directory of the same name.

Existing snapshots, manual snapshots, backups and off-site peers still include everything, as do schedules on DIR or
below it. A file with a hard link outside DIR is kept under that name. The trash has its own setting.`,
		Example: "  dfsctl snapshot exclude ~/dfs/camera",
		Args:    cobra.ExactArgs(1),
		RunE:    x.changeExclusion(false),
	}
}

func (x *commands) snapshotIncludeCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "include DIR",
		Short: "undo exclude, for later snapshots",
		Args:  cobra.ExactArgs(1),
		RunE:  x.changeExclusion(true),
	}
}

func (x *commands) changeExclusion(undo bool) locate.CommandBody {
	return x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, _ []string) error {
		doc, err := p.Client.ExcludeFromSchedules(c.Context(), p.Path, undo)
		if err != nil {
			return err
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { printExclusion(w, p, doc) })
	})
}

func printExclusion(w io.Writer, p locate.DrivePath, doc admin.SnapshotExclusion) {
	switch dir := p.DisplayPath(doc.Dir); {
	case doc.Excluded:
		printExcludedDirs(w, p, doc.Dir)
		if doc.Snapshots > 0 {
			fmt.Fprintf(w, "note: it stays in %s (dfsctl snapshot list %s)\n",
				cli.Count(doc.Snapshots, "existing snapshot"), cli.ShellQuote(p.LocalPath(doc.Dir)))
		}
	case doc.Within != "":
		fmt.Fprintf(w, "%s is still left out, because it lies in %s\n", dir, p.DisplayPath(doc.Within))
	case len(doc.Schedules) == 0:
		fmt.Fprintf(w, "%s is included, but no schedule applies to it\n", dir)
	default:
		fmt.Fprintf(w, "%s is included in the next scheduled snapshots\n", dir)
	}
	for _, s := range doc.Schedules {
		printSchedule(w, p, s)
	}
}

func printExcludedDirs(w io.Writer, p locate.DrivePath, dirs ...admin.Path) {
	for _, dir := range dirs {
		fmt.Fprintf(w, "%s is left out of the schedules above it\n", p.DisplayPath(dir))
	}
}

// printInheritedSchedules names the schedules that apply to a directory whose own one is off.
func printInheritedSchedules(w io.Writer, p locate.DrivePath, schedule admin.SnapshotSchedule) {
	for _, s := range schedule.Above {
		fmt.Fprintf(w, "note: the schedule %s of %s still applies to it\n", s.Keep, p.DisplayPath(s.Dir))
	}
	if len(schedule.Above) > 0 {
		fmt.Fprintf(w, "to leave it out: dfsctl snapshot exclude %s\n", cli.ShellQuote(p.LocalPath(schedule.Dir)))
	}
}

// formatFirstPaths returns the first paths of a list, for one line.
func formatFirstPaths(p locate.DrivePath, paths []admin.Path) string {
	const limit = 5
	var shown []string
	for _, path := range paths[:min(len(paths), limit)] {
		shown = append(shown, p.DisplayPath(path))
	}
	if len(paths) > limit {
		shown = append(shown, fmt.Sprintf("and %d more (--json)", len(paths)-limit))
	}
	return strings.Join(shown, ", ")
}
