package synccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/copying/syncer"
	"dfs/cmd/internal/host/systemd"
	"dfs/fs/synced"
	"dfs/net/fault"
)

func withSubcommands(c *cobra.Command, progress ProgressLineFactory) *cobra.Command {
	return cli.Group(c, addCmd(progress), listCmd(progress), runCmd(progress), resumeCmd(progress), removeCmd(progress))
}

// syncCommandContext is one run of a command.
type syncCommandContext struct {
	*cobra.Command
	store    syncer.FolderStore
	progress ProgressLineFactory
}

func withSyncContext(
	progress ProgressLineFactory, run func(c syncCommandContext, args []string) error,
) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		store, err := syncer.UserStore()
		if err != nil {
			return err
		}
		return run(syncCommandContext{c, store, progress}, args)
	}
}

// DrivePathOf returns the path in the mount that belongs to an absolute path in a synced folder of this user, or "".
func DrivePathOf(local string) string {
	store, err := syncer.UserStore()
	if err != nil {
		return ""
	}
	folders, _ := store.Folders() // dfsctl sync list tells of unreadable ones
	for _, f := range folders {
		if below, err := filepath.Rel(f.Local, local); err == nil && filepath.IsLocal(below) {
			return filepath.Join(f.Drive, below)
		}
	}
	return ""
}

// findFolder returns the folder that has dir as one of its sides.
func (c syncCommandContext) findFolder(dir string) (syncer.FolderConfig, error) {
	folders, readErr := c.store.Folders()
	abs, err := filepath.Abs(dir)
	// The second may wait for the drive.
	for _, spelling := range []func(string) string{filepath.Clean, resolveSymlinks} {
		for _, f := range folders {
			if path := spelling(abs); dir != "" && (path == f.Local || path == f.Drive) {
				return f, nil
			}
		}
	}
	return syncer.FolderConfig{}, cmp.Or(err, readErr,
		cli.Hint(fault.New("sync", fault.NotExist, "%q is not a synced folder of this user", dir), "dfsctl sync list"))
}

func listCmd(progress ProgressLineFactory) *cobra.Command {
	c := &cobra.Command{
		Use:   "list [DIR]",
		Short: "list your synced folders, with unsent files and conflicts",
		Long: `List your synced folders, or only DIR, with advice on each problem.

A folder is in one of these states:
  equal    Both sides have the same files.
  copying  dfs is scanning for changes or copying them.
  waiting  Some files cannot be copied now. All others are in sync.
  offline  The drive is unreachable. Changes are copied when it returns.
  paused   Removals, or all changes, wait until you decide with dfsctl sync resume.
  stopped  Neither the service nor dfsctl sync run is running.`,
		Args: cobra.MaximumNArgs(1),
	}

	wait := c.Flags().Bool("wait", false, "compare all files now, and wait for the copies; exit code 6 unless equal")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "how long to wait (default, or 0: forever)")
	c.RunE = withSyncContext(progress, func(c syncCommandContext, args []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		if waitLimit > 0 {
			ctx, cancel := context.WithTimeout(c.Context(), waitLimit)
			defer cancel()
			c.SetContext(ctx)
		}

		folders, readErr := c.store.Folders()
		if len(args) == 1 {
			f, err := c.findFolder(args[0])
			if err != nil {
				return err
			}
			folders = []syncer.FolderConfig{f}
			readErr = nil
		}

		return cmp.Or(readErr, c.printReports(folders, *wait, func(f syncer.FolderConfig) (syncer.FolderStatus, error) {
			if *wait && c.store.HasSyncer(f) {
				return c.settle(f, syncer.NoDecision)
			}
			return c.store.Report(c.Context(), f), nil
		}))
	})
	return c
}

