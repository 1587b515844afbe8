package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/human"
	"dfs/cmd/internal/peerconf"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *ctl) restoreVersions() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore PATH",
		Short: "undo saves: bring back a file, or the changed files of a folder",
		Long: `restore gives a file the contents that it had at a time, or those of one version. For a folder it shows
the files that were changed or removed since then, and asks before it restores them. Newer files stay.

It destroys nothing. A replaced file becomes a version. It stays as NAME.before-restore if the trash is off, if the
drive is nearly full, or if it had another name at that time. A file keeps its owner and rights, but nobody may read it
who could not read the version.

It skips and names files that are or may be open for writing, that have no version of that time, or whose owner or hard
links would change. In a folder it also skips git repositories and databases. The exit code is then 6.

Times are local: "10 minutes ago", 14:30, "yesterday 5pm", 2026-12-28 or "2026-12-28 14:30:05". A day, minute or second
means its end. A time with a zone, such as 2026-12-28T14:30:05Z, is exact.`,
		Example: "  dfsctl restore ~/dfs/thesis --at \"10 minutes ago\"\n" +
			"  dfsctl restore letter.odt --id 2k1.0 --to old-letter.odt",
		Args: cobra.ExactArgs(1),
	}
	at := human.Moment.Flag(c.Flags(), "at", "", "restore the contents of this time")
	id := c.Flags().String("id", "", "restore this version from dfsctl versions")
	to := peerconf.Path(c.Flags(), "to", "", "restore to this new path in the drive, and leave PATH alone")
	dryRun := c.Flags().Bool("dry-run", false, "only show the plan")
	yes := c.Flags().Bool("yes", false, "do not ask before restoring a folder")
	c.RunE = x.onDrivePath(true, func(c *cobra.Command, p drivePath, _ []string) error {
		ask, err := x.restoreAsk(c, p, *at, *id, *to)
		if err != nil {
			return err
		}
		info, err := os.Lstat(p.local(ask.Path))
		isFile := *id != "" || (p.point != "" && err == nil && info.Mode().IsRegular())
		ask.DryRun = *dryRun || (!isFile && !*yes) // only the daemon knows whether a removed path was a folder
		doc, err := p.client.RestoreVersions(c.Context(), ask)
		if err != nil {
			return err
		}
		report := restoreReport{p, ask, plannedFiles}
		if *dryRun {
			report.most = admin.VersionsMax
		} else if doc.DryRun && doc.Restored > 0 {
			if doc.Directory {
				if err := x.confirmRestore(c, report, doc); err != nil {
					return err
				}
				ask.Plan, report.most = doc.Plan, 0
			}
			ask.DryRun = false
			if doc, err = p.client.RestoreVersions(c.Context(), ask); err != nil {
				return err
			}
		}
		doc.DryRun = *dryRun
		if err := x.answer(c, doc, func(w io.Writer) { report.write(w, doc) }); err != nil || doc.Skipped == 0 {
			return err
		}
		return cli.Code(cli.Degraded)
	})
	return c
}

// restoreAsk reads the flags that say what to restore.
func (x *ctl) restoreAsk(c *cobra.Command, p drivePath, at, id, to string) (ask admin.VersionAsk, err error) {
	ask = admin.VersionAsk{Path: admin.Path(p.path), ID: id, Within: "/"}
	if (at == "") == (id == "") {
		return ask, cli.Hint(cli.AsUsage(fault.New("restore", fault.Invalid, "give either --at or --id")),
			`add --at "10 minutes ago", or an ID from dfsctl versions; dfsctl trash restore undoes a removal`)
	}
	if at != "" {
		if ask.At, err = human.ParsePast(at, time.Now()); err != nil {
			return ask, cli.Hint(cli.AsUsage(err), `write "10 minutes ago", 14:30, yesterday or "2026-12-28 14:30"`)
		}
	}
	if !c.Flags().Changed("to") {
		return ask, nil
	}
	const next = "give --to a new path in the same drive, and move it from there"
	target, err := x.drivePathOf(c, to, true)
	if err == nil && target.client.Data() != p.client.Data() {
		err = fault.New("restore", fault.Invalid, "%s lies in another mount", cli.Printable(to))
	}
	if err != nil {
		return ask, cli.Hint(err, next)
	}
	ask.To = admin.Path(target.path)
	return ask, checkInto(to)
}

