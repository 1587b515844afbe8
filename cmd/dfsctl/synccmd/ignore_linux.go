package synccmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/syncer"
	"dfs/fs/synced"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// patternsFor returns the list to store. A path that leads into the folder through ~ or a link gets its plain form too.
func patternsFor(f syncer.FolderConfig, given []string) (list []string) {
	for _, pattern := range given {
		if pattern == "" {
			continue
		}
		list = append(list, pattern)
		absPath := filepath.Clean(pattern)
		if rest, ok := strings.CutPrefix(pattern, "~/"); ok {
			absPath = filepath.Join(os.Getenv("HOME"), rest)
		}
		if !filepath.IsAbs(absPath) {
			continue
		}
		absPath = filepath.Join(resolveSymlinks(filepath.Dir(absPath)), filepath.Base(absPath))
		if isInsideFolder(f, absPath) && absPath != filepath.Clean(pattern) && !slices.Contains(given, absPath) {
			list = append(list, absPath)
		}
	}
	return list
}

func isInsideFolder(f syncer.FolderConfig, path string) bool {
	return fspath.IsWithin(path, f.Local) || fspath.IsWithin(path, f.Drive)
}

// changePatterns replaces the patterns of a folder. It needs the drive only for the plan.
func (a *addSyncedFolderCommand) changePatterns(old syncer.FolderConfig, ignore []string) (syncer.FolderConfig, error) {
	if !a.Flags().Changed("ignore") || (slices.Equal(old.Ignore, ignore) && !a.dryRun) {
		return old, nil
	}

	f := old
	f.Ignore = ignore
	dropped := slices.DeleteFunc(slices.Clone(old.Ignore), func(p string) bool { return slices.Contains(ignore, p) })

	plan, previewErr := a.comparePair(f.Options(),
		func(p *synced.FolderPair, ctx context.Context) (synced.SyncPreview, error) {
			return p.PreviewChange(ctx, old.Ignore)
		})
	if previewErr == nil {
		a.doc.Plan = plan
		a.doc.Readers, previewErr = a.planAccess(f, "", 0, nil)
	}

	err := a.Context().Err()
	if err == nil && !cli.WantsJSON(a.Command) {
		err = cli.PrintResult(a.Command, nil, func(w io.Writer) {
			printChange(w, f, dropped, plan, previewErr)
			if previewErr == nil {
				a.doc.Readers.print(w)
			}
		})
	}

	if err != nil || a.dryRun {
		return old, err
	}
	if len(dropped) > 0 && (previewErr != nil || len(plan.Unignored) > 0) &&
		!a.confirm("Sync the files that were ignored until now?") {
		return old, cmp.Or(a.Context().Err(), cli.Hint(fault.New(addOp, fault.Refused, "nothing was changed"),
			"a new list replaces the old one, so repeat each --ignore that should stay"))
	}
	return f, a.store.Change(a.Context(), f)
}

func printChange(w io.Writer, f syncer.FolderConfig, dropped []string, plan *synced.SyncPreview, previewErr error) {
	fmt.Fprintf(w, "plan for %s <-> %s; the new list deletes nothing:\n", displayPath(f.Local), displayPath(f.Drive))
	for _, pattern := range dropped {
		fmt.Fprintf(w, "  no longer ignored:\t%s\n", cli.Printable(pattern))
	}
	if previewErr != nil {
		fmt.Fprintf(w, "  the files cannot be counted now: %s\n", fault.Text(previewErr))
		return
	}
	printAmounts(w, plan)
	printNames(w, "begins to travel", plan.Unignored)
	printNames(w, "differs", plan.Conflicts)
}

func (a *addSyncedFolderCommand) canPrompt() bool {
	in, ok := a.InOrStdin().(*os.File)
	return !a.skipPrompts && !cli.WantsJSON(a.Command) && ok && cli.IsTerminal(in)
}

// confirm asks a person at a terminal. Scripts are not asked.
func (a *addSyncedFolderCommand) confirm(question string) bool {
	return !a.canPrompt() || cli.Confirm(a.Command, question)
}
