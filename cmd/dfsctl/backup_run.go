package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/copying/backup"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) backupRunCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "run DIR",
		Short: "back up a directory now, or regularly with --every",
		Long: `Take a snapshot of DIR and copy it to the repository. The first run creates the repository, and
later runs read only new and changed files.

With --every, this peer stores the password and keys and repeats the backup, even after restarts. --keep then removes
older scheduled runs from the repository. A run that starts the schedule or uses --resume-retention counts as
scheduled. Other manual runs are never removed.

After a machine is lost, the first run to its repository offers to restore the files that exist only in the backup.
Without a terminal or --restore-missing, it prints the command to do so.

The password comes from --password-file, restic's variables such as RESTIC_PASSWORD, the backup's schedule, or the
terminal. S3 keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.`,
		Example: `  dfsctl backup run ~/dfs --to /mnt/usb/dfs
  dfsctl backup run ~/dfs/photos --to s3:https://s3.example.com/bucket --every 24h --at 03:00 --keep 30`,
		Args: cobra.ExactArgs(1),
	}

	repository := peerconf.PathFlag(c.Flags(), "to", "",
		"repository: a directory, s3:https://HOST/BUCKET, or another restic backend")
	interval := c.Flags().String("every", "", "repeat at this interval, such as 24h or 7d; off ends the schedule")
	timeOfDay := c.Flags().String("at", "", "repeat at this time of day, such as 03:00 or 3am; off: any time")
	human.Duration.OrOff("off").ApplyTo(c.Flags(), "every")
	human.TimeOfDay.OrOff("off").ApplyTo(c.Flags(), "at")
	keep := c.Flags().String("keep", "", "number of scheduled runs to keep, or forever")
	resume := c.Flags().Bool("resume-retention", false, "confirm that no file is missing, so that --keep applies again")
	passwordFile := peerconf.PathFlag(c.Flags(), "password-file", "", "a file with the password of the repository")
	create := c.Flags().Bool("create", false, "create a missing repository, even if its disk seems absent")
	exclude := c.Flags().StringArray("exclude", nil,
		"from now on, skip a name such as '*.iso' or a path in DIR such as /films; repeatable; '': nothing")
	restore := c.Flags().Bool("restore-missing", false, "after a loss, first restore files that only the backup has")

	c.RunE = func(c *cobra.Command, args []string) (err error) {
		job := backup.Job{Create: *create, Resume: *resume, PasswordFile: backup.PasswordFile(*passwordFile)}
		job.Repository, err = backup.ParseRepository("--to", *repository)
		if err != nil {
			return err
		}

		if c.Flags().Changed("every") {
			job.Every, err = parseInterval(*interval)
			if err != nil {
				return err
			}
		}
		if c.Flags().Changed("at") {
			job.At, err = backup.ParseAt(*timeOfDay)
			if err != nil {
				return err
			}
		}
		if c.Flags().Changed("keep") {
			job.Keep, err = backup.ParseKeep(*keep)
			if err != nil {
				return err
			}
		}
		if c.Flags().Changed("exclude") {
			job.Exclude = *exclude
		}
		if c.Flags().Changed("restore-missing") {
			job.RestoreMissing = restore
		}

		job.Client, job.Dir, err = x.resolveRealPath(c, args[0])
		if err != nil {
			return err
		}
		job.Access = func(ctx context.Context, stored *admin.BackupAccess, unchecked bool) (admin.BackupAccess, error) {
			return collectBackupAccess(ctx, c, *passwordFile, stored, unchecked)
		}

		progress := newProgressLine(c.ErrOrStderr())
		job.Progress = func(p admin.BackupProgress) { progress.show(formatBackupProgress(p)) }
		job.Restoring = func(written int64) { progress.show(cluster.FormatBytes(written) + " written") }
		job.Note = progress.printNote
		job.Ask = newRestorePrompt(c)

		doc, err := backup.Run(c.Context(), job)
		progress.clear()
		if err != nil && fault.NextStep(err) == "" {
			return locate.HintIfNotRunning(job.Client, err)
		} else if err != nil {
			return err
		}
		return x.printResult(c, doc, func(w io.Writer) { printBackupResult(w, doc) })
	}
	return c
}

