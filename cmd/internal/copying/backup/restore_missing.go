package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// restoreMissing is restore for a job with MissingFrom.
func (r *restoreRun) restoreMissing(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	if isWithin(r.MissingFrom, r.Dir) {
		return cli.Hint(fault.New(opRestore, fault.Invalid, "the missing files need a folder of their own"),
			"give a new directory")
	}
	if err := r.checkMissingFromDir(snapshot); err != nil {
		return err
	}
	damaged, err := findDamage(ctx, r.Client, r.MissingFrom)
	if err != nil {
		return err
	}
	if anyMissing, err := r.planMissing(ctx, restic, snapshot, damaged); err != nil || !anyMissing {
		return err
	}
	return r.restore(ctx, restic, snapshot)
}

// checkMissingFromDir refuses a MissingFrom above or below the directory of the run, in which all files would seem
// missing.
func (r *restoreRun) checkMissingFromDir(snapshot resticSnapshot) error {
	dir := snapshot.dirIn(r.driveID, r.Source)
	nested := isWithin(dir, r.MissingFrom) != isWithin(r.MissingFrom, dir)
	if dir == "" || !nested {
		return nil
	}
	top := filepath.Join(r.self.Mount, dir)
	return cli.Hint(fault.New(opRestore, fault.Invalid, "this is a backup of %s", cli.Printable(top)),
		"give --missing-from %s", cli.ShellQuote(top))
}

// planMissing limits the restore to the files that MissingFrom lacks, and names their size. It reports whether there
// is work to do.
func (r *restoreRun) planMissing(
	ctx context.Context, restic *resticRunner, snapshot resticSnapshot, damage unreadableDriveFiles,
) (_ bool, err error) {
	top := filepath.Join(r.self.Mount, r.MissingFrom)
	r.Note("comparing the backup with " + cli.Printable(top))
	r.missingFiles, err = restic.findMissing(ctx, snapshot.ID, top, damage)
	if err != nil {
		return false, err
	}

	// The folder is only a place from which people fetch files, so it needs no quotas or schedules.
	r.Directories = nil
	r.Options = Options{}
	r.EverySeconds = 0
	r.restrictTop()

	takenText := snapshot.Time.Local().Format(time.DateTime)
	if r.missingFiles.Files == 0 {
		r.Note("The drive has all files of the backup of " + takenText + ".")
		return r.resumedSnapshot != "", nil
	}

	r.Note(fmt.Sprintf("The backup of %s has %s, that the drive lacks, has in another version, or cannot read:",
		takenText, &r.missingFiles.fileTotals))
	for _, name := range r.missingFiles.examples {
		r.Note("  " + cli.Printable(filepath.Join(top, name)))
	}
	if more := int(r.missingFiles.Files) - len(r.missingFiles.examples); more > 0 {
		r.Note(fmt.Sprintf("  and %d more", more))
	}
	return true, nil
}

// restrictTop closes the new folder to the users whom only the parents of MissingFrom keep out.
func (r *restoreRun) restrictTop() {
	if r.Top == nil {
		return
	}
	for dir := path.Dir(r.MissingFrom); !isWithin(r.Dir, dir); dir = path.Dir(dir) {
		parent := r.attributesAt(dir)
		noACLs := parent.Xattrs[meta.AccessACL] == nil && r.Top.Xattrs[meta.AccessACL] == nil
		switch {
		case parent.Mode&0o001 != 0:
		case parent.Mode&0o010 != 0 && parent.GID == r.Top.GID && noACLs:
			r.Top.Mode &^= 0o007
		default:
			r.Top.Mode &^= 0o077
			delete(r.Top.Xattrs, meta.AccessACL)
		}
	}
}

// attributesAt describes a directory of the drive. One that cannot be examined lets nobody in.
func (r *restoreRun) attributesAt(dir string) dirAttributes {
	f, _, err := mounttab.OpenInDrive(r.self.Mount, dir, false)
	if err != nil {
		return dirAttributes{}
	}
	defer f.Close()
	a, err := attributesOf(f)
	if err != nil || a == nil {
		return dirAttributes{}
	}
	return *a
}

// askRestoreMissing asks whether the missing files should be restored.
func (r *restoreRun) askRestoreMissing(ctx context.Context) (bool, error) {
	r.Note("They would go into the new folder " + cli.Printable(r.target()) + ". Nothing is overwritten.")
	for {
		text, err := r.Ask(ctx, "Restore them? [yes]")
		if err != nil || text == "" {
			return err == nil, err
		}
		if agrees, err := human.ParseSwitch(text); err == nil {
			return agrees, nil
		}
	}
}

// checkRoom keeps the missing files from filling a drive that is in use.
func (r *restoreRun) checkRoom(ctx context.Context) error {
	st, err := r.Client.Status(ctx)
	if err != nil || st.Space == nil || r.resumedSnapshot != "" || r.missingFiles.Bytes <= st.Space.FreeBytes {
		return err
	}
	return cli.Hint(fault.New(opRestore, fault.NoSpace, "the files need %s, and the drive has space for %s",
		cluster.FormatBytes(r.missingFiles.Bytes), cluster.FormatBytes(st.Space.FreeBytes)),
		"free up space, and repeat the command")
}

// clearPartialRestore empties the folder of an interrupted restore of missing files. Other files may be missing by now,
// and restic would complete only those.
func clearPartialRestore(mark string) error {
	entries, err := os.ReadDir(filepath.Dir(mark))
	for _, e := range entries {
		if e.Name() != filepath.Base(mark) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(filepath.Dir(mark), e.Name())))
		}
	}
	return err
}

// includesMax returns how many bytes of patterns fit on a command line. Before 0.17, restic takes no file with them.
func includesMax() int {
	if runtime.GOOS == "windows" {
		return 24 << 10
	}
	return 256 << 10
}

// restoreInBatches calls restore with flags for some of the paths at a time, of about limit bytes.
func restoreInBatches(target string, paths []string, limit int, restore func(flags ...string) error) error {
	for len(paths) > 0 {
		var flags []string
		reopened := map[string]bool{"/": true}
		for used := 0; used < limit && len(paths) > 0; paths = paths[1:] {
			if err := reopenParents(target, paths[0], reopened); err != nil {
				return err
			}
			flag := "--include=" + literalPattern(paths[0])
			flags = append(flags, flag)
			used += len(flag)
		}
		if err := restore(flags...); err != nil {
			return err
		}
	}
	return nil
}

// reopenParents lets restic add a file to folders that an earlier batch has completed. restic sets their rights again.
func reopenParents(target, backupPath string, reopened map[string]bool) error {
	parent := path.Dir(backupPath)
	if reopened[parent] {
		return nil
	}
	reopened[parent] = true
	if err := reopenParents(target, parent, reopened); err != nil {
		return err
	}
	dirs, err := filepath.Glob(literalPattern(filepath.ToSlash(resolveLinks(target)) + parent))
	for _, dir := range dirs {
		if info, statErr := os.Lstat(dir); statErr == nil && info.IsDir() && resolveLinks(dir) == dir {
			err = errors.Join(err, dropDefaultACL(dir), os.Chmod(dir, info.Mode()|0o700))
		}
	}
	return err
}

// literalPattern returns a pattern for just one path. In brackets, U+FFFD also matches a byte that is not UTF-8.
var literalPattern = strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]", `\`, `\\`, "\uFFFD", "[\uFFFD]").Replace
