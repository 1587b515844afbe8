package synccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/syncer"
	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/synced"
	"dfs/fs/synced/folder"
	"dfs/net/cluster"
)

// addSyncedFolderCommand is one run of dfsctl sync add.
type addSyncedFolderCommand struct {
	syncCommandContext
	ignore                    []string
	dryRun, noService, noWait bool
	skipPrompts, private      bool

	doc struct {
		Schema  int                   `json:"schema"`
		Plan    *synced.SyncPreview   `json:"plan,omitempty"` // absent if the folder keeps its settings
		Readers *folderReadAccessPlan `json:"readers,omitempty"`
		Folder  syncer.FolderStatus   `json:"folder,omitzero"`
		Service string                `json:"service,omitempty"`
		Note    string                `json:"note,omitempty"` // for people: what keeps the folder equal
	}
}

func addCmd(progress ProgressLineFactory) *cobra.Command {
	c := &cobra.Command{
		Use:   "add LOCAL DRIVE",
		Short: "keep a local directory in sync with one on the drive",
		Long: `Keep the local directory LOCAL in two-way sync with the directory DRIVE in the mount, so that you
can work offline.

The command shows its plan, creates either directory if it is missing, and copies the files in both directions without
deleting any. It also installs a user service that keeps them in sync. If some files cannot be copied yet, it exits
with code 6. Run add again to replace the whole --ignore list, or to reinstall the service.

If only you can enter LOCAL, a newly created DRIVE is private too, unless it is in a shared folder. An existing DRIVE
becomes private only if you pass --private or agree at the prompt.

A file is copied when it is closed. If it has changed on both sides, the local file is renamed to NAME.conflict-N.EXT.
LOCAL is not encrypted. Do not keep multi-file databases in it, other than SQLite and git.`,
		Example: "  dfsctl sync add ~/Documents ~/dfs/Documents --ignore node_modules",
		Args:    cobra.ExactArgs(2),
	}

	var a addSyncedFolderCommand
	c.Flags().StringArrayVar(&a.ignore, "ignore", nil,
		"on both sides, ignore a name like '*.o', or a path like photos/raw or 'src/**/tmp'; may be repeated")
	c.Flags().BoolVar(&a.skipPrompts, "yes", false, "do not ask before copying files that were ignored until now")
	c.Flags().BoolVar(&a.private, "private", false,
		"make DRIVE private; --private=false leaves it open even if LOCAL is private")
	c.Flags().BoolVar(&a.dryRun, "dry-run", false, "only show the plan")
	c.Flags().BoolVar(&a.noService, "no-service", false, "install no service; use dfsctl sync run")
	c.Flags().BoolVar(&a.noWait, "no-wait", false, "return before the files are copied")

	c.RunE = withSyncContext(progress, func(c syncCommandContext, args []string) error {
		a.syncCommandContext = c
		a.doc.Schema = admin.Schema
		return a.run(args[0], args[1])
	})
	return c
}

func (a *addSyncedFolderCommand) run(local, drive string) error {
	f, err := a.register(local, drive)
	if err != nil {
		return err
	}
	if a.dryRun {
		return cli.PrintResult(a.Command, a.doc, func(w io.Writer) { fmt.Fprintln(w, "nothing was changed") })
	}

	a.doc.Service, a.doc.Note = ensureService(a.Context(), a.store, !a.noService)
	if a.noWait {
		a.doc.Folder = a.store.Report(a.Context(), f)
		if a.doc.Folder.State == syncer.Stopped && a.store.HasSyncer(f) { // its syncer is starting
			a.doc.Folder.PairReport = synced.PairReport{State: synced.Copying}
		}
	} else {
		a.doc.Folder, err = a.settle(f, syncer.NoDecision)
		if err != nil {
			return err
		}
	}

	a.doc.Folder = a.withExposedPaths(f, a.doc.Folder)
	err = cli.PrintResult(a.Command, a.doc, func(w io.Writer) {
		printReport(w, a.doc.Folder)
		fmt.Fprintln(w, a.doc.Note)
	})
	if err == nil && !a.noWait && isUnequal(a.doc.Folder) {
		return cli.SilentExitCode(cli.Degraded)
	}
	return err
}