// parseInterval reads the interval of a schedule. "off" is 0.
func parseInterval(text string) (*time.Duration, error) {
	word := strings.ToLower(strings.TrimSpace(text))
	if same, ok := map[string]string{
		"off":     "0",
		"never":   "0",
		"hour":    "1h",
		"hourly":  "1h",
		"day":     "1d",
		"daily":   "1d",
		"week":    "1w",
		"weekly":  "1w",
		"month":   "1mo",
		"monthly": "1mo",
		"year":    "1y",
		"yearly":  "1y",
	}[word]; ok {
		text = same
	}
	d, err := human.ParseDuration(text)
	if err == nil && d != 0 && (d < backups.IntervalMin || d > backups.IntervalMax) {
		err = fault.New("--every", fault.Invalid, "%q: write a time between a second and a year, or off", text)
	}
	return &d, err
}

// collectBackupAccess collects the secrets for a repository. New ones replace those that the schedule has stored.
func collectBackupAccess(
	ctx context.Context, c *cobra.Command, passwordFile string, stored *admin.BackupAccess, unchecked bool,
) (access admin.BackupAccess, err error) {
	if stored != nil {
		access = *stored
	}
	access.Env = backup.StorageEnv(access.Env, os.Environ())
	if path, err := backup.FindProgram(""); err == nil {
		access.Program = path
	} else if access.Program == "" {
		return access, err
	}

	given, err := backup.ReadPassword(ctx, passwordFile)
	switch {
	case given != nil:
		access.Password = given
	case err == nil && access.Password == nil:
		access.Password, err = promptRepoPassword(ctx, c, unchecked)
	}
	return access, err
}

// promptRepoPassword reads the password of a repository from the terminal.
func promptRepoPassword(ctx context.Context, c *cobra.Command, askTwice bool) ([]byte, error) {
	if cli.TerminalOf(c.InOrStdin()) == nil {
		return nil, cli.Hint(fault.New("backup", fault.Invalid, "the repository needs a password"),
			"add --password-file FILE, or set RESTIC_PASSWORD")
	}
	return cli.PromptPassword(ctx, c, "backup", "password of the repository: ", askTwice)
}

func formatBackupProgress(p admin.BackupProgress) string {
	if p.Files == 0 {
		return "preparing"
	}
	text := fmt.Sprintf("%.0f %%, %s of %s, %d of %d files", 100*float64(p.BytesDone)/float64(max(1, p.Bytes)),
		cluster.FormatBytes(p.BytesDone), cluster.FormatBytes(p.Bytes), p.FilesDone, p.Files)
	if p.SecondsLeft > 0 {
		text += ", " + backups.FormatAge(float64(p.SecondsLeft)) + " left"
	}
	return text
}

func printBackupResult(w io.Writer, r backup.Result) {
	fmt.Fprintf(w, "backed up %s to %s: %s, %s; %d read, %s added\n", cli.Printable(string(r.Path)),
		cli.Printable(string(r.Repository)), cli.Count(int(r.Files), "file"), cluster.FormatBytes(r.Bytes), r.FilesRead,
		cluster.FormatBytes(r.AddedBytes))
	if r.EverySeconds > 0 {
		fmt.Fprintf(w, "this peer repeats it at intervals of %s; dfsctl backup remove %s ends that\n",
			clock.InWords(backups.FormatAge(r.EverySeconds)), r.ID)
	}
	if rules := formatBackupRules(r.BackupRules); rules != "" {
		fmt.Fprintln(w, "it", rules)
	}
	if len(r.Exclude) > 0 {
		fmt.Fprintln(w, "it leaves out:", backup.PatternsText(r.Exclude))
	}
	if r.Removed > 0 {
		fmt.Fprintln(w, "removed", cli.Count(r.Removed, "old run"), "from the repository")
	}
}
