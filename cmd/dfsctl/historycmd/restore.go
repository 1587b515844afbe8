package historycmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/dfsctl/servecmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *commands) restoreCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore PATH",
		Short: "restore a removed or changed file or directory",
		Long: `Restore a removed or changed file or directory from the trash or a snapshot.

If PATH is missing, it comes from the trash, or else from the newest snapshot that has it. For an existing file,
the command lists the versions and asks you to choose. For a directory, it lists the latest changes and asks for one of
them or for a time; choosing a removal restores only the missing files. Without a terminal, use --at, --id or "dfsctl
trash restore".

With --at, a directory gets back the files that were changed or removed since that time, after you confirm. Files
created later stay. If the whole directory is missing, its git repositories and databases are restored too, each from
a single point in time.

Times are local, such as "two hours ago", 14:30, "yesterday 5pm", "28 Dec", 28.12.2026 or "2026-12-28 14:30:05".
14:30 means the end of that minute, and a date the end of that day. A time with a zone, such as "14:00 UTC", is exact.

The command destroys nothing: a replaced file becomes a version, and the output says how to undo the change. If it
skips a path or warns about one, it names the path and exits with code 6.`,
		Annotations: cli.Topics(restoreTopics),
		Example: "  dfsctl restore ~/dfs/photos\n  dfsctl restore ~/dfs/thesis --at \"10 minutes ago\"\n" +
			"  dfsctl restore letter.odt --id 2k1.0 --to old-letter.odt",
		Args: cobra.ExactArgs(1),
	}

	at := human.Moment.Flag(c.Flags(), "at", "", "restore the contents as of this time")
	id := c.Flags().String("id", "", "restore this version from dfsctl versions")
	to := peerconf.PathFlag(c.Flags(), "to", "", "restore to this new path in the drive, and leave PATH alone")
	dryRun := c.Flags().Bool("dry-run", false, "only show the plan")
	yes := c.Flags().Bool("yes", false, "do not ask before restoring a directory")

	c.RunE = x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, _ []string) error {
		req, err := x.parseRestoreRequest(c, p, *at, *id, *to)
		if err != nil {
			return err
		}

		defer warnOfClockProblem(c, p.Client)
		r := versionRestoreCommand{
			locator:   x.Locator,
			cmd:       c,
			DrivePath: p,
			req:       req,
			dryRun:    *dryRun,
			confirmed: *yes,
		}
		if *at == "" && *id == "" {
			return r.restoreFromBestSource()
		}
		return addDesktopTrashHint(c.Context(), p, r.run())
	})
	return c
}

// versionRestoreCommand is one call of dfsctl restore.
type versionRestoreCommand struct {
	locator *locate.Locator
	cmd     *cobra.Command
	locate.DrivePath
	req               admin.VersionAsk
	dryRun, confirmed bool
}

// run restores a version or a time.
func (r versionRestoreCommand) run() error {
	req := r.req
	info, err := os.Lstat(r.LocalPath(req.Path))
	isFile := req.ID != "" || (r.MountPoint != "" && err == nil && info.Mode().IsRegular())
	req.DryRun = r.dryRun || (!isFile && !r.confirmed) // only the daemon knows whether a removed path was a folder
	doc, err := r.Client.RestoreVersions(r.cmd.Context(), req)
	if err != nil {
		return err
	}

	printer := versionRestorePrinter{r.DrivePath, req, plannedFilesMax}
	if r.dryRun {
		printer.rowsMax = admin.VersionsMax
	} else if doc.DryRun && doc.Restored+doc.Directories > 0 {
		if doc.Directory {
			if err := confirmRestore(r.cmd, printer, doc); err != nil {
				return err
			}
			req.Plan = doc.Plan
			printer.rowsMax = 0
		}
		req.DryRun = false
		if doc, err = r.Client.RestoreVersions(r.cmd.Context(), req); err != nil {
			return err
		}
	}

	doc.DryRun = r.dryRun
	return r.finish(doc, func(w io.Writer) { printer.write(w, doc) })
}