// confirmRestore shows the plan for a folder, and returns nil if the user agrees.
func (x *ctl) confirmRestore(c *cobra.Command, r restoreReport, plan admin.VersionsRestored) error {
	files := cli.Count(plan.Restored, "file")
	unconfirmed := cli.Hint(fault.New("restore", fault.Refused, "this would restore %s; nothing has changed", files),
		"the same command with --yes")
	if x.json {
		return unconfirmed
	}
	if err := x.answer(c, plan, func(w io.Writer) { r.write(w, plan) }); err != nil {
		return err
	}
	question := restoreQuestions(c)
	if question == nil {
		return unconfirmed
	}
	answer, _ := question(c.Context(), "Restore "+files+"? [y/N]") // no answer means no
	if human.Word(answer) != "y" && !human.IsOn(answer) {
		return unconfirmed
	}
	return nil
}

// plannedFiles is the number of files that a plan names, except in a dry run.
const plannedFiles = 20

// restoreReport describes a plan or its result.
type restoreReport struct {
	drivePath
	ask  admin.VersionAsk
	most int // rows in the table of files
}

func (r restoreReport) write(w io.Writer, doc admin.VersionsRestored) {
	r.headline(w, doc)
	if rows := doc.Files[:min(len(doc.Files), r.most)]; doc.Directory && len(rows) > 0 {
		fmt.Fprintln(w, "SAVED\tSIZE\tFROM\tPATH")
		for _, f := range rows {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", localTime(f.Version.Saved), cluster.Bytes(f.Version.Size),
				sourceOf(f.Version), r.shown(f.Path))
		}
		if more := doc.Restored - len(rows); more > 0 {
			fmt.Fprintf(w, "and %d more\n", more)
		}
	}
	if doc.Directory && doc.Unchanged+doc.Newer > 0 {
		fmt.Fprintf(w, "left as they are: %d unchanged, %d created later\n", doc.Unchanged, doc.Newer)
	}
	for _, dir := range doc.LeftOut {
		fmt.Fprintf(w, "left alone, because it keeps no history: %s\n", r.shown(dir))
	}
	for _, f := range doc.Files {
		if f.Aside != "" {
			fmt.Fprintf(w, "the replaced file stays as %s\n", r.shown(f.Aside))
		}
		if f.Narrowed {
			fmt.Fprintf(w, "note: %s is closed to those who could not read this version\n", r.shown(f.Path))
		}
	}
	for _, s := range doc.Skips {
		fmt.Fprintf(w, "skipped %s: %s\n", r.shown(s.Path), admin.Plain(s.Reason))
	}
	if more := doc.Skipped - len(doc.Skips); more > 0 {
		fmt.Fprintf(w, "and %d more are skipped\n", more)
	}
	if doc.Skipped > 0 {
		fmt.Fprintln(w, "for a skipped file: dfsctl versions FILE, then dfsctl restore FILE --id ID --to NEW")
	}
	inTrash := func(f admin.RestoredFile) bool { return !f.New && f.Aside == "" }
	if !doc.DryRun && slices.ContainsFunc(doc.Files, inTrash) {
		fmt.Fprintf(w, "to undo: dfsctl restore %s --at %s\n", cli.Quoted(r.local(doc.Path)),
			doc.Began.Local().Format(time.RFC3339Nano))
	}
}

func (r restoreReport) headline(w io.Writer, doc admin.VersionsRestored) {
	verb := "restored"
	if doc.DryRun {
		verb = "would restore"
	}
	switch {
	case doc.Restored > 0 && doc.Directory:
		fmt.Fprintf(w, "%s %s of %s as of %s, %s\n", verb, cli.Count(doc.Restored, "file"), r.shown(doc.Path),
			localTime(r.ask.At), cluster.Bytes(doc.Bytes))
	case doc.Restored > 0:
		for _, f := range doc.Files { // a database may come with its journal
			fmt.Fprintf(w, "%s %s from the %s: saved %s, %s\n", verb, r.shown(f.Path), sourceOf(f.Version),
				localTime(f.Version.Saved), cluster.Bytes(f.Version.Size))
		}
	case doc.Skipped > 0:
		fmt.Fprintln(w, verb, "nothing")
	case r.ask.ID != "":
		fmt.Fprintf(w, "nothing to restore: %s has these contents already\n", r.shown(doc.Path))
	case doc.Directory:
		fmt.Fprintf(w, "nothing to restore in %s as of %s\n", r.shown(doc.Path), localTime(r.ask.At))
	default:
		fmt.Fprintf(w, "nothing to restore: %s is as it was at %s\n", r.shown(doc.Path), localTime(r.ask.At))
	}
}

func sourceOf(v admin.FileVersion) string {
	switch {
	case v.Snapshot != "":
		return "snapshot " + cli.Printable(v.Snapshot)
	case v.ID == "":
		return "present file"
	}
	return "trash"
}
