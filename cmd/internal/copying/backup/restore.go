package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/clock"
	"dfs/net/fault"
)

const opRestore = "backup restore"

// RestoreJob is a request to put a backup into a drive.
type RestoreJob struct {
	Client     *admin.Client
	Dir        string // within the drive; it must be missing or empty, or have an interrupted restore
	Repository Repository
	Snapshot   string // the beginning of its id in the repository; "": the newest complete one

	MissingFrom string // within the drive: restore only files that this directory lacks; "": all

	Confirm      bool // show who would get each top folder, and ask
	ReplaceEmpty bool // Dir may have empty folders, which are removed

	Access   func(context.Context) (admin.BackupAccess, error)
	Progress func(written int64)
	Note     func(text string) // for people

	Ask func(ctx context.Context, question string) (string, error) // nil: there is no terminal
}

// RestoreResult describes a complete restore.
type RestoreResult struct {
	Schema       int                 `json:"schema"`
	Path         admin.Path          `json:"path"`
	Snapshot     string              `json:"restic_snapshot"`
	Taken        time.Time           `json:"taken"`
	Settings     []admin.DirSettings `json:"settings"`      // those that were put back
	EverySeconds float64             `json:"every_seconds"` // of the backup's own schedule, which is not started
	Files        int64               `json:"files"`
	Bytes        int64               `json:"bytes"`
	Owners       []MappedOwner       `json:"owners,omitempty"`

	Options
}

// restoreRun is the state of one restore.
type restoreRun struct {
	RestoreJob
	backedUpDriveSettings
	self            admin.SelfStatus
	driveID         string // its id
	sameRun         bool   // the settings and the files are from one run
	resumedSnapshot string // the snapshot of an interrupted restore in the directory, see markedSnapshot
	failedSettings  int    // of settings
	keepsHoles      bool   // restic can restore sparse files as such

	mapping      *ownerMapping        // nil: the backup has no names
	missingFiles *filesNeedingRestore // nil: all files are restored

	// Only without root:
	gidByPath          map[string]int // of the backup's paths; restic sets none unless it can set the owner too
	hasUnreadableFiles bool           // a mode keeps the owner from reading a file
}

func newRestoreRun(j RestoreJob, st admin.Status) *restoreRun {
	return &restoreRun{RestoreJob: j, self: st.Self, driveID: st.Cluster.ID, gidByPath: map[string]int{}}
}

// Restore copies the files and the settings of a backup into a drive. It only reads the repository.
func Restore(ctx context.Context, job RestoreJob) (doc RestoreResult, err error) {
	if job.Confirm && job.Ask == nil {
		return doc, fault.New(opRestore, fault.Invalid, "--confirm needs a terminal")
	}

	if err := checkOwner(job.Client.Data()); err != nil {
		return doc, err
	}
	st, err := job.Client.Status(ctx)
	if err == nil {
		err = checkPeer(st)
	}
	if err != nil {
		return doc, err
	}

	r := newRestoreRun(job, st)
	if err := r.checkTarget(); err != nil {
		return doc, err
	}

	restic, snapshot, err := r.findSnapshot(ctx)
	if causeOf(err) == causeMissing {
		return doc, cli.Hint(fault.New(opRestore, fault.NotExist, "no repository is at %s", job.Repository),
			"check --from, and mount its disk")
	} else if err != nil {
		return doc, err
	}

	sum := cmp.Or(snapshot.Size, &fileTotals{})
	if job.MissingFrom == "" {
		err = r.restore(ctx, restic, snapshot)
	} else if err = r.restoreMissing(ctx, restic, snapshot); err == nil {
		sum = &r.missingFiles.fileTotals
	}

	return RestoreResult{
		Schema:       admin.Schema,
		Path:         admin.Path(job.Dir),
		Snapshot:     snapshot.ID,
		Taken:        snapshot.Time,
		Settings:     append([]admin.DirSettings{}, r.Directories...),
		EverySeconds: r.EverySeconds,
		Files:        sum.Files,
		Bytes:        sum.Bytes,
		Owners:       cmp.Or(r.mapping, &ownerMapping{}).rows,
		Options:      r.Options,
	}, err
}

