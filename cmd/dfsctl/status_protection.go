package main

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
)

// printBackupWarnings prints a warning below the headline, because the health of the cluster says nothing about
// backups.
func printBackupWarnings(w io.Writer, status admin.Status) {
	for _, r := range status.Restores {
		if r.Path == "" {
			fmt.Fprintf(w, "warning: a restore is incomplete, so its directory is kept private (%s status)\n",
				locate.AdminCommand(status))
			continue
		}
		fmt.Fprintf(w, "warning: the restore of %s is incomplete, so its files may be missing or contain zeros\n",
			cli.Printable(filepath.Join(status.Self.Mount, string(r.Path))))
		fmt.Fprintf(w, "  unless it is still running, resume it with: %s %s\n", locate.AdminCommand(status), r.Command)
	}
	for _, b := range status.Backups {
		switch b.State {
		case admin.BackupFailed:
			fmt.Fprintf(w, "warning: a backup by %s has failed (%s backup list)\n", b.Peer, locate.AdminCommand(status))
		case admin.BackupOverdue:
			fmt.Fprintf(w, "warning: a backup by %s is overdue (%s backup list)\n", b.Peer, locate.AdminCommand(status))
		}
	}
}

// printProtectionAdvice prints the command for each of copies, snapshots and backup that is not set up.
func printProtectionAdvice(w io.Writer, status admin.Status) {
	if !status.Self.Ready { // it may lack the state
		return
	}

	rootDir := cli.ShellQuote(cmp.Or(status.Self.Mount, "DIR"))
	storingPeers := 0
	command := locate.AdminCommand(status)
	for _, p := range status.Peers {
		if p.ID == status.Self.ID && p.Role != "" && p.Role != "admin" {
			rootDir = "DIR"
			command = "on an admin's machine, dfsctl"
		}
		if !p.NoStore && p.Far == nil {
			storingPeers++
		}
	}

	switch {
	case status.Cluster.Copies > 1:
	case storingPeers < 2:
		fmt.Fprintf(w, "for another copy, add a machine that stores data: %s token create\n", command)
	case status.Cluster.Health == admin.Healthy: // otherwise a dead peer may have lowered the number
		fmt.Fprintf(w, "for another copy: %s layout set %s copies=2\n", command, rootDir)
	}

	if status.Snapshots.Schedules == status.Snapshots.Resting {
		fmt.Fprintf(w, "no snapshots are scheduled: %s snapshot schedule %s hourly=24,daily=7,monthly=12\n", command,
			rootDir)
	}
	if len(status.Backups) == 0 {
		fmt.Fprintf(w, "no backup is set up: %s backup run %s --to REPOSITORY --every 24h\n", command, rootDir)
	} else if !slices.ContainsFunc(status.Backups, func(b admin.BackupStatus) bool { return b.EverySeconds > 0 }) {
		fmt.Fprintln(w, "no backup has a schedule: repeat its command with --every 24h")
	}
}
