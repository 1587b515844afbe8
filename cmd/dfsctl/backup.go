package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/backup"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) backupCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "backup",
		Short: "back up to another disk or S3, with restic",
		Long: `Back up a snapshot of a directory to a restic repository. restic must be installed.

You can restore without dfs, using only restic and the password:
  restic -r REPOSITORY restore latest --target DIR`,
	}, x.backupRunCmd(), x.backupRestoreCmd(), x.backupListCmd(), x.backupRemoveCmd())
}

func (x *app) backupListCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "list",
		Args:  cobra.NoArgs,
		Short: "list all peers' backups; exit code 6 if one failed or is overdue",
	}
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		doc, err := client.Backups(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		if err := x.printResult(c, doc, func(w io.Writer) { printBackups(w, doc.Backups) }); err != nil {
			return err
		}
		if slices.ContainsFunc(doc.Backups, admin.Backup.InTrouble) {
			return cli.SilentExitCode(cli.Degraded)
		}
		return nil
	})
	return c
}

func printBackups(w io.Writer, list []admin.Backup) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no backups: dfsctl backup run DIR --to REPOSITORY makes one")
		return
	}

	fmt.Fprintln(w, "ID\tDIRECTORY\tREPOSITORY\tPEER\tSTATE\tAGE\tSIZE\tEVERY\tNEXT")
	for _, b := range list {
		age := "-"
		size := "-"
		interval := "-"
		next := "-"
		if b.AgeSeconds != nil {
			age = backups.FormatAge(*b.AgeSeconds)
			size = cluster.FormatBytes(b.Bytes)
		}
		if b.Next != nil {
			interval = backups.FormatAge(b.EverySeconds)
			next = "now"
			if wait := time.Until(*b.Next); wait >= time.Second && b.Here {
				next = "in " + backups.FormatAge(wait.Seconds())
			} else if wait >= time.Second { // only its own peer knows the time of day
				next = "within " + backups.FormatAge(wait.Seconds())
			}
		}

		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", b.ID, cli.Printable(string(b.Path)),
			cli.Printable(string(b.Repository)), b.Peer, b.State, age, size, interval, next)
	}

	for _, b := range list {
		if b.FailedAt != nil {
			why := b.Cause
			if b.Detail != "" {
				why = strings.TrimPrefix(b.Detail, "backup: ")
			}
			fmt.Fprintf(w, "%s failed at %s: %s\n", b.ID, b.FailedAt.Local().Format(time.DateTime), why)
		}
		if rules := formatBackupRules(b.BackupRules); rules != "" {
			fmt.Fprintf(w, "%s %s\n", b.ID, rules)
		}
		if b.Running != nil {
			fmt.Fprintf(w, "%s is running: %s\n", b.ID, formatBackupProgress(*b.Running))
		}
	}
}

// formatBackupRules describes a time of day and a retention, or returns "" if there are none.
func formatBackupRules(r admin.BackupRules) string {
	var parts []string
	if r.At != "" {
		parts = append(parts, "runs at "+r.At)
	}
	if r.Paused != "" {
		parts = append(parts, "removes no old runs, because "+r.Paused+
			"; if no file is missing, repeat dfsctl backup run with --resume-retention")
	} else if r.Keep > 0 {
		parts = append(parts, "keeps its last "+cli.Count(r.Keep, "scheduled run"))
	}
	return strings.Join(parts, " and ")
}

// printBackupStatus prints the backups in the status. Only the peer's owner learns their directories.
func printBackupStatus(ctx context.Context, w io.Writer, client *admin.Client, statuses []admin.BackupStatus) {
	if len(statuses) == 0 {
		return
	}

	// Other users are refused the details, and get the lines without directories.
	details, _ := client.Backups(ctx)
	for _, s := range statuses {
		subject := s.ID
		if b, ok := backup.Find(details, s.ID); ok {
			subject += " of " + cli.Printable(string(b.Path))
		}

		fmt.Fprintf(w, "backup %s by %s: ", subject, s.Peer)
		if s.State == admin.BackupOverdue {
			fmt.Fprint(w, "overdue; ")
		}
		if s.Failures > 0 {
			fmt.Fprintf(w, "failed, because %s; ", s.Cause)
		}
		fmt.Fprint(w, backups.DescribeLastGood(s))
		if s.Paused != "" {
			fmt.Fprintf(w, "; it removes no old runs, because %s", s.Paused)
		}
		if s.Running != nil {
			fmt.Fprintf(w, "; running: %s", formatBackupProgress(*s.Running))
		}
		fmt.Fprintln(w)
	}
}

func (x *app) backupRemoveCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove ID|DIR",
		Short: "remove a backup and its schedule, keeping the repository",
		Long: `Remove a backup's schedule, stored password, snapshot on the drive and status entry, and stop any
run in progress. The repository is not touched.

This works on any admin peer, even if the peer that made the backup is gone.`,
		Args: cobra.ExactArgs(1),
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		client, dir, err := x.ResolvePath(c, args[0])

		// The argument may be an id instead of a path in a mount. Then the selected peer is asked.
		if err != nil || (!x.PathInMount && !filepath.IsAbs(args[0])) {
			if client, err = x.Client(c); err != nil {
				return err
			}
		}

		listing, err := client.Backups(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		b, err := chooseBackup(listing.Backups, args[0], dir)
		if err != nil {
			return err
		}

		if err := client.RemoveBackup(c.Context(), b.ID); err != nil {
			return err
		}
		if err := backup.DeleteSnapshots(c.Context(), client, b.ID); err != nil && !errors.Is(err, fault.NotExist) {
			return cli.Hint(fault.Wrap("the backup is removed, but its snapshot is left", err), "dfsctl snapshot list")
		}

		doc := struct {
			Schema int    `json:"schema"`
			ID     string `json:"id"`
		}{admin.Schema, b.ID}
		return x.printResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "removed the backup of %s; the repository %s stays\n", cli.Printable(string(b.Path)),
				cli.Printable(string(b.Repository)))
		})
	}
	return c
}

// chooseBackup returns the only backup of dir, or whose id begins with word.
func chooseBackup(candidates []admin.Backup, word, dir string) (admin.Backup, error) {
	candidates = slices.DeleteFunc(candidates, func(b admin.Backup) bool {
		return word == "" || (string(b.Path) != dir && !strings.HasPrefix(b.ID, strings.ToLower(word)))
	})
	switch len(candidates) {
	case 0:
		return admin.Backup{}, cli.Hint(fault.New("backup", fault.NotExist, "%s", cli.Printable(word)),
			"dfsctl backup list")
	case 1:
		return candidates[0], nil
	}
	return admin.Backup{}, cli.Hint(fault.New("backup", fault.Invalid, "%d backups match %s", len(candidates),
		cli.Printable(word)), "dfsctl backup list shows their ids")
}
