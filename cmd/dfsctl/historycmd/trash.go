package historycmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/plural"
)

func (x *commands) trashCmd() *cobra.Command {
	return cli.Group(&cobra.Command{Use: "trash", Short: "list and restore removed files"},
		x.trashListCmd(), x.trashRestoreCmd(), x.trashEmptyCmd(), x.trashKeepCmd())
}

// resolveTrashPath is ResolvePath for a path that may be removed, with directories above it. Without arguments it is
// the whole drive.
func (x *commands) resolveTrashPath(c *cobra.Command, args []string) (*admin.Client, admin.Path, error) {
	if len(args) == 0 {
		client, err := x.Client(c)
		return client, "/", err
	}
	if args[0] == "" {
		return nil, "", fault.New("trash "+c.Name(), fault.Invalid, "the path is empty")
	}

	mounts, err := x.ListMounts()
	if err != nil {
		return nil, "", err
	}
	if m, below, ok := nameInMount(mounts, args[0]); ok {
		client, path, err := x.ResolveInMount(c, m, below)
		return client, admin.Path(path), err
	}
	client, path, err := x.ResolvePath(c, resolveDirSymlinks(args[0]))
	return client, admin.Path(path), err
}

// nameInMount finds a path whose last name lies in a mount. It does not follow that name if it is a symbolic link,
// because the trash has entries for names.
func nameInMount(mounts []mounttab.Mount, path string) (m mounttab.Mount, below string, ok bool) {
	abs, err := peerconf.AbsolutePath(path)
	if name := filepath.Base(path); err != nil || name == "." || name == ".." {
		return m, "", false
	}
	return mounttab.Containing(mounts, filepath.Join(resolveDirSymlinks(filepath.Dir(abs)), filepath.Base(abs)))
}

// resolveDirSymlinks resolves the symbolic links in the directories of a path that exist. It leaves other paths alone.
func resolveDirSymlinks(path string) string {
	abs, err := peerconf.AbsolutePath(path)
	for dir, rest := abs, ""; err == nil && dir != filepath.Dir(dir); {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			if real, err := filepath.EvalSymlinks(dir); err == nil && real != dir {
				return filepath.Join(real, rest)
			}
			break
		}
		dir, rest = filepath.Dir(dir), filepath.Join(filepath.Base(dir), rest)
	}
	return path
}

func (x *commands) trashListCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [DIR]",
		Short: "list removed files, newest first",
		Long: `List the files and directories that were removed or replaced in and below DIR (default: the whole
drive). You see only what you were allowed to list.

A removed directory other than DIR takes one line with all its contents, as do all earlier versions of one file.
Programs' temporary files are only counted, unless they may hold somebody's work. In-place writes leave no entry.

BY shows the user and peer that removed or replaced an entry, if you may restore it. Each machine vouches for its own
users.`,
		Args: cobra.MaximumNArgs(1),
	}

	limit := c.Flags().Uint("limit", 0, "show only the newest N entries (0: all)")
	shallow := c.Flags().Bool("shallow", false, "leave out what was removed in directories below DIR")
	showAll := c.Flags().Bool("all", false, "list every entry, including temporary files, as --json does")
	by := c.Flags().String("by", "", "show only what this user (name or UID) removed or replaced")
	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("by") && *by == "" {
			return cli.Hint(cli.AsUsage(fault.New("--by", fault.Invalid, "the user is empty")),
				"give a name or a number")
		}
		client, path, err := x.resolveTrashPath(c, args)
		if err != nil {
			return err
		}

		req := admin.TrashAsk{
			Path:    path,
			Limit:   int(*limit),
			Shallow: *shallow,
			By:      *by,
			Brief:   !*showAll && !cli.WantsJSON(c),
		}
		listing, err := client.ListWholeTrash(c.Context(), req)
		if err != nil {
			return addTrashHint(client, err)
		}
		return cli.PrintResult(c, listing, func(w io.Writer) {
			printTrashList(w, listing, *showAll, x.PathFormatter(client))
		})
	}
	return c
}

func formatEntryCount(n int) string { return plural.Count(n, "entry", "entries") }

