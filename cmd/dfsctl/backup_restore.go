package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/backup"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) backupRestoreCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore DIR",
		Short: "restore a backup and its settings into a new or empty directory",
		Long: `Restore a backup into a new or empty directory, which may be the mount point of a new cluster. The
repository is only read.

Besides the files, this restores layouts, trash retention, quotas, snapshot schedules, and the top directory's mode
and owner. A layout, retention, quota or schedule that you have set on DIR is kept. Pass the password and keys as for
"backup run".

If the newest run has lost half of its files, a run is dated in the future, or the repository holds several backups,
the command lists the runs and asks. Without a terminal, it then needs --snapshot.`,
		Example: "  dfsctl backup restore ~/dfs --from /mnt/usb/dfs",
		Args:    cobra.ExactArgs(1),
	}

	repository := peerconf.PathFlag(c.Flags(), "from", "", "the repository")
	id := c.Flags().String("snapshot", "", "ID from \"restic snapshots\" (default: the newest complete one)")
	passwordFile := peerconf.PathFlag(c.Flags(), "password-file", "", "a file with the password of the repository")
	confirm := c.Flags().Bool("confirm", false, "show who would own each top-level directory, and ask first")
	replace := c.Flags().Bool("replace-empty", false,
		"if DIR holds only empty directories, remove them and their settings")
	missingFrom := peerconf.PathFlag(c.Flags(), "missing-from", "",
		"restore only files that are missing, different or unreadable in this directory")

	c.RunE = func(c *cobra.Command, args []string) (err error) {
		progress := newProgressLine(c.ErrOrStderr())
		job := backup.RestoreJob{
			Snapshot:     *id,
			Note:         progress.printNote,
			Ask:          newRestorePrompt(c),
			Confirm:      *confirm,
			ReplaceEmpty: *replace,
			Progress:     func(written int64) { progress.show(cluster.FormatBytes(written) + " written") },
			Access: func(ctx context.Context) (admin.BackupAccess, error) {
				return collectBackupAccess(ctx, c, *passwordFile, nil, false)
			},
		}
		job.Repository, err = backup.ParseRepository("--from", *repository)
		if err != nil {
			return err
		}

		var missingFromClient *admin.Client
		if c.Flags().Changed("missing-from") {
			if missingFromClient, job.MissingFrom, err = x.resolveRealPath(c, *missingFrom); err != nil {
				return err
			}
		}

		job.Client, job.Dir, err = x.resolveRealPath(c, args[0])
		if err != nil {
			return err
		}
		if missingFromClient != nil && missingFromClient.Data() != job.Client.Data() {
			return fault.New("--missing-from", fault.Invalid, "it must be in the same mount as DIR")
		}

		doc, err := backup.Restore(c.Context(), job)
		progress.clear()
		if err != nil && fault.NextStep(err) == "" {
			return locate.HintIfNotRunning(job.Client, err)
		} else if err != nil {
			return err
		}

		// These two answers are only for the text.
		status, _ := job.Client.Status(c.Context())
		backups, _ := job.Client.Backups(c.Context())
		destination := args[0]
		if !x.PathInMount { // the argument was a path within the drive
			destination = filepath.Join(status.Self.Mount, job.Dir)
		}
		return x.printResult(c, doc, func(w io.Writer) {
			if missingFromClient != nil && doc.Files == 0 {
				fmt.Fprintln(w, "nothing to restore; --snapshot compares an earlier run, which restic snapshots lists")
				return
			} else if missingFromClient != nil {
				fmt.Fprintln(w, backup.MissingText(doc.Files, destination))
				return
			}

			fmt.Fprintf(w, "restored %s from the backup of %s, with the settings of %s\n", cli.Printable(destination),
				doc.Taken.Local().Format(time.DateTime), cli.Count(len(doc.Settings), "folder"))
			if len(doc.Exclude) > 0 {
				fmt.Fprintln(w, "the backup has left out:", backup.PatternsText(doc.Exclude))
			}
			if doc.EverySeconds > 0 && !usesRepository(backups, admin.Path(job.Repository)) {
				fmt.Fprintf(w, "to resume the backups: %s backup run %s --to %s --every %s%s\n",
					locate.AdminCommand(status), cli.ShellQuote(destination), cli.ShellQuote(string(job.Repository)),
					trash.FormatRetention(meta.TrashRetention(doc.EverySeconds)), formatBackupFlags(doc.Options))
			}
		})
	}
	return c
}

// resolveRealPath is ResolvePath after following links, which backups and restores do not.
func (x *app) resolveRealPath(c *cobra.Command, dir string) (*admin.Client, string, error) {
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	return x.ResolvePath(c, dir)
}

// newRestorePrompt returns a backup.RestoreJob.Ask.
func newRestorePrompt(c *cobra.Command) func(context.Context, string) (string, error) {
	if cli.TerminalOf(c.InOrStdin()) == nil {
		return nil
	}
	return func(ctx context.Context, question string) (string, error) {
		if answer, ok := cli.Prompt(ctx, c, question); ok {
			return answer, nil
		}
		return "", cli.Hint(fault.New("backup restore", fault.Canceled, "nothing was restored"), "repeat the command")
	}
}

func formatBackupFlags(opts backup.Options) (text string) {
	if opts.At != "" {
		text += " --at " + cli.ShellQuote(opts.At)
	}
	if opts.Keep > 0 {
		text += fmt.Sprint(" --keep ", opts.Keep)
	}
	for _, pattern := range opts.Exclude {
		text += " --exclude " + cli.ShellQuote(pattern)
	}
	return text
}

// usesRepository reports whether the drive already makes backups to a repository. A second schedule would store the
// restored copy there as the newest run.
func usesRepository(list admin.Backups, repository admin.Path) bool {
	return slices.ContainsFunc(list.Backups, func(b admin.Backup) bool {
		return b.Repository == repository && b.EverySeconds > 0
	})
}
