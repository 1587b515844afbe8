package historycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/dfsctl/servecmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/restore"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/fspath"
)

// snapshotRestoreResult is the output of `dfsctl snapshot restore`. Its paths are those of this machine.
type snapshotRestoreResult struct {
	Schema     int            `json:"schema"`
	Snapshot   admin.Snapshot `json:"snapshot"`
	To         admin.Path     `json:"to"`
	Aside      admin.Path     `json:"aside,omitempty"`     // where the version is that was present
	Displaced  []admin.Path   `json:"displaced,omitempty"` // entries that programs created meanwhile
	Files      int            `json:"files"`
	Bytes      int64          `json:"bytes"`
	Unreadable int            `json:"unreadable"` // files and directories that were left out
	Skipped    []admin.Path   `json:"skipped"`    // the first of them
	Unset      map[string]int `json:"unset"`      // attributes that could not be set, by kind

	AsideToo  []admin.Path `json:"aside_too,omitempty"`  // parts of the present version that stay in their quotas
	Unchanged int          `json:"unchanged,omitempty"`  // files that stayed in place, for lack of room
	LeftAlone []admin.Path `json:"left_alone,omitempty"` // excluded directories, or new ones above them
	Narrowed  bool         `json:"narrowed,omitempty"`   // its mode shuts out those who could not read it

	leftovers restore.LeftoverStagingDirs
}

func (x *commands) snapshotRestoreCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore PATH NAME",
		Short: "restore a file or directory from a snapshot",
		Long: `Restore PATH from the snapshot NAME, with owners, modes, times, extended attributes, links and
holes. Stop the programs that use PATH first.

Nothing is overwritten: the current version becomes PATH.before-restore. A directory that cannot be renamed, such as
one with a quota, keeps its files in PATH/before-restore-XXXX. If there is not enough space for both versions,
unchanged files stay in place. Directories keep their quotas, schedules and trash settings, and those excluded from
the snapshot are left alone.

The command copies with your permissions. If you may not read some files, it restores the others and exits with code 4.
--skip-damaged treats files with lost data the same way.` + addsNoReadersHelp + snapshotTimesHelp,
		Example: "  dfsctl snapshot restore ~/dfs/thesis/main.tex before-review\n" +
			"  dfsctl snapshot restore ~/dfs/thesis before-review --to ~/dfs/old-thesis",
		Args: cobra.ExactArgs(2),
	}

	to := peerconf.PathFlag(c.Flags(), "to", "",
		"restore to this new path, even outside the drive, and leave PATH alone")
	skipDamaged := c.Flags().Bool("skip-damaged", false, "read each file first, and skip it if that fails")
	c.RunE = x.WithDrivePath(false, func(c *cobra.Command, p locate.DrivePath, args []string) error {
		if c.Flags().Changed("to") && *to == "" {
			return cli.Hint(fault.New("snapshot restore", fault.Invalid, "--to is empty"), "give it a new path")
		}

		from, err := chooseSnapshot(c.Context(), p, args[1])
		if err != nil {
			return err
		}
		version, err := p.Client.FindInSnapshot(c.Context(), p.Path, from.name())
		if err != nil {
			return err
		}

		if p.MountPoint == "" {
			return cli.Hint(fault.New("snapshot restore", fault.Unsupported, "the drive is not mounted here"),
				"the same command on a machine with a mount")
		}
		if err := checkTargetDir(*to); err != nil && version.Type != "directory" {
			return err
		}

		// The check comes before the restore, because afterwards the path exists in any case.
		_, statErr := os.Lstat(p.LocalPath(admin.Path(p.Path)))
		doc, err := restoreVersion(c, p, version, *to, *skipDamaged)
		if err != nil {
			return restoreError(err, p.LocalPath(version.At), doc.leftovers)
		}
		if len(doc.leftovers.Stages) > 0 {
			found, next := describeLeftovers(doc.leftovers)
			fmt.Fprintf(c.ErrOrStderr(), "note: %s; %s\n", found, next)
		}

		err = cli.PrintResult(c, doc, func(w io.Writer) {
			printSnapshotRestore(w, doc)
			from.printChoice(w)
			printMovedSettings(c.Context(), w, p, string(doc.Aside))
			if statErr != nil && *to == "" && version.Type == "directory" {
				fmt.Fprintln(w,
					"note: it is a new directory, without the quota, sharing, schedule and snapshots of the old one")
			}
		})
		servecmd.NotePausedLogins(c.ErrOrStderr(), x.ListMounts, string(doc.To))
		if err != nil || doc.Unreadable == 0 {
			return err
		}
		return cli.SilentExitCode(cli.Refused)
	})
	return c
}