// trashRow is an entry, with the number and the size of the entries that it stands for.
type trashRow struct {
	admin.TrashEntry
	foldedEntries    int
	foldedBytes      int64
	hasOtherRemovers bool // among the folded entries
}

// isOtherRemover reports whether both records name a peer, and differ.
func isOtherRemover(a, b *admin.Remover) bool {
	return a != nil && b != nil && a.Peer != "" && b.Peer != "" && a.String() != b.String()
}

// foldTrashRows folds entries into the topmost removed directory below listing.Path. The list has the newest first, so
// a directory comes before what was in it, and after what was removed from a new one with its name.
func foldTrashRows(listing admin.TrashList, showAll bool) (rows []*trashRow) {
	dirs := map[string]*trashRow{}
	for _, e := range listing.Entries {
		name := e.Path
		if e.Name != nil {
			name = string(e.Name)
		}

		var topRow *trashRow
		for parent := path.Dir(name); len(parent) > 1; parent = path.Dir(parent) {
			topRow = cmp.Or(dirs[parent], topRow)
		}
		if topRow != nil {
			topRow.foldedEntries++
			topRow.hasOtherRemovers = topRow.hasOtherRemovers || isOtherRemover(e.By, topRow.By)
			if e.Type == "file" {
				topRow.foldedBytes += e.Size
			}
			continue
		}

		row := &trashRow{TrashEntry: e}
		rows = append(rows, row)
		if e.Type == "directory" && !showAll && e.Path != listing.Path {
			dirs[name] = row
		}
	}
	return rows
}

func printTrashList(w io.Writer, listing admin.TrashList, showAll bool, formatPath func(string, []byte) string) {
	switch dir := formatPath(listing.Path, nil); {
	case len(listing.Entries) == 0 && listing.Temporary > 0:
		fmt.Fprintf(w, "the trash has only temporary files from %s\n", dir)
	case len(listing.Entries) == 0 && listing.ByOthers+listing.Anonymous > 0:
		fmt.Fprintf(w, "no entry from %s shows that user\n", dir)
	case len(listing.Entries) == 0:
		fmt.Fprintf(w, "the trash has nothing from %s\n", dir)
	case listing.More:
		fmt.Fprintf(w, "the newest %d of %d entries from %s\n", len(listing.Entries), listing.Total, dir)
	default:
		fmt.Fprintf(w, "%s from %s, %s\n", formatEntryCount(len(listing.Entries)), dir,
			cluster.FormatBytes(listing.Bytes))
	}
	if listing.Keep == "off" {
		fmt.Fprintf(w, "note: the trash is off there; to turn it on: dfsctl trash keep %s 7d\n",
			formatPath(listing.Path, nil))
	}

	if len(listing.Entries) > 0 {
		fmt.Fprintln(w, "REMOVED\tKEPT UNTIL\tSIZE\tID\tBY\tPATH")
	}
	for _, e := range foldTrashRows(listing, showAll) {
		size := e.Type
		if e.Type == "file" {
			size = cluster.FormatBytes(e.Size)
		} else if e.foldedEntries > 0 {
			size = fmt.Sprintf("%s in %s", cluster.FormatBytes(e.foldedBytes), formatEntryCount(e.foldedEntries))
		}
		if e.Older > 0 {
			size += fmt.Sprintf(", newest of %d", e.Older+1)
		}
		by := e.By.String()
		if e.hasOtherRemovers {
			by += ", and others"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", e.Removed.Local().Format(time.DateTime),
			e.Expires.Local().Format("2006-01-02 15:04"), size, e.ID, by, formatPath(e.Path, e.Name))
	}

	if listing.Anonymous > 0 {
		fmt.Fprintf(w, "hidden: %s whose user is unknown, or not shown to you\n", formatEntryCount(listing.Anonymous))
	}
	if listing.Temporary > 0 {
		fmt.Fprintf(w, "hidden: %s; --all lists everything\n", cli.Count(listing.Temporary, "temporary file"))
	}
	if listing.Older > 0 {
		fmt.Fprintf(w, "hidden: %s; dfsctl versions FILE lists those of a file\n",
			cli.Count(listing.Older, "older version"))
	}
}