// finish prints a result, and returns its exit code.
func (r versionRestoreCommand) finish(doc admin.VersionsRestored, text func(io.Writer)) error {
	err := cli.PrintResult(r.cmd, doc, text)
	if !doc.DryRun && doc.Restored+doc.Directories > 0 && r.MountPoint != "" {
		servecmd.NotePausedLogins(r.cmd.ErrOrStderr(), r.locator.ListMounts, r.LocalPath(cmp.Or(r.req.To, doc.Path)))
	}
	if err != nil || doc.Skipped == 0 {
		return err
	}
	return cli.SilentExitCode(cli.Degraded)
}

func parseRestoreTime(text string) (time.Time, error) {
	at, err := human.ParsePast(text, time.Now())
	if err != nil {
		return at, cli.Hint(cli.AsUsage(err), `write "10 minutes ago", 14:30, yesterday or "2026-12-28 14:30"`)
	}
	return at, nil
}

// parseRestoreRequest reads the flags that say what to restore.
func (x *commands) parseRestoreRequest(
	c *cobra.Command, p locate.DrivePath, at, id, to string,
) (req admin.VersionAsk, err error) {
	req = admin.VersionAsk{Path: admin.Path(p.Path), ID: id, Within: "/"}
	if (c.Flags().Changed("at") || c.Flags().Changed("id")) && (at == "") == (id == "") {
		return req, cli.Hint(cli.AsUsage(fault.New("restore", fault.Invalid, "give either --at or --id")),
			`write --at "10 minutes ago", or leave both out`)
	}

	if at != "" {
		req.At, err = parseRestoreTime(at)
		if err != nil {
			return req, err
		}
	}

	if !c.Flags().Changed("to") {
		return req, nil
	}
	const next = "give --to a new path in the same drive, and move it from there"
	target, err := x.ResolveDrivePath(c, to, true)
	if err == nil && target.Client.Data() != p.Client.Data() {
		err = fault.New("restore", fault.Invalid, "%s is on another mount", cli.Printable(to))
	}
	if err != nil {
		return req, cli.Hint(err, next)
	}

	req.To = admin.Path(target.Path)
	return req, checkTargetDir(to)
}

// confirmRestore shows the plan for a folder, and returns nil if the user agrees.
func confirmRestore(c *cobra.Command, r versionRestorePrinter, plan admin.VersionsRestored) error {
	files := formatRestoredCount(plan) + formatReplacedCount(plan)
	errUnconfirmed := cli.Hint(fault.New("restore", fault.Refused, "this would restore %s; nothing has changed", files),
		"the same command with --yes")

	if cli.WantsJSON(c) {
		return errUnconfirmed
	}
	if err := cli.PrintResult(c, plan, func(w io.Writer) { r.write(w, plan) }); err != nil {
		return err
	}

	if cli.TerminalOf(c.InOrStdin()) == nil {
		return errUnconfirmed
	}
	answer, _ := cli.Prompt(c.Context(), c, "Restore "+files+"? [y/N]") // no answer means no
	if !isYes(answer) {
		return errUnconfirmed
	}
	return nil
}

func isYes(answer string) bool { return human.NormalizeWord(answer) == "y" || human.IsOn(answer) }

func formatRestoredCount(doc admin.VersionsRestored) string {
	if doc.Restored == 0 {
		return cli.Count(doc.Directories, "empty folder")
	}
	return cli.Count(doc.Restored, "file")
}

// formatReplacedCount follows the count of the restored files.
func formatReplacedCount(doc admin.VersionsRestored) string {
	if doc.Replaced == 0 {
		return ""
	}
	return ", replacing " + cli.Count(doc.Replaced, "present file")
}

// plannedFilesMax is the number of files that a plan names, except in a dry run.
const plannedFilesMax = 20

// versionRestorePrinter describes a plan or its result.
type versionRestorePrinter struct {
	locate.DrivePath
	req     admin.VersionAsk
	rowsMax int // rows in the table of files
}