// restoreVersion copies v to a path, or if that is "" to its own place.
func restoreVersion(
	c *cobra.Command, p locate.DrivePath, v admin.Version, to string, skipDamaged bool,
) (doc snapshotRestoreResult, err error) {
	lastReport := time.Now()
	opts := restore.Options{
		InPlace:     to == "",
		Depth:       strings.Count(string(v.At[len(v.Snapshot.At):]), "/"),
		Mount:       p.MountPoint,
		Ino:         v.Ino,
		Anchored:    v.Anchored,
		SkipDamaged: skipDamaged,
		Progress: func(r restore.Result) {
			if time.Since(lastReport) >= 5*time.Second {
				lastReport = time.Now()
				fmt.Fprintf(c.ErrOrStderr(), "%s, %s so far\n", cli.Count(r.Files, "file"),
					cluster.FormatBytes(r.Bytes))
			}
		},
	}

	if opts.InPlace {
		to = p.LocalPath(admin.Path(p.Path))
		opts.Excluded = v.Excluded
	} else if info, err := os.Stat(to); err == nil && info.IsDir() && v.Type != "directory" {
		to = filepath.Join(to, filepath.Base(p.Path))
	}
	if to, err = peerconf.AbsolutePath(to); err != nil {
		return doc, err
	}

	result, err := restore.Run(c.Context(), p.LocalPath(v.At), to, opts)
	doc = snapshotRestoreResult{
		Schema:     admin.Schema,
		Snapshot:   v.Snapshot,
		To:         admin.Path(to),
		Aside:      admin.Path(result.Aside),
		Files:      result.Files,
		Bytes:      result.Bytes,
		Unreadable: result.Unreadable,
		Skipped:    []admin.Path{},
		Unset:      result.Unset,
	}
	doc.Unchanged = result.Unchanged
	doc.leftovers = result.Left
	doc.Narrowed = result.Narrowed

	for _, path := range result.AsideToo {
		doc.AsideToo = append(doc.AsideToo, admin.Path(path))
	}
	for _, path := range result.LeftAlone {
		doc.LeftAlone = append(doc.LeftAlone, admin.Path(path))
	}
	for _, path := range result.Skipped {
		doc.Skipped = append(doc.Skipped, admin.Path(path))
	}
	for _, path := range result.Displaced {
		doc.Displaced = append(doc.Displaced, admin.Path(path))
	}
	return doc, err
}

// restoreError gives an error of the system its kind and a next step.
func restoreError(err error, sourcePath string, leftovers restore.LeftoverStagingDirs) error {
	kind := fault.Other
	hint := "dfsctl status, then try again"
	switch {
	case errors.Is(err, context.Canceled):
		kind = fault.Canceled
		hint = "the same command starts over; nothing has changed"
	case errors.Is(err, restore.ErrHidden):
		kind = fault.Conflict
		hint = "rename the entry .snapshots on that path"
	case errors.Is(err, restore.ErrExcluded):
		kind = fault.Conflict
		hint = "rename that directory, or use --to; nothing has changed"
	case errors.Is(err, restore.ErrReaders):
		kind = fault.Permission
		hint = "the same command with --to in a private folder; to share it, move it from there"
	case errors.Is(err, fs.ErrExist):
		kind = fault.Exist
		hint = "give --to a path that does not exist"
	case errors.Is(err, fs.ErrPermission):
		kind = fault.Permission
		hint = "the same command with sudo, or with --to and a place where you may write"
	case oserr.Is(err, syscall.EIO):
		hint += "; if files are lost for good, --skip-damaged restores the others"
	case oserr.Is(err, syscall.EROFS):
		kind = fault.ReadOnly
		hint = "give --to a place where you may write"
	case oserr.Is(err, syscall.EDQUOT):
		kind = fault.Quota
		hint = "give --to a place outside the quota, or raise the limit (dfsctl quota list)"
	case oserr.Is(err, syscall.ENOSPC):
		kind = fault.NoSpace
		hint = "free some space, or give --to a place on another disk"
	case errors.Is(err, fs.ErrNotExist), oserr.Is(err, syscall.ENOTDIR):
		kind = fault.NotExist
		hint = "ls -d " + cli.Printable(sourcePath) + ", and check the directory of the target"
	}

	text := strings.TrimPrefix(strings.ReplaceAll(err.Error(), "\n", "; "), "restore ")
	text = strings.TrimSuffix(text, ": "+fs.ErrExist.Error()) // the kind says that
	if len(leftovers.Stages) > 0 && (kind == fault.Quota || kind == fault.NoSpace || kind == fault.Exist) {
		found, remove := describeLeftovers(leftovers)
		text += "; " + found
		if kind == fault.Exist {
			hint += "; " + remove
		} else {
			hint = "free up space and try again; " + remove
		}
	}
	return cli.Hint(fault.New("snapshot restore", kind, "%s", admin.Printable(text)), "%s", hint)
}

