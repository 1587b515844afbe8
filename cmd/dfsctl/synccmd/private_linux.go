package synccmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/syncer"
	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/synced"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// exposureCheckTimeout limits the wait of a list for the drive.
const exposureCheckTimeout = 10 * time.Second

// folderExposureCheck compares who can enter the two sides of a folder. Its paths are relative to the folder.
type folderExposureCheck struct {
	syncer.FolderConfig
	mountPoint string // the directories above it guard nothing, because other machines mount the drive elsewhere
	sharedDirs []string
}

func newFolderExposureCheck(ctx context.Context, f syncer.FolderConfig) (folderExposureCheck, error) {
	mounts, mountsErr := mounttab.Mounts()
	m, _, _ := mounttab.Containing(mounts, f.Drive)
	shared, err := f.SharedFolders(ctx)
	return folderExposureCheck{f, m.Point, shared}, cmp.Or(mountsErr, err)
}

func (c folderExposureCheck) localReaders(dir string) syncer.AllowedReaders {
	return syncer.ReadersOf(filepath.Join(c.Local, dir), "/")
}

func (c folderExposureCheck) driveReaders(dir string) syncer.AllowedReaders {
	return syncer.ReadersOf(filepath.Join(c.Drive, dir), c.mountPoint)
}

func (c folderExposureCheck) isShared(dir string) bool {
	return slices.ContainsFunc(c.sharedDirs, func(shared string) bool { return fspath.IsWithin(dir, shared) })
}

// canMakePrivate reports whether a directory of the drive is the user's own, and has nothing to do with a shared
// folder.
func (c folderExposureCheck) canMakePrivate(dir string) bool {
	var st unix.Stat_t
	return unix.Lstat(filepath.Join(c.Drive, dir), &st) == nil && int(st.Uid) == os.Geteuid() && !c.isShared(dir) &&
		!slices.ContainsFunc(c.sharedDirs, func(shared string) bool { return fspath.IsWithin(shared, dir) })
}

// exposedDirs returns those of the top folder and the inner ones that are private here, but not on the drive.
func (c folderExposureCheck) exposedDirs(subdirs []string) (list []syncer.ExposedPrivatePath) {
	addCommand := "dfsctl sync add " + cli.ShellQuote(c.Local) + " " + cli.ShellQuote(c.Drive)
	for _, dir := range append([]string{"."}, subdirs...) {
		if (c.Open && dir == ".") || c.isShared(dir) || !c.localReaders(dir).Nobody {
			continue
		}
		onDrive := c.driveReaders(dir)
		if _, err := os.Lstat(filepath.Join(c.Drive, dir)); err != nil || onDrive.Nobody {
			continue
		}

		cure := addCommand + " --private closes it to all others; --private=false leaves it open"
		if !c.canMakePrivate(dir) {
			cure = "sync with a folder that is yours alone; or to leave it open: " + addCommand + " --private=false"
		} else if dir != "." {
			cure = "chmod go= on the drive closes such a folder; chmod go+rx on this machine leaves it open"
		}
		list = append(list, syncer.ExposedPrivatePath{Path: dir, Readers: onDrive.String(), Cure: cure})
	}
	return list
}

// withExposedPaths completes a report, unless the drive is out of reach.
func (c syncCommandContext) withExposedPaths(f syncer.FolderConfig, r syncer.FolderStatus) syncer.FolderStatus {
	if r.State == synced.Offline {
		return r
	}

	ctx, cancel := context.WithTimeout(c.Context(), exposureCheckTimeout)
	defer cancel()
	found := make(chan []syncer.ExposedPrivatePath, 1)
	go func(inner, files []string) { // ends with the mount's answer, or with the process
		defer close(found)
		if p, err := newFolderExposureCheck(ctx, f); err == nil && f.CheckDaemon(ctx) == nil {
			found <- append(p.exposedDirs(inner), f.ExposedFiles(files)...)
		}
	}(r.ClosedHere, r.PrivateFiles)

	known := false
	select {
	case r.Exposed, known = <-found:
	case <-ctx.Done():
	}
	if !known {
		r.Note = strings.TrimPrefix(r.Note+"; the drive does not tell now who can read the folder", "; ")
	}
	return r
}

func printExposedPaths(w io.Writer, f syncer.FolderConfig, list []syncer.ExposedPrivatePath) {
	more := len(list) - namesShownMax
	list = list[:min(len(list), namesShownMax)]
	for i, e := range list {
		verb := "enter"
		if e.File {
			verb = "read"
		}
		fmt.Fprintf(w, "  warning: only you can %s %s, but %s can %s %s\n",
			verb, displayPath(filepath.Join(f.Local, e.Path)), e.Readers, verb,
			displayPath(filepath.Join(f.Drive, e.Path)))
		if i+1 == len(list) || list[i+1].Cure != e.Cure {
			fmt.Fprintf(w, "    next: %s\n", e.Cure)
		}
	}
	if more > 0 {
		fmt.Fprintf(w, "  warning: --json lists %d more\n", more)
	}
}