func (x *commands) trashRestoreCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore PATH",
		Short: "restore a removed file or directory tree",
		Long: `Restore what was last removed at PATH, with owners, modes and attributes. A directory comes back as
it was just before its removal.

If PATH is a directory that still exists, the command undoes the last removal below it. Entries that were removed
earlier, such as old journals and lock files, are counted but stay in the trash.

The command never overwrites. It exits with code 7 if PATH, or every name to restore below it, is taken. If part of the
removal is no longer in the trash, it restores the rest and exits with code 6.` +
			addsNoReadersHelp,
		Example: "  dfsctl trash restore ~/dfs/photos\n  dfsctl trash restore report.txt --to report-old.txt",
		Args:    cobra.ExactArgs(1),
	}

	to := c.Flags().String("to", "", "restore under this path, or into this directory")
	id := c.Flags().String("id", "", "restore this one of several entries with the same path")
	within := human.Duration.Flag(c.Flags(), "within", "",
		"undo exactly the removals of this recent period, such as 10m")
	all := c.Flags().Bool("all", false, "also restore the names that were removed earlier")

	c.RunE = func(c *cobra.Command, args []string) error {
		client, path, err := x.resolveTrashPath(c, args)
		req := admin.TrashAsk{Path: path, ID: *id, All: *all}
		if err == nil && *within != "" {
			req.Within, err = human.ParseDuration(*within)
		}
		if err == nil && c.Flags().Changed("to") {
			var other *admin.Client
			if other, req.To, err = x.resolveTrashPath(c, []string{*to}); err == nil && other.Data() != client.Data() {
				err = fault.New("trash restore", fault.Invalid, "%s lies in another mount", cli.Printable(*to))
			}
			err = cmp.Or(withNextStep(err, "restore it inside the same mount, and then move it"), checkTargetDir(*to))
		}
		if err != nil {
			return err
		}

		restored, err := client.RestoreTrash(c.Context(), req)
		if err != nil {
			if p, resolveErr := x.ResolveDrivePath(c, args[0], false); resolveErr == nil {
				err = addDesktopTrashHint(c.Context(), p, err)
			}
			return addTrashHint(client, err)
		}
		if err := cli.PrintResult(c, restored, func(w io.Writer) {
			printTrashRestore(w, restored, x.PathFormatter(client))
		}); err != nil {
			return err
		}
		if restored.Missing > 0 {
			return cli.SilentExitCode(cli.Degraded)
		} else if restored.Files+restored.Directories > 0 || len(restored.Examples) == 0 {
			return nil
		} else if restored.Examples[0].Cause == admin.SkippedDenied {
			return cli.SilentExitCode(cli.Refused)
		}
		return cli.SilentExitCode(cli.Conflict)
	}
	return c
}

// addsNoReadersHelp ends the help of the restores from the trash and from a snapshot.
const addsNoReadersHelp = `

--to never widens access: in a more open directory, the restored file or directory gets a stricter mode. If no mode can
keep it private, as in a shared folder, nothing is restored and the exit code is 4.`

func printNarrowedNote(w io.Writer, displayPath string) {
	fmt.Fprintf(w, "note: %s is closed to those who could not read this version\n", displayPath)
}

// checkTargetDir refuses a value of --to that ends with a slash, unless it is a directory. Otherwise a file would get
// the name of the directory that the user meant.
func checkTargetDir(to string) error {
	if to == "" || !os.IsPathSeparator(to[len(to)-1]) {
		return nil
	}
	if info, err := os.Stat(to); err == nil && info.IsDir() {
		return nil
	}
	return cli.Hint(fault.New("--to", fault.NotExist, "the directory %s", cli.Printable(to)),
		"mkdir %s, or leave out the slash to give a new name", cli.Printable(to))
}

// addTrashHint adds a next step to the error of a request, unless the daemon has given one.
func addTrashHint(client *admin.Client, err error) error {
	if fault.NextStep(err) != "" {
		return err
	}
	return locate.HintIfNotRunning(client, err)
}

func withNextStep(err error, next string) error {
	if err == nil {
		return nil
	}
	return cli.Hint(err, "%s", next)
}