func (r versionRestorePrinter) write(w io.Writer, doc admin.VersionsRestored) {
	r.printHeadline(w, doc)
	if doc.Directory {
		r.printFilesTable(w, doc)
	}

	if doc.Directory && doc.Unchanged+doc.Newer > 0 && !r.req.OnlyMissing {
		fmt.Fprintf(w, "left as they are: %d unchanged, %d created later\n", doc.Unchanged, doc.Newer)
	}
	for _, dir := range doc.LeftOut {
		fmt.Fprintf(w, "left alone, because it keeps no history: %s\n", r.DisplayPath(dir))
	}

	for _, f := range doc.Files {
		if f.Aside != "" {
			fmt.Fprintf(w, "the replaced file stays as %s\n", r.DisplayPath(f.Aside))
		}
		if f.Narrowed {
			printNarrowedNote(w, r.DisplayPath(f.Path))
		}
	}

	printSkipped(w, r.DrivePath, doc, r.req)
	if !doc.DryRun {
		r.printUndo(w, doc)
	}
}

// printUndo prints the commands that bring the replaced files back. A file that stays aside is no version, so only a
// move brings it back. The moves come last, because the restore may choose other contents for their paths.
func (r versionRestorePrinter) printUndo(w io.Writer, doc admin.VersionsRestored) {
	quote := func(p admin.Path) string { return cli.ShellQuote(r.LocalPath(p)) }
	aside := slices.DeleteFunc(slices.Clone(doc.Files), func(f admin.RestoredFile) bool { return f.Aside == "" })

	if doc.Replaced > len(aside) {
		fmt.Fprintf(w, "to undo: dfsctl restore %s --at %s\n", quote(doc.Path), formatExactTime(doc.Began))
	}
	for _, f := range aside {
		if r.MountPoint == "" { // a command would move this machine's own files
			fmt.Fprintf(w, "to undo: in a mount of the drive, rename %s to %s\n", quote(f.Aside), quote(f.Path))
		} else {
			fmt.Fprintf(w, "to undo: %s %s %s\n", moveCommand(), quote(f.Aside), quote(f.Path))
		}
	}
}

// moveCommand returns the command that moves a file over another one.
func moveCommand() string {
	if runtime.GOOS == "windows" {
		return "cmd /c move /y" // also in PowerShell
	}
	return "mv"
}

// printFilesTable begins with the files that replace others, so that a short table does not hide them.
func (r versionRestorePrinter) printFilesTable(w io.Writer, doc admin.VersionsRestored) {
	replacing := slices.DeleteFunc(slices.Clone(doc.Files), func(f admin.RestoredFile) bool { return f.New })
	missing := slices.DeleteFunc(slices.Clone(doc.Files), func(f admin.RestoredFile) bool { return !f.New })
	rows := slices.Concat(replacing, missing)[:min(len(doc.Files), r.rowsMax)]
	if len(rows) == 0 {
		return
	}

	fmt.Fprintln(w, "SAVED\tSIZE\tFROM\tREMOVED BY\tREPLACES\tPATH")
	for _, f := range rows {
		replaces := "present file"
		if f.New {
			replaces = "-"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", formatLocalTime(f.Version.Saved),
			cluster.FormatBytes(f.Version.Size), versionSource(f.Version), f.Version.By, replaces,
			r.DisplayPath(f.Path))
	}
	if more := doc.Restored - len(rows); more > 0 {
		fmt.Fprintf(w, "and %d more\n", more)
	}
}

func printSkipped(w io.Writer, p locate.DrivePath, doc admin.VersionsRestored, req admin.VersionAsk) {
	var hints []string
	for _, s := range doc.Skips {
		switch {
		case s.Move != nil:
			fmt.Fprintf(w, "%s %s\n", p.DisplayPath(s.Path), describeMove(p, *s.Move))
		case s.Cause == causeDropped || s.Cause == causeOtherTime || s.Cause == causeOtherFolder:
			fmt.Fprintf(w, "check %s: %s\n", p.DisplayPath(s.Path), admin.Printable(s.Reason))
		default:
			hints = append(hints, copyHint(s.Cause, req.To != ""))
			fmt.Fprintf(w, "skipped %s: %s\n", p.DisplayPath(s.Path), admin.Printable(s.Reason))
		}
	}

	if more := doc.Skipped - len(doc.Skips); more > 0 {
		fmt.Fprintf(w, "and %d more are skipped or need a check\n", more)
	}
	slices.Sort(hints)
	for _, hint := range slices.Compact(hints) {
		fmt.Fprintln(w, hint)
	}
}