// folderReadAccessPlan is the part of a plan that says who will be able to read.
type folderReadAccessPlan struct {
	Local   string                      `json:"local"` // for people, like Drive
	Drive   string                      `json:"drive"`
	Close   []string                    `json:"close,omitempty"` // the drive's directories that become private
	Exposed []syncer.ExposedPrivatePath `json:"exposed,omitempty"`

	exposure folderExposureCheck
	mode     fs.FileMode // of the missing folder
}

// planAccess gets the missing folder with the other one's mode, and the inner directories that are private only here.
func (a *addSyncedFolderCommand) planAccess(
	f syncer.FolderConfig, missingDir string, mode fs.FileMode, privateSubdirs []string,
) (*folderReadAccessPlan, error) {
	exposure, err := newFolderExposureCheck(a.Context(), f)
	if err != nil {
		return nil, err
	}
	if a.private && (exposure.isShared(".") || (missingDir != f.Drive && !exposure.canMakePrivate("."))) {
		return nil, cli.Hint(fault.New(addOp, fault.Refused, "%s is not yours alone", displayPath(f.Drive)),
			"leave out --private, or choose a folder of your own apart from shared folders")
	}

	plan := &folderReadAccessPlan{exposure: exposure}
	local := exposure.localReaders(".")
	drive := exposure.driveReaders(".")
	switch gid := inheritedGroup(filepath.Dir(missingDir), missingDir == f.Drive && exposure.isShared(".")); {
	case missingDir == f.Local:
		plan.mode = drive.NarrowMode(mode, gid)
		local = local.RestrictedBy(plan.mode, gid, false)
	case missingDir == f.Drive:
		plan.mode = local.NarrowMode(mode, gid)
		if a.private {
			plan.mode &= 0o700
		} else if f.Open {
			plan.mode = mode
		}
		if exposure.isShared(".") {
			plan.mode |= 0o070
		}
		drive = drive.RestrictedBy(plan.mode, gid, false)
	}

	if a.private && !drive.Nobody {
		plan.Close = []string{"."}
		drive.Nobody = true
	} else {
		plan.Exposed = exposure.exposedDirs(privateSubdirs)
	}
	plan.Local = local.String()
	plan.Drive = drive.String()
	return plan, nil
}

// inheritedGroup returns the group that a new entry of a directory gets.
func inheritedGroup(dir string, shared bool) uint32 {
	var st unix.Stat_t
	if unix.Stat(dir, &st) == nil && (shared || st.Mode&unix.S_ISGID != 0) {
		return st.Gid
	}
	return uint32(os.Getegid())
}

func (plan *folderReadAccessPlan) print(w io.Writer) {
	f := plan.exposure.FolderConfig
	for _, dir := range plan.Close {
		fmt.Fprintf(w, "  close to others:\t%s\n", displayPath(filepath.Join(f.Drive, dir)))
	}
	fmt.Fprintf(w, "  readers on the drive:\t%s\n  readers on this machine:\t%s\n", plan.Drive, plan.Local)
	printExposedPaths(w, f, plan.Exposed)
}

// makeFoldersPrivate closes the directories of the plan, and the exposed ones to which a person at a terminal consents.
func (a *addSyncedFolderCommand) makeFoldersPrivate(plan *folderReadAccessPlan) error {
	exposure := plan.exposure
	for _, e := range plan.Exposed {
		covered := slices.ContainsFunc(plan.Close, func(dir string) bool { return fspath.IsWithin(e.Path, dir) })
		if !covered && exposure.canMakePrivate(e.Path) && a.canPrompt() &&
			a.confirm("Close "+displayPath(filepath.Join(exposure.Drive, e.Path))+" to all other users?") {
			plan.Close = append(plan.Close, e.Path)
		}
	}
	for _, dir := range plan.Close {
		if err := exposure.makePrivate(a.Context(), dir); err != nil {
			return err
		}
	}
	return a.Context().Err()
}

func (c folderExposureCheck) makePrivate(ctx context.Context, dir string) error {
	tree, err := c.Options().Drive(ctx)
	if err != nil {
		return err
	}
	defer tree.Close()
	info, err := tree.Stat(dir)
	if err != nil {
		return err
	}
	return cmp.Or(tree.SetAttrs(dir, info.Perm&0o700, info.Mtime), tree.Sync([]string{dir})[0])
}

// changeAccess applies --private to a folder that is synced already.
func (a *addSyncedFolderCommand) changeAccess(f syncer.FolderConfig, open bool) (_ syncer.FolderConfig, err error) {
	if !a.Flags().Changed("private") {
		return f, nil
	}
	if err := f.CheckDaemon(a.Context()); err != nil {
		return f, err
	}

	wasOpen := f.Open
	f.Open = open
	a.doc.Readers, err = a.planAccess(f, "", 0, nil)
	if err == nil && !cli.WantsJSON(a.Command) {
		err = cli.PrintResult(a.Command, nil, func(w io.Writer) {
			fmt.Fprintf(w, "plan for the rights of %s:\n", displayPath(f.Drive))
			a.doc.Readers.print(w)
		})
	}

	if err != nil || a.dryRun {
		return f, err
	}
	if err := a.makeFoldersPrivate(a.doc.Readers); err != nil || open == wasOpen {
		return f, err
	}
	return f, a.store.Change(a.Context(), f)
}