// restore decides on the owners, and fills the directory.
func (r *restoreRun) restore(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	if r.missingFiles != nil {
		if err := r.checkRoom(ctx); err != nil {
			return err
		}
	}
	if err := r.planHoles(ctx, restic, snapshot); err != nil {
		return err
	}
	if err := r.planOwners(ctx, restic, snapshot); err != nil {
		return err
	}
	if byNames := r.mapping != nil && r.sameRun && os.Geteuid() == 0; r.Confirm || (hasOwners && !byNames) {
		if err := r.confirmOwners(ctx, restic, snapshot); err != nil {
			return err
		}
	}
	return r.fillTarget(ctx, restic, snapshot)
}

// checkTarget returns an error unless the drive serves, and the directory is missing or empty, or has a mark.
func (r *restoreRun) checkTarget() error {
	if !r.self.Ready {
		return cli.Hint(fault.New(opRestore, fault.Unreachable, "the mount does not serve: %s", r.self.Reason),
			"dfsctl wait ready")
	}
	entries, err := os.ReadDir(r.target())
	r.resumedSnapshot = markedSnapshot(entries)
	if (err == nil && (len(entries) == 0 || r.resumedSnapshot != "")) || errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return cli.Hint(fault.WrapKind(opRestore, fault.Invalid, err), "give a new or empty directory")
	}
	if empty := hasOnlyFolders(r.target(), emptyDepth); empty && r.ReplaceEmpty {
		return nil
	} else if empty {
		return cli.Hint(fault.New(opRestore, fault.NotEmpty, "%s has empty folders", cli.Printable(r.target())),
			"add --replace-empty to remove them")
	}
	return cli.Hint(fault.New(opRestore, fault.NotEmpty, "%s has files, and a restore replaces none",
		cli.Printable(r.target())), "give a new or empty directory")
}

func (r *restoreRun) target() string { return filepath.Join(r.self.Mount, r.Dir) }

// commandLine returns the arguments of dfsctl for this restore.
func (r *restoreRun) commandLine(snapshot resticSnapshot) string {
	text := fmt.Sprintf("backup restore %s --from %s --snapshot %.8s", cli.ShellQuote(r.target()),
		cli.ShellQuote(string(r.Repository)), snapshot.ID)
	if r.MissingFrom != "" {
		text += " --missing-from " + cli.ShellQuote(filepath.Join(r.self.Mount, r.MissingFrom))
	}
	return text
}

// findSnapshot opens the repository, chooses the files, and reads their settings.
func (r *restoreRun) findSnapshot(ctx context.Context) (restic *resticRunner, snapshot resticSnapshot, err error) {
	if err := r.Repository.checkPresent(); err != nil {
		return nil, snapshot, err
	}

	access, err := r.Access(ctx)
	if err == nil {
		restic, err = newRestic(r.Repository, access, filepath.Join(stateDirOf(r.Client), "cache"), false, r.Note)
	}
	if err == nil && !r.Repository.isLocal() {
		err = restic.open(ctx)
	}

	var snapshots []resticSnapshot
	if err == nil {
		err = restic.readJSON(ctx, &snapshots, "snapshots")
	}
	if err == nil {
		if slices.ContainsFunc(snapshots, func(s resticSnapshot) bool {
			return s.backupID() != snapshots[0].backupID()
		}) {
			restic.readSources(ctx, snapshots, "")
		}
		snapshot, err = r.chooseRun(ctx, snapshots, func(s *resticSnapshot) { restic.measure(ctx, s) })
	}
	if err != nil {
		return nil, snapshot, err
	}

	if r.MissingFrom == "" {
		r.Note("restoring " + snapshot.String() + ": " + snapshot.Size.String())
	}
	for _, s := range snapshots {
		if s.hasTag(incompleteTag) && s.backupID() == snapshot.backupID() && !s.Time.Before(snapshot.Time) {
			r.Note("the snapshot " + s.String() + " lacks the files that its run could not read")
		}
	}

	r.backedUpDriveSettings, r.sameRun, err = restic.settingsOf(ctx, snapshots, snapshot)
	switch {
	case err != nil:
		err = cli.Hint(fault.Wrap("the settings of the backup cannot be read", fault.WithoutAdvice(err)),
			"try again; for the files alone: restic restore %.8s --target DIR", snapshot.ID)
	case r.Schema == 0:
		r.Note("this backup has only files: set layouts, trash times, quotas, schedules and the top's mode by hand")
	case !r.sameRun:
		r.Note("the settings of this run are not in the repository, so those of the nearest run are used")
	}
	return restic, snapshot, err
}