// register checks the folders, shows the plan, and stores the settings.
func (a *addSyncedFolderCommand) register(local, drive string) (f syncer.FolderConfig, err error) {
	mounts, err := mounttab.Mounts()
	if err != nil {
		return f, err
	}
	if f, err = resolveFolder(local, drive, mounts, a.store); err != nil {
		return f, err
	}

	f.ID = synced.NewID()
	f.Ignore = patternsFor(f, a.ignore)
	f.Open = a.Flags().Changed("private") && !a.private
	if _, err := synced.New(f.Options()); err != nil {
		return f, cli.WithExitCode(err, cli.Usage)
	}

	lock, err := a.store.Lock()
	if err != nil {
		return f, err
	}
	defer lock.Release()

	others, err := a.store.Folders()
	if err != nil {
		return f, err
	}

	// Adding the same two folders again changes their settings.
	for _, other := range others {
		if other.Local == f.Local && other.Drive == f.Drive {
			if other, err = a.changeAccess(other, f.Open); err != nil {
				return f, err
			}
			return a.changePatterns(other, f.Ignore)
		}
		if err := checkOverlap(f, other); err != nil {
			return f, err
		}
	}

	return f, a.addNewFolder(f)
}

func (a *addSyncedFolderCommand) addNewFolder(f syncer.FolderConfig) error {
	if err := f.CheckDaemon(a.Context()); err != nil {
		return err
	}
	missingDir, mode, err := checkFolders(f)
	if err != nil {
		return err
	}

	a.doc.Plan, err = a.preview(f, missingDir)
	if err != nil {
		return err
	}
	a.doc.Readers, err = a.planAccess(f, missingDir, mode, a.doc.Plan.ClosedHere)
	if err != nil {
		return err
	}

	if !cli.WantsJSON(a.Command) {
		err = cli.PrintResult(a.Command, nil, func(w io.Writer) {
			printPlan(w, f, missingDir, a.doc.Plan)
			a.doc.Readers.print(w)
		})
	}
	if err != nil || a.dryRun {
		return err
	}

	if err := a.makeFoldersPrivate(a.doc.Readers); err != nil {
		return err
	}
	if missingDir != "" {
		if err := os.Mkdir(missingDir, a.doc.Readers.mode); err != nil && !errors.Is(err, fs.ErrExist) {
			return errUnusableDir(missingDir, err)
		}
	}

	return a.store.Add(a.Context(), f)
}

// preview lets an empty directory stand in for a missing folder.
func (a *addSyncedFolderCommand) preview(f syncer.FolderConfig, missingDir string) (*synced.SyncPreview, error) {
	emptyDir, err := os.MkdirTemp(a.store.Dir(), "empty")
	if err != nil {
		return nil, err
	}
	defer os.Remove(emptyDir)

	opts := f.Options()
	switch missingDir {
	case f.Local:
		opts.Local = folder.Local(emptyDir)
	case f.Drive:
		opts.Drive = folder.Local(emptyDir)
	}
	return a.comparePair(opts, (*synced.FolderPair).Preview)
}

func (a *addSyncedFolderCommand) comparePair(opts synced.Options,
	preview func(*synced.FolderPair, context.Context) (synced.SyncPreview, error)) (*synced.SyncPreview, error) {
	pair, err := synced.New(opts)
	if err != nil {
		return nil, err
	}

	show, remove := a.progress(a.ErrOrStderr())
	defer remove()
	show("comparing both folders")
	plan, err := preview(pair, a.Context())
	return &plan, cmp.Or(err, a.Context().Err())
}

func printPlan(w io.Writer, f syncer.FolderConfig, missingDir string, plan *synced.SyncPreview) {
	fmt.Fprintf(w, "plan for %s <-> %s, which deletes nothing:\n", displayPath(f.Local), displayPath(f.Drive))
	if missingDir != "" {
		fmt.Fprintf(w, "  create:\t%s\n", displayPath(missingDir))
	}
	printAmounts(w, plan)
	fmt.Fprintf(w, "  equal already:\t%s\n", cli.Count(plan.Equal, "file"))
	printNames(w, "differs", plan.Conflicts)
	if len(plan.Conflicts) > 0 {
		fmt.Fprintln(w, "    the drive's version keeps the name, and the local one becomes a conflict copy")
	}
	printStuckPaths(w, plan.Stuck)
}

func printAmounts(w io.Writer, plan *synced.SyncPreview) {
	for _, m := range plan.Ignored {
		fmt.Fprintf(w, "  ignored:\t%s matches %s\n", cli.Printable(m.Pattern), cli.Count(m.Files, "file"))
	}
	amount := func(a synced.FileCount) string {
		return cli.Count(a.Files, "file") + ", " + cluster.FormatBytes(a.Bytes)
	}
	fmt.Fprintf(w, "  to the drive:\t%s\n  to this machine:\t%s\n", amount(plan.Upload), amount(plan.Download))
}
