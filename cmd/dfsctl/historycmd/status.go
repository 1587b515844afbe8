package historycmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/cluster"
)

// PrintTrashStatus describes the trash in the status. It tells of early losses for as long as the trash usually keeps
// files.
func PrintTrashStatus(w io.Writer, t admin.TrashStatus, now time.Time) {
	switch {
	case t.Keep == "":
		return
	case t.Keep == "off" && t.Entries == 0:
		fmt.Fprintln(w, "the trash is off (dfsctl trash keep DIR 7d)")
	case t.Keep == "off":
		fmt.Fprintf(w, "trash: %s in %s; off at the top of the drive\n", cluster.FormatBytes(t.Bytes),
			formatEntryCount(int(t.Entries)))
	default:
		fmt.Fprintf(w, "trash: %s in %s, kept for %s\n", cluster.FormatBytes(t.Bytes), formatEntryCount(int(t.Entries)),
			clock.InWords(t.Keep))
	}

	printEarlyLoss := func(at *time.Time, why string) {
		if at != nil && now.Sub(*at) < 7*24*time.Hour {
			fmt.Fprintf(w, "trash entries were deleted early, last at %s: %s\n",
				at.Local().Format(time.DateTime), why)
		}
	}
	printEarlyLoss(t.GaveWay, "space was short")
	printEarlyLoss(t.OverLimit, "the trash was at its limit")
}

// PrintSnapshotStatus prints the lines of the status about snapshots, if there are any.
func PrintSnapshotStatus(w io.Writer, status admin.Status) {
	s := status.Snapshots
	if s.Count+s.Schedules+len(s.Excluded) == 0 {
		return
	}

	parts := []string{cli.Count(s.Count, "snapshot")}
	if s.HeldBytes != nil && s.Count > 0 {
		parts[0] += ", holding " + cluster.FormatBytes(*s.HeldBytes) + " of earlier data"
		if status.Trash.Bytes > 0 {
			parts[0] += ", files in the trash not counted"
		}
	}
	if s.Schedules > 0 {
		parts = append(parts, cli.Count(s.Schedules, "schedule"))
	}
	if s.Overdue > 0 {
		parts = append(parts, fmt.Sprintf("%d overdue (dfsctl events)", s.Overdue))
	}
	if s.Resting > 0 {
		parts = append(parts, fmt.Sprintf("%d without a directory (dfsctl snapshot schedule)", s.Resting))
	}

	fmt.Fprintln(w, strings.Join(parts, "; "))
	if len(s.Excluded) > 0 {
		fmt.Fprintf(w, "scheduled snapshots leave out %s\n",
			formatFirstPaths(locate.DrivePath{MountPoint: status.Self.Mount}, s.Excluded))
	}
	printSnapshotOwners(w, status)
}

// printSnapshotOwners prints whose snapshots a full drive has, and how to make room with them.
func printSnapshotOwners(w io.Writer, status admin.Status) {
	var counts []string
	for _, o := range status.Snapshots.Owners {
		owner := "administrators and schedules"
		if o.Owner != 0 {
			owner = cli.Printable(admin.UserName(int(o.Owner)))
		}
		counts = append(counts, fmt.Sprintf("%d by %s", o.Count, owner))
	}
	if len(counts) == 0 {
		return
	}

	command := locate.AdminCommand(status)
	list := command + " snapshot list"
	if status.Self.Mount != "" {
		list += " " + cli.ShellQuote(status.Self.Mount)
	}
	fmt.Fprintf(w, "snapshots on the full drive: %s\n", strings.Join(counts, ", "))
	fmt.Fprintf(w, "  to list them: %s\n", list)
	fmt.Fprintf(w, "  to remove some: %s snapshot remove DIR NAME...\n", command)
}
