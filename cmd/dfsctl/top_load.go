package main

import (
	"cmp"
	"fmt"
	"io"
	"math"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

// The most rows that top prints for one mount. Its JSON has more.
const (
	topUsersMax    = 5
	topProgramsMax = 10
)

// printMountLoads prints the busiest users and programs of each mount.
func printMountLoads(w io.Writer, loads admin.MountLoads) {
	var users, programs []string
	for _, mount := range loads.Mounts {
		for _, row := range mount.Users[:min(len(mount.Users), topUsersMax)] {
			users = append(users, fmt.Sprintf("%s\t%s\t%s", mount.Peer, formatLoadUser(row), formatLoadRates(row)))
		}
		for _, row := range mount.Programs[:min(len(mount.Programs), topProgramsMax)] {
			programs = append(programs, fmt.Sprintf("%s\t%s\t%s\t%s", mount.Peer, formatLoadUser(row),
				formatLoadProgram(row), formatLoadRates(row)))
		}
	}

	printLoadTable(w, "MOUNT ON\tUSER\tOPS/S\tREAD/S\tWRITTEN/S", users)
	printLoadTable(w, "MOUNT ON\tUSER\tPROGRAM\tOPS/S\tREAD/S\tWRITTEN/S", programs)
	if len(users) == 0 {
		fmt.Fprintln(w, "\nbusiest users and programs: none")
	}

	for _, mount := range loads.Mounts {
		if mount.Error != "" {
			fmt.Fprintf(w, "note: the users and programs on %s are unknown: %s\n", mount.Peer,
				cli.Printable(mount.Error))
		}
	}
	if loads.OnlyOwnRows {
		fmt.Fprintln(w, "note: you see only your own programs; sudo dfsctl top shows those of all users")
	}
	if loads.OnlyThisMachine {
		fmt.Fprintln(w, "note: you see only this machine's mount; an admin peer shows all mounts")
	}
}

func printLoadTable(w io.Writer, header string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", header)
	for _, line := range lines {
		fmt.Fprintln(w, line)
	}
}

func formatLoadUser(row admin.LoadRow) string {
	if row.UID == nil {
		return "-"
	}
	return cli.Printable(cmp.Or(row.User, fmt.Sprint(*row.UID)))
}

func formatLoadProgram(row admin.LoadRow) string {
	switch {
	case row.Task == admin.UnknownTask:
		return "(tasks)"
	case row.Task != "":
		return "task " + cli.Printable(row.Task)
	case row.Program == "":
		return "(unknown)"
	}
	return cli.Printable(row.Program)
}

func formatLoadRates(row admin.LoadRow) string {
	return fmt.Sprintf("%.0f\t%s\t%s", math.Ceil(row.Operations), cluster.FormatBytes(int64(row.Read)),
		cluster.FormatBytes(int64(row.Written)))
}