// describeLeftovers describes the directories of other restores, and the step that frees their room.
func describeLeftovers(l restore.LeftoverStagingDirs) (description, hint string) {
	quoteAll := func(paths []string) (s string) {
		for _, path := range paths {
			s += " " + cli.ShellQuote(path)
		}
		return s
	}
	description = "an unfinished restore has left hidden copies from a snapshot"
	if len(l.Asides) > 0 {
		description += ", and the files that were set aside are in" + quoteAll(l.Asides)
	}
	return description, "unless that restore still runs, remove its copies: rm -rf" + quoteAll(l.Stages)
}

// printMovedSettings names the settings that have moved aside with directories that the snapshot lacks.
func printMovedSettings(ctx context.Context, w io.Writer, p locate.DrivePath, asidePath string) {
	relPath, err := filepath.Rel(p.MountPoint, asidePath)
	if asidePath == "" || err != nil {
		return
	}

	doc, _ := p.Client.Snapshots(ctx, filepath.ToSlash(relPath)) // the restore is done in any case
	for _, s := range doc.Schedules {
		if fspath.IsWithin(string(s.Dir), string(doc.Path)) {
			fmt.Fprintf(w, "note: the schedule %s has moved with %s; set it again for the restored directory\n", s.Keep,
				p.DisplayPath(s.Dir))
		}
	}
	for _, dir := range doc.Excluded {
		if fspath.IsWithin(string(dir), string(doc.Path)) {
			fmt.Fprintf(w, "note: %s is left out of schedules; exclude the restored directory, too\n",
				p.DisplayPath(dir))
		}
	}

	quotas, _ := p.Client.Quotas(ctx, "")
	for _, q := range quotas.Directories {
		if fspath.IsWithin(string(q.Path), "/"+filepath.ToSlash(relPath)) {
			fmt.Fprintf(w, "note: a quota has moved with %s; set it again for the restored directory\n",
				p.DisplayPath(q.Path))
		}
	}
}

func printSnapshotRestore(w io.Writer, doc snapshotRestoreResult) {
	fmt.Fprintf(w, "restored %s from the snapshot %s: %s, %s\n", cli.Printable(string(doc.To)),
		cli.Printable(doc.Snapshot.Name), cli.Count(doc.Files, "file"), cluster.FormatBytes(doc.Bytes))
	if doc.Narrowed {
		printNarrowedNote(w, cli.Printable(string(doc.To)))
	}
	if doc.Aside != "" {
		fmt.Fprintf(w, "the version that was there is now %s\n", cli.Printable(string(doc.Aside)))
	}
	for _, path := range doc.AsideToo {
		fmt.Fprintf(w, "a part of it could not leave its quota or shared folder, and is now %s\n",
			cli.Printable(string(path)))
	}

	for _, path := range doc.LeftAlone {
		fmt.Fprintf(w, "note: %s stays as it is, because the snapshot leaves out its files\n",
			cli.Printable(string(path)))
	}
	if doc.Unchanged > 0 {
		fmt.Fprintf(w, "note: there is no space for both versions, so %s stayed in place\n",
			cli.Count(doc.Unchanged, "unchanged file"))
	}
	for _, path := range doc.Displaced {
		fmt.Fprintf(w, "note: a file that a program created meanwhile is now %s\n", cli.Printable(string(path)))
	}
	for _, what := range slices.Sorted(maps.Keys(doc.Unset)) {
		fmt.Fprintf(w, "note: %s could not be restored for %s\n", what, cli.Count(doc.Unset[what], "file"))
	}

	if doc.Unreadable > 0 {
		fmt.Fprintf(w, "left out, because you cannot read them: %d\n", doc.Unreadable)
	}
	for _, path := range doc.Skipped {
		fmt.Fprintf(w, "  %s\n", cli.Printable(string(path)))
	}
}
