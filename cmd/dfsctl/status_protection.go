package main

import (
	"cmp"
	"fmt"
	"io"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
)

// caveatText prints a warning below the headline, because the health of the cluster says nothing about backups.
func caveatText(w io.Writer, st admin.Status) {
	for _, b := range st.Backups {
		switch b.State {
		case admin.BackupFailed:
			fmt.Fprintf(w, "warning: a backup by %s has failed (dfsctl backup list)\n", b.Peer)
		case admin.BackupOverdue:
			fmt.Fprintf(w, "warning: a backup by %s is overdue (dfsctl backup list)\n", b.Peer)
		}
	}
}

// unprotectedText prints the command for each of copies, snapshots and backup that is not set up.
func unprotectedText(w io.Writer, st admin.Status) {
	if !st.Self.Ready { // it may lack the state
		return
	}
	top, storing := cmp.Or(cli.Printable(st.Self.Mount), "DIR"), 0
	for _, p := range st.Peers {
		if !p.NoStore && p.Far == nil {
			storing++
		}
	}
	switch {
	case st.Cluster.Copies > 1:
	case storing < 2:
		fmt.Fprintln(w, "for another copy, add a machine that stores data: dfsctl token create")
	case st.Cluster.Health == admin.Healthy: // otherwise a dead peer may have lowered the number
		fmt.Fprintf(w, "for another copy: dfsctl layout set %s copies=2\n", top)
	}
	if st.Snapshots.Schedules == st.Snapshots.Resting {
		fmt.Fprintf(w, "no snapshots are scheduled: dfsctl snapshot schedule %s hourly=24,daily=7,monthly=12\n", top)
	}
	if len(st.Backups) == 0 {
		fmt.Fprintf(w, "no backup is set up: dfsctl backup run %s --to REPOSITORY --every 24h\n", top)
	}
}