// fillTarget does the work. Until it is complete, the directory is closed to other users: they must not see files that
// the top's mode protects, nor lay links for restic. Layouts come first, so that files are stored in the right way.
// Quotas come last, because a directory may have been over its limit.
func (r *restoreRun) fillTarget(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	unlock, err := r.lock()
	if err != nil {
		return err
	}
	defer unlock()

	dir, _, err := mounttab.OpenInDrive(r.self.Mount, r.Dir, true)
	if err != nil {
		return fault.WrapKind(opRestore, fault.Other, err)
	}
	defer dir.Close()
	oldAttrs, err := attributesOf(dir)
	if err = errors.Join(err, r.keepChosenSettings(ctx)); err != nil {
		return err
	}

	if r.resumedSnapshot != "" {
		err = r.checkResumed(ctx, snapshot)
	} else if err = r.claimTarget(dir); err != nil {
		err = errors.Join(err, oldAttrs.applyTo(dir))
	}
	if err != nil {
		return err
	}

	readable, err := os.Open(mounttab.PathOfOpen(dir)) // for fsync; the restored mode may not permit this later
	if err != nil {
		return fault.WrapKind(opRestore, fault.Other, err)
	}
	defer readable.Close()

	restoreRecord := backups.UnfinishedRestore{
		Mark:    admin.Path(filepath.ToSlash(markPath(r.Dir, snapshot.ID))),
		Command: r.commandLine(snapshot),
	}
	if err := restoreRecord.Save(r.Client.Data()); err != nil {
		r.Note("dfsctl status will not show this restore: " + fault.Text(err))
	}
	err = withIncompleteMark(ctx, markPath(r.target(), snapshot.ID), func() error {
		if err := r.restoreFiles(ctx, restic, snapshot); err != nil {
			return r.warnOfOwners(err)
		}
		if err := r.restoreOwners(ctx); err != nil {
			return r.warnOfOwners(err)
		}
		return syncRestored(readable) // before the mark goes
	})

	if err == nil {
		ctx = context.WithoutCancel(ctx) // without the mark, the rest could not be resumed
	}
	if ctx.Err() != nil {
		err = fault.New(opRestore, fault.Canceled, "it was interrupted")
	}
	if err != nil {
		return cli.Hint(fault.Wrap("the restore is incomplete, and some files may lack bytes",
			fault.WithoutAdvice(err)),
			"repeat the command to go on; until then %s is closed to other users", cli.ShellQuote(r.target()))
	}

	restoreRecord.Remove(r.Client.Data())
	r.restoreLimits(ctx)
	r.renameTrashes()
	r.noteFailure(".", "the patterns of --exclude", writePatterns(stateDirOf(r.Client),
		backups.ID(r.self.ID, r.Dir, string(r.Repository))+restoredSuffix, r.Exclude))
	r.noteFailure(".", "its mode, owner and attributes", cmp.Or(r.Top, oldAttrs).applyTo(dir))
	r.restoreSharing(ctx)
	if err := syncRestored(readable); err != nil {
		return err
	}
	if r.failedSettings > 0 {
		return cli.Hint(fault.New(opRestore, fault.Other, "the files are back, but %s failed",
			cli.Count(r.failedSettings, "setting")), "set those by hand")
	}
	return nil
}

// syncRestored returns when the log has the restored files. With write-back caching their closes have not waited for
// it, and the fsync of a directory does.
func syncRestored(dir *os.File) error {
	if runtime.GOOS == "windows" { // a directory that is open for reading cannot be flushed
		return nil
	}
	return fault.WrapKind(opRestore, fault.Other, dir.Sync())
}

// claimTarget closes the directory to other users, and checks that it is still empty.
func (r *restoreRun) claimTarget(dir *os.File) error {
	err := cmp.Or(closeToOthers(dir), r.checkTarget())
	if err == nil && r.resumedSnapshot != "" {
		return fault.New(opRestore, fault.NotEmpty, "another restore has begun in %s", cli.Printable(r.target()))
	}
	if err == nil && r.ReplaceEmpty {
		return fault.WrapKind("remove the empty folders", fault.Other, removeEmptyFolders(dir, emptyDepth))
	}
	return err
}

