package synccmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/syncer"
	"dfs/fs/synced"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// namesShownMax limits each list of names for people.
const namesShownMax = 20

// printReports prints a report of each folder.
func (c syncCommandContext) printReports(
	folders []syncer.FolderConfig, mustBeEqual bool, report func(syncer.FolderConfig) (syncer.FolderStatus, error),
) error {
	reports := []syncer.FolderStatus{}
	for _, f := range folders {
		r, err := report(f)
		if err != nil {
			return err
		}
		reports = append(reports, c.withExposedPaths(f, r))
	}

	err := cli.PrintResult(c.Command, map[string]any{"schema": admin.Schema, "folders": reports}, func(w io.Writer) {
		if len(reports) == 0 {
			fmt.Fprintln(w, "no folder is synced; to begin: dfsctl sync add LOCAL DRIVE")
		}
		for _, r := range reports {
			printReport(w, r)
		}
	})
	if err == nil && mustBeEqual && slices.ContainsFunc(reports, isUnequal) {
		return cli.SilentExitCode(cli.Degraded)
	}
	return err
}

func isUnequal(r syncer.FolderStatus) bool { return r.State != synced.Equal }

func (c syncCommandContext) settleAll(decision syncer.PausedSyncUserChoice, folders ...syncer.FolderConfig) error {
	return c.printReports(folders, true, func(f syncer.FolderConfig) (syncer.FolderStatus, error) {
		return c.settle(f, decision)
	})
}

// settle is FolderStore.Settle with a line of progress.
func (c syncCommandContext) settle(
	f syncer.FolderConfig, decision syncer.PausedSyncUserChoice,
) (syncer.FolderStatus, error) {
	ctx, stop := context.WithCancel(c.Context())
	var progressWG sync.WaitGroup
	defer progressWG.Wait()
	defer stop()
	progressWG.Go(func() { c.showProgress(ctx, f) })

	r, err := c.store.Settle(ctx, f, decision)
	if err == nil || ctx.Err() == nil {
		return r, err
	}
	next := "dfsctl sync run --once goes on from here"
	if c.store.HasSyncer(f) {
		next = "the copying goes on; dfsctl sync list shows it"
	}
	return r, cli.Hint(fault.New("sync", fault.KindOfContext(ctx), "%s is not equal yet", displayPath(f.Local)), "%s",
		next)
}

func (c syncCommandContext) showProgress(ctx context.Context, f syncer.FolderConfig) {
	show, remove := c.progress(c.ErrOrStderr())
	defer remove()

	var began time.Time
	var bytesAtStart int64 // bytes that were done then
	for clock.Sleep(ctx, cli.ProgressInterval) {
		r := c.store.Report(ctx, f)
		if began.IsZero() || r.Total.Files == 0 || r.Done.Bytes < bytesAtStart {
			began = time.Now()
			bytesAtStart = r.Done.Bytes
		}
		line := formatProgress(r)
		if left := r.Total.Bytes - r.Done.Bytes; left > 0 {
			line += "  " + cli.ProgressLine(r.Total.Bytes-bytesAtStart, left, time.Since(began))
		}
		show(line)
	}
}

func formatProgress(r syncer.FolderStatus) string {
	if r.Total.Files == 0 {
		return "looking for changes"
	}
	return fmt.Sprintf("%d of %s, %s of %s", r.Done.Files, cli.Count(r.Total.Files, "file"),
		cluster.FormatBytes(r.Done.Bytes), cluster.FormatBytes(r.Total.Bytes))
}

func printReport(w io.Writer, r syncer.FolderStatus) {
	detail := r.Reason
	switch r.State {
	case synced.Equal:
		detail = cli.Count(r.Files, "file")
	case synced.Copying:
		detail = formatProgress(r)
	case synced.Waiting:
		detail = cli.Count(r.StuckCount, "unsent file")
	}

	fmt.Fprintf(w, "%s <-> %s is %s: %s\n", displayPath(r.Local), displayPath(r.Drive), r.State, detail)
	if r.Cure != "" {
		fmt.Fprintf(w, "  next: %s\n", r.Cure)
	}
	if r.Note != "" {
		fmt.Fprintf(w, "  note: %s\n", r.Note)
	}

	printExposedPaths(w, r.FolderConfig, r.Exposed)
	printOldVersions(w, r.Old)
	printNames(w, "ignored", r.Ignore)
	printStuckPaths(w, r.Stuck)
	printNames(w, "conflict", r.Conflicts)
	if len(r.Conflicts) > 0 {
		fmt.Fprintln(w, "    next: compare such a copy with the file next to it, then remove or rename the copy")
		fmt.Fprintln(w, "          in the copy of a repository with linked work trees, first run: git worktree repair")
	}
}

func printOldVersions(w io.Writer, old synced.OldVersionsReport) {
	if old.TrimmedOn != "" {
		fmt.Fprintf(w, "  note: %s/old may take a tenth of the free space, so it dropped earlier versions on %s\n",
			synced.StateDir, old.TrimmedOn)
	}
	printNames(w, "kept", old.Changed)
	if len(old.Changed) > 0 {
		fmt.Fprintln(w, "    a program has changed such an earlier version, so it neither travels nor expires\n"+
			"    next: move it out, or delete it")
	}
}

// printStuckPaths prints each reason and its cure once, after its files.
func printStuckPaths(w io.Writer, stuck []synced.StuckPath) {
	var kinds []synced.StuckPath
	names := map[synced.StuckPath][]string{}
	for _, s := range stuck {
		kind := synced.StuckPath{Reason: s.Reason, Cure: s.Cure, Skipped: s.Skipped}
		names[kind] = append(names[kind], s.Path)
		if len(names[kind]) == 1 {
			kinds = append(kinds, kind)
		}
	}

	for _, kind := range kinds {
		label := "unsent"
		if kind.Skipped {
			label = "skipped"
		}
		printNames(w, label, names[kind])
		fmt.Fprintf(w, "    %s\n    next: %s\n", kind.Reason, kind.Cure)
	}
}

func printNames(w io.Writer, label string, names []string) {
	for _, name := range names[:min(len(names), namesShownMax)] {
		fmt.Fprintf(w, "  %s: %s\n", label, cli.Printable(name))
	}
	if more := len(names) - namesShownMax; more > 0 {
		fmt.Fprintf(w, "  %s: --json lists %d more\n", label, more)
	}
}
