package main

import (
	"fmt"
	"io"
	"os/user"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
)

// countHistory asks for the quotas with their history, and shows the progress.
func countHistory(c *cobra.Command, client *admin.Client) (admin.QuotaHistory, error) {
	line := newProgressLine(c.ErrOrStderr())
	defer line.clear()
	began := time.Now()
	return client.QuotaHistory(c.Context(), func(p admin.HistoryProgress) {
		line.show(formatHistoryProgress(p, time.Since(began)))
	})
}

func formatHistoryProgress(p admin.HistoryProgress, elapsed time.Duration) string {
	switch {
	case p.Done == 0:
		return "counting"
	case p.Done < p.Total:
		return "counting snapshots and the trash  " + cli.ProgressLine(p.Total, p.Total-p.Done, elapsed)
	}
	return "counting the desktop's trash"
}

func printQuotaHistory(w io.Writer, dirs admin.DirQuotas, history admin.HistorySummary, format locate.PathFormat) {
	fmt.Fprintln(w, "DIRECTORY\tBYTES\tHISTORY\tFILES\tINODE")
	for _, q := range dirs.Directories {
		dir, bytes, files := formatDirQuota(q, format)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\n", dir, bytes, cluster.FormatBytes(*q.HistoryBytes), files, q.Ino)
	}
	fmt.Fprintf(w, "(outside any quota)\t-\t%s\t-\t-\n", cluster.FormatBytes(history.OutsideBytes))
	fmt.Fprintf(w, "HISTORY is about what only snapshots and the trash hold: %s in all, without copies\n",
		cluster.FormatBytes(history.Bytes))

	if len(history.DesktopTrash) > 0 {
		fmt.Fprintln(w, "\nDESKTOP TRASH\tUSER\tBYTES")
	}
	for _, t := range history.DesktopTrash {
		owner := fmt.Sprint(t.UID)
		if account, err := user.LookupId(owner); err == nil {
			owner = account.Username
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", format(string(t.Path), nil), cli.Printable(owner), cluster.FormatBytes(t.Bytes))
	}

	if history.Unlisted > 0 {
		fmt.Fprintf(w, "note: you may not list %s of the desktop's trash; root on an admin machine sees all\n",
			cli.Count(history.Unlisted, "folder"))
	}
	if history.Note != "" {
		fmt.Fprintln(w, "note:", cli.Printable(history.Note))
	}
	printCountingNote(w, dirs)
}