// checkResumed returns an error unless the interrupted restore can go on with these files.
func (r *restoreRun) checkResumed(ctx context.Context, snapshot resticSnapshot) error {
	if !strings.HasPrefix(snapshot.ID, r.resumedSnapshot) {
		return cli.Hint(fault.New(opRestore, fault.NotEmpty, "%s has a part of the snapshot %s",
			cli.Printable(r.target()), r.resumedSnapshot), "leave --snapshot out, or give a new or empty directory")
	}
	shortened := map[string]bool{}
	listed, _ := r.Client.AcceptShortened(ctx, r.Dir, false) // without the list, these files count as changed
	for _, file := range listed.Files {
		shortened[filepath.Join(r.self.Mount, string(file))] = true
	}
	return checkPartialRestore(markPath(r.target(), snapshot.ID), r.self.Mount, shortened)
}

// restoreFiles does the part of the work that needs the mark.
func (r *restoreRun) restoreFiles(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	if r.resumedSnapshot != "" {
		r.Note("resuming the interrupted restore; a restic older than 0.17 fetches the finished files again")
		if err := reopenPartialRestore(r.target()); err != nil {
			return err
		}
	}

	if r.resumedSnapshot != "" && r.missingFiles != nil {
		if err := clearPartialRestore(markPath(r.target(), snapshot.ID)); err != nil {
			return err
		}
	}

	if r.sameRun {
		r.dropExcluded(ctx, restic, snapshot)
		r.restoreLayouts(ctx)
		if r.Empty {
			return ctx.Err()
		}
	}

	err := r.copyFiles(ctx, restic, snapshot)
	if !r.sameRun {
		r.restoreLayouts(ctx)
	}
	return cmp.Or(err, ctx.Err())
}

// lock keeps a second restore from finding the same directory empty.
func (r *restoreRun) lock() (unlock func(), err error) {
	if err := os.MkdirAll(stateDirOf(r.Client), 0o700); err != nil {
		return nil, fault.WrapKind(opRestore, fault.Other, err)
	}
	l, err := pidlock.Take(filepath.Join(stateDirOf(r.Client), "restoring"))
	if errors.Is(err, fault.Busy) {
		return nil, cli.Hint(fault.New(opRestore, fault.Busy, "another one is in progress"), "wait for its end")
	} else if err != nil {
		return nil, err
	}
	return l.Release, nil
}

// copyFiles runs restic. The progress comes from the mount, because restic reports none before 0.16.
func (r *restoreRun) copyFiles(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	defer cancel()

	var outputMu sync.Mutex
	restic.note = func(text string) {
		outputMu.Lock()
		defer outputMu.Unlock()
		r.Note(text)
	}

	reporter.Go(func() {
		for clock.Sleep(ctx, reportInterval) {
			if st, err := r.Client.Status(ctx); err == nil && st.Self.WrittenBytes >= r.self.WrittenBytes {
				outputMu.Lock()
				r.Progress(int64(st.Self.WrittenBytes - r.self.WrittenBytes))
				outputMu.Unlock()
			}
		}
	})

	if r.hasStripedLayout(ctx) {
		if r.resumedSnapshot != "" {
			r.makeRoom(ctx, restic.note)
		}
		restic.processMonitor = func(ctx context.Context, p *os.Process) { r.convertInRounds(ctx, p, restic.note) }
	}
	if r.hasUnreadableFiles {
		restic.note("only root may read some of the files, so restic does not read the result again to verify it")
	}

	args := []string{"restore", "--no-lock", fmt.Sprint("--verify=", !r.hasUnreadableFiles), "--target=" + r.target(),
		snapshot.ID}
	if r.keepsHoles {
		args = append(args, sparseFlag)
	}
	restore := func(flags ...string) error {
		_, err := restic.call(ctx, nil, nil, slices.Concat(args, flags)...)
		return err
	}

	if r.missingFiles != nil {
		return restoreInBatches(r.target(), r.missingFiles.paths, includesMax(), restore)
	}
	return restore()
}