func runCmd(progress ProgressLineFactory) *cobra.Command {
	c := &cobra.Command{
		Use:   "run",
		Short: "sync your folders in the foreground, without systemd",
		Args:  cobra.NoArgs,
	}
	once := c.Flags().Bool("once", false, "sync once and exit; exit code 6 if the sides still differ")
	c.RunE = withSyncContext(progress, func(c syncCommandContext, _ []string) error {
		if *once {
			folders, readErr := c.store.Folders()
			return cmp.Or(readErr, c.settleAll(syncer.NoDecision, folders...))
		}
		log := cli.NewLog(slog.LevelInfo)
		if cli.WantsJSON(c.Command) {
			log = slog.New(slog.NewJSONHandler(c.OutOrStdout(), nil)).With("schema", admin.Schema)
		}
		return c.store.Run(c.Context(), log, func() { systemd.Notify(os.Getenv("NOTIFY_SOCKET"), "READY=1") })
	})
	return c
}

func resumeCmd(progress ProgressLineFactory) *cobra.Command {
	c := &cobra.Command{
		Use:   "resume DIR",
		Short: "resume a paused folder, with --keep or --delete",
		Long: `Resume syncing a paused folder. If the folder is not paused, just copy its changes.

A folder pauses if either side is missing, was replaced or has reverted to an earlier state, or if most of its files
would be removed or emptied. "dfsctl sync list" shows the reason.`,
		Example: "  dfsctl sync resume ~/Documents --keep",
		Args:    cobra.ExactArgs(1),
	}

	keep := c.Flags().Bool("keep", false, "copy missing files to each side, and remove nothing")
	remove := c.Flags().Bool("delete", false, "remove the files on the other side too")
	c.RunE = withSyncContext(progress, func(c syncCommandContext, args []string) error {
		if *keep == *remove {
			return cli.Hint(fault.New("sync resume", fault.Invalid, "give either --keep or --delete"),
				"dfsctl sync resume %s --keep, which removes nothing", cli.ShellQuote(args[0]))
		}

		f, err := c.findFolder(args[0])
		if err != nil {
			return err
		}
		if *remove {
			return c.settleAll(syncer.Delete, f)
		}
		return c.settleAll(syncer.Keep, f)
	})
	return c
}

func removeCmd(progress ProgressLineFactory) *cobra.Command {
	return &cobra.Command{
		Use:   "remove DIR",
		Short: "stop syncing a folder; your files stay on both sides",
		Args:  cobra.ExactArgs(1),
		RunE:  withSyncContext(progress, syncCommandContext.remove),
	}
}

func (c syncCommandContext) remove(args []string) error {
	f, err := c.findFolder(args[0])
	if err != nil {
		return err
	}

	lock, err := c.store.Lock()
	if err != nil {
		return err
	}
	defer lock.Release()

	lastStatus := c.store.Report(c.Context(), f)
	cleared, err := c.store.Remove(c.Context(), f)
	if err != nil {
		return err
	}

	stateDir := filepath.Join(f.Local, synced.StateDir)

	// Remove deletes only an empty directory, so this error means that earlier versions are left in it.
	hasOld := errors.Is(os.Remove(stateDir), fs.ErrExist)
	doc := map[string]any{"schema": admin.Schema, "folder": lastStatus, "cleared": cleared}
	err = cli.PrintResult(c.Command, doc, func(w io.Writer) {
		fmt.Fprintf(w, "%s is no longer synced; its files stay, and so do those in %s\n", displayPath(f.Local),
			displayPath(f.Drive))
		if lastStatus.State != synced.Equal {
			fmt.Fprintf(w, "It was %s, so each side may have changes that the other lacks.\n", lastStatus.State)
		}
		if !cleared {
			fmt.Fprintf(w, "Files whose names begin with %s may be left on both sides.\n", synced.StateDir)
		} else if hasOld {
			fmt.Fprintf(w, "You may delete %s, which has earlier versions of files.\n", displayPath(stateDir))
		}
	})

	if remaining, readErr := c.store.Folders(); len(remaining) == 0 && readErr == nil {
		err = cmp.Or(err, removeService(c.Context(), c.store))
	}
	return err
}