func printTrashRestore(w io.Writer, r admin.Restored, formatPath func(string, []byte) string) {
	const examplesMax = 10
	directories := fmt.Sprint(r.Directories, " directories")
	if r.Directories == 1 {
		directories = "1 directory"
	}

	fmt.Fprintf(w, "restored %s: %s and %s, %s\n", formatPath(r.Path, r.Name), cli.Count(r.Files, "file"), directories,
		cluster.FormatBytes(r.Bytes))
	if r.Narrowed {
		printNarrowedNote(w, formatPath(r.Path, r.Name))
	}

	for _, s := range r.Examples[:min(examplesMax, len(r.Examples))] {
		fmt.Fprintf(w, "not restored: %s: %s\n", formatPath(s.Path, s.Name), s.Cause)
	}
	if r.Skipped > examplesMax {
		fmt.Fprintf(w, "and %d more, which dfsctl trash list --all shows\n", r.Skipped-examplesMax)
	}
	if r.Earlier > 0 {
		fmt.Fprintf(w, "left in the trash: %s removed earlier or as temporary files; "+
			"trash restore --all takes such names too\n", cli.Count(r.Earlier, "name"))
	}
	if r.Missing > 0 {
		fmt.Fprintf(w, "incomplete: the trash had already dropped %s of this removal; look in snapshots or backups\n",
			cli.Count(r.Missing, "name"))
	}
}

func (x *commands) trashEmptyCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "empty [PATH]",
		Short: "permanently delete removed files (--yes)",
		Long: `Permanently delete the trash entries at and below PATH (default: the whole drive). Without --yes,
only count them.

Users other than root can delete only their own files and those from their own directories. For a file, the command also
deletes its earlier versions, even across renames. Snapshots are not affected.

After a failed save, the old contents of a file of up to 16 MiB are deleted only if PATH is that file. Otherwise empty
keeps and lists them, and exits with code 6.`,
		Args: cobra.MaximumNArgs(1),
	}

	yes := c.Flags().Bool("yes", false, "confirm the deletion")
	c.RunE = func(c *cobra.Command, args []string) error {
		client, path, err := x.resolveTrashPath(c, args)
		if err != nil {
			return err
		}
		emptied, err := client.EmptyTrash(c.Context(), admin.TrashAsk{Path: path, Yes: *yes})
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		summary := fmt.Sprintf("%s from %s, %s", formatEntryCount(emptied.Entries),
			x.PathFormatter(client)(emptied.Path, nil),
			cluster.FormatBytes(emptied.Bytes))
		if !emptied.Done && emptied.Entries > 0 {
			return cli.Hint(fault.New("trash empty", fault.Refused, "this deletes %s, for good", summary),
				"the same command with --yes")
		}

		err = cli.PrintResult(c, emptied, func(w io.Writer) {
			fmt.Fprintf(w, "deleted %s\n", summary)
			if kept, err := client.Snapshots(c.Context(), string(path)); err == nil && len(kept.Versions) > 0 {
				fmt.Fprintf(w, "note: snapshots still have %s of it; dfsctl snapshot list FILE names them\n",
					cli.Count(len(kept.Versions), "earlier version"))
			}
			if emptied.Left > 0 {
				fmt.Fprintf(w, "left in the trash because of other users' files: %s\n", formatEntryCount(emptied.Left))
			}
			if emptied.Entries == 0 && emptied.Held.Count == 0 { // also if nothing is there, so that it reveals nothing
				fmt.Fprintln(w, "note: only root and the owner of a file or of its folder can delete its entries")
			}
			if emptied.FarBytes > 0 {
				fmt.Fprintf(w, "%s of it stay on the off-site peer until it has a newer snapshot; "+
					"dfsctl wait durable asks for one now\n", cluster.FormatBytes(emptied.FarBytes))
			}
			if emptied.Held.Count > 0 {
				printFailedSaves(w, emptied.Held, locate.DrivePath{MountPoint: x.MountPointOf(client)})
				fmt.Fprintln(w, "they were not deleted; for that, give each file's own path to dfsctl trash empty")
			}
		})
		if err != nil || emptied.Held.Count == 0 {
			return err
		}
		return cli.SilentExitCode(cli.Degraded)
	}
	return c
}
