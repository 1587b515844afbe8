package historycmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// Values of admin.SkippedFile.Cause.
const (
	causeMoved       = "moved"
	causeDropped     = "dropped"
	causeOtherTime   = "other-time"
	causeOtherFolder = "other-folder"
	causeDenied      = "denied"
	causeChanged     = "changed"
	causeRoom        = "room"
	causeTaken       = "taken"
	causeReaders     = "readers"
)

// restoreFromBestSource is a restore without a time or an ID.
func (r versionRestoreCommand) restoreFromBestSource() error {
	sources, err := r.Client.Sources(r.cmd.Context(), r.req)
	switch {
	case err != nil:
		return err
	case sources.Missing:
		return r.restoreMissing(sources)
	case sources.Type == "directory":
		return r.promptForTime(sources)
	}
	return r.promptForVersion()
}

// restoreMissing brings a path back. If it was only moved, an older copy would stand in the way of moving it back.
func (r versionRestoreCommand) restoreMissing(sources admin.Sources) error {
	if r.req.To == "" || sources.Type == "" {
		if e := findInDesktopTrash(r.DrivePath); e != nil &&
			(sources.Trash == nil || sources.Move != nil || e.Time.After(sources.Trash.Replaced)) {
			return errInDesktopTrash(r.DrivePath, e, cli.Degraded)
		}
		if sources.Move != nil && !sources.Move.Removed {
			doc := r.newResult(sources)
			return r.finish(doc, func(w io.Writer) {
				printSkipped(w, r.DrivePath, doc, r.req)
				fmt.Fprintln(w, "for an earlier copy: the same command with --to NEW")
			})
		}
	}

	// If the user lacks the rights for the entry in the trash, a snapshot may still have a readable copy.
	if sources.Trash != nil {
		if err := r.restoreFromTrash(sources); sources.Snapshot == nil || !errors.Is(err, fault.Permission) {
			return err
		}
	}
	if sources.Snapshot != nil {
		return r.restoreFromSnapshot(sources)
	}

	return addDesktopTrashHint(r.cmd.Context(), r.DrivePath, cli.Hint(fault.New("restore", fault.NotExist,
		"neither the trash nor a snapshot has %s, or you may not see it", r.DisplayPath(r.req.Path)),
		"check the name with dfsctl trash list, or %s", r.backupAdvice()))
}

// backupAdvice names the backup of the path, if the user may know of it.
func (r versionRestoreCommand) backupAdvice() string {
	doc, _ := r.Client.Backups(r.cmd.Context()) // ordinary users get no list
	for _, b := range doc.Backups {
		if b.LastGood != nil && fspath.IsWithin(r.Path, string(b.Path)) {
			return fmt.Sprintf("look in the backup on %s: dfsctl backup restore NEW --from %s --missing-from %s",
				cli.Printable(b.Peer), cli.ShellQuote(string(b.Repository)), cli.ShellQuote(r.LocalPath(b.Path)))
		}
	}
	return "look in a backup: dfsctl backup list"
}

// newResult returns the result of a restore that has done nothing yet.
func (r versionRestoreCommand) newResult(s admin.Sources) admin.VersionsRestored {
	doc := admin.VersionsRestored{
		Schema:    admin.Schema,
		Path:      r.req.Path,
		Directory: s.Type == "directory",
		DryRun:    r.dryRun,
		Began:     time.Now().UTC(),
		Files:     []admin.RestoredFile{},
		Skips:     []admin.SkippedFile{},
	}
	r.addMove(&doc, s.Move)
	return doc
}

// addMove names the move of the path itself, unless the daemon has done so.
func (r versionRestoreCommand) addMove(doc *admin.VersionsRestored, m *admin.Move) {
	named := func(f admin.SkippedFile) bool { return f.Move != nil && f.Path == doc.Path }
	if m != nil && !slices.ContainsFunc(doc.Skips, named) {
		doc.Skipped++
		doc.Skips = append(doc.Skips, admin.SkippedFile{
			Path:   doc.Path,
			Cause:  causeMoved,
			Reason: "it " + describeMove(r.DrivePath, *m),
			Move:   m,
		})
	}
}

// copyFromTrash serves --to, where moving the entry could add readers. It also brings the journal of a database.
func (r versionRestoreCommand) copyFromTrash(s admin.Sources) error {
	if s.Type == "directory" {
		r.req.At = s.Trash.Replaced.Add(-time.Nanosecond)
		r.confirmed = true
	} else {
		r.req.ID = s.Trash.ID
	}
	return r.run()
}

func (r versionRestoreCommand) restoreFromTrash(sources admin.Sources) error {
	if r.req.To != "" || sources.Journal {
		return r.copyFromTrash(sources)
	}

	doc := r.newResult(sources)
	movesOnly := doc
	if r.dryRun {
		return r.finish(doc, func(w io.Writer) {
			fmt.Fprintf(w, "would restore %s from the trash, where it has been since %s\n", r.DisplayPath(doc.Path),
				formatLocalTime(sources.Trash.Replaced))
			if by := sources.Trash.By; by != nil {
				fmt.Fprintf(w, "removed by: %s\n", by)
			}
			printSkipped(w, r.DrivePath, movesOnly, r.req)
		})
	}

	restored, err := r.Client.RestoreTrash(r.cmd.Context(), admin.TrashAsk{Path: r.req.Path})
	if err != nil {
		return err
	}

	addTrashResult(&doc, restored)
	return r.finish(doc, func(w io.Writer) {
		printTrashRestore(w, restored, r.locator.PathFormatter(r.Client))
		printSkipped(w, r.DrivePath, movesOnly, r.req)
		switch {
		case restored.Missing == 0:
		case sources.Snapshot == nil:
			fmt.Fprintf(w, "no snapshot has it; %s\n", r.backupAdvice())
		default:
			fmt.Fprintf(w, "the snapshot %s may have the rest: dfsctl snapshot restore %s %s --to NEW\n",
				cli.Printable(sources.Snapshot.Snapshot), cli.ShellQuote(r.LocalPath(sources.PathThen)),
				sources.Snapshot.ID)
		}
	})
}

func addTrashResult(doc *admin.VersionsRestored, restored admin.Restored) {
	doc.Trash = &restored
	doc.Restored = restored.Files
	doc.Directories = restored.Directories
	doc.Bytes = restored.Bytes
	doc.Skipped += restored.Skipped
	for _, skipped := range restored.Examples {
		skip := admin.SkippedFile{Path: admin.Path(skipped.Path), Cause: causeChanged, Reason: skipped.Cause}
		if skipped.Cause == admin.SkippedDenied {
			skip.Cause = causeDenied
		}
		doc.Skips = append(doc.Skips, skip)
	}

	if restored.Missing > 0 {
		doc.Skipped++
		doc.Skips = append(doc.Skips, admin.SkippedFile{
			Path:   doc.Path,
			Cause:  causeDropped,
			Reason: "the trash had dropped " + cli.Count(restored.Missing, "name"),
		})
	}
}

func (r versionRestoreCommand) restoreFromSnapshot(sources admin.Sources) error {
	r.req.Newest = true
	r.req.DryRun = r.dryRun
	doc, err := r.Client.RestoreVersions(r.cmd.Context(), r.req)
	if err != nil {
		return err
	}
	r.addMove(&doc, sources.Move)
	r.req.At = sources.Taken
	return r.finish(doc, func(w io.Writer) {
		versionRestorePrinter{r.DrivePath, r.req, plannedFilesMax}.write(w, doc)
	})
}