// copyHint says how to get a file that was skipped for this cause. isCopy says that --to was given.
func copyHint(cause string, isCopy bool) string {
	switch cause {
	case causeReaders:
		return "for a private copy: dfsctl restore FILE --to NEW, with NEW in a private folder"
	case causeRoom:
		return "free up space and repeat the command, or give --to a path outside the quota (dfsctl quota list)"
	case causeTaken:
		return "for a removed file whose name is taken: dfsctl versions FILE, then dfsctl restore with --id and --to"
	}
	if isCopy {
		return "for the versions that are kept: dfsctl versions FILE, then dfsctl restore with --id and --to"
	}
	return "for a copy of a skipped file: dfsctl restore FILE --to NEW"
}

func describeMove(p locate.DrivePath, m admin.Move) string {
	switch {
	case m.To == "":
		return "was moved to a place that you may not see"
	case m.Removed:
		return fmt.Sprintf("was moved and then removed; for its last state: dfsctl restore %s --to NEW",
			cli.ShellQuote(p.LocalPath(m.To)))
	}
	return fmt.Sprintf("was moved to %s; move it back, or restore it there", p.DisplayPath(m.To))
}

func (r versionRestorePrinter) printHeadline(w io.Writer, doc admin.VersionsRestored) {
	verb := "restored"
	if doc.DryRun {
		verb = "would restore"
	}

	switch {
	case doc.Restored+doc.Directories > 0 && doc.Directory:
		fmt.Fprintf(w, "%s %s of %s as of %s, %s%s\n", verb, formatRestoredCount(doc), r.DisplayPath(doc.Path),
			formatLocalTime(r.req.At), cluster.FormatBytes(doc.Bytes), formatReplacedCount(doc))
	case doc.Restored > 0:
		for _, f := range doc.Files { // a database may come with its journal
			fmt.Fprintf(w, "%s %s from the %s: saved %s, %s\n", verb, r.DisplayPath(f.Path), versionSource(f.Version),
				formatLocalTime(f.Version.Saved), cluster.FormatBytes(f.Version.Size))
		}
	case doc.Skipped > 0:
		fmt.Fprintln(w, verb, "nothing")
	case r.req.ID != "":
		fmt.Fprintf(w, "nothing to restore: %s has these contents already\n", r.DisplayPath(doc.Path))
	case r.req.OnlyMissing:
		fmt.Fprintf(w, "nothing to restore: %s lacks no file that it had at %s\n", r.DisplayPath(doc.Path),
			formatLocalTime(r.req.At))
	case doc.Directory:
		fmt.Fprintf(w, "nothing to restore in %s as of %s\n", r.DisplayPath(doc.Path), formatLocalTime(r.req.At))
	default:
		fmt.Fprintf(w, "nothing to restore: %s is as it was at %s\n", r.DisplayPath(doc.Path),
			formatLocalTime(r.req.At))
	}
}

func versionSource(v admin.FileVersion) string {
	switch {
	case v.Snapshot != "":
		return "snapshot " + cli.Printable(v.Snapshot)
	case v.ID == "":
		return "present file"
	}
	return "trash"
}

var restoreTopics = []cli.Topic{{
	Name:  "restore-rules",
	Title: "permissions, skipped files and warnings",
	Text: `A replaced file is kept as NAME.before-restore if the trash is off, the drive is nearly full, or the file
had another name at the chosen time.

A restored file keeps its owner and permissions, but never becomes readable to anyone who could not read the old
version. The command skips a file if:
  no mode can ensure that, as in a shared folder
  it is, or may be, open for writing
  it has no version from the chosen time
  its owner or hard links would change
  it belongs to a repository or database in a directory that still exists

A restore does not undo moves, although --to also copies files that have since been moved away. It warns if:
  a file or directory was moved, for example to your desktop's trash
  a file was removed, and another file now has its name
  a file comes from an earlier snapshot, and may have changed before the chosen time
  a name may have changed, and the drive has no record of that time (records last as long as the trash)
  PATH is a directory created after that time, or --to copies a PATH that had another name then`,
}}
