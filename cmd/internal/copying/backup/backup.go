// Package backup copies a snapshot of a directory to a repository of restic, and reports the result to the daemon,
// where package cluster/backups keeps it. Restore puts such a copy into a drive.
//
// Run is called by `dfsctl backup run`, and for schedules by a child of `dfsd up`. The daemon cannot call it, because
// it must not start programs that use its mount. DESIGN.md has the reasons for the details.
package backup

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	reportInterval   = 2 * time.Second // of progress
	lockWaitTimeout  = time.Minute     // for the end of another run
	repoWaitTimeout  = 3 * time.Minute // for the network or the disk of a repository
	repoPollInterval = 5 * time.Second
	reportTimeout    = time.Minute // of the result: the daemon may be restarting
)

// Causes of failures. All users of all peers see them, so they name no file.
const (
	causeProgram      = "restic cannot be started"
	causeSecret       = "the stored password cannot be read"
	causeMissing      = "the repository is missing"
	causeBadLocation  = "the repository is in the wrong place"
	causePassword     = "the password is wrong"
	causeLocked       = "the repository is locked"
	causeFull         = "the disk of the repository is full"
	causeTempDiskFull = "the disk for restic's temporary files is full"
	causeStalled      = "the run has made no progress for hours"
	causeCheck        = "the repository has failed its check"
	causeOpen         = "the repository cannot be opened"
	causeSnapshot     = "no snapshot of the directory can be read"
	causeIncomplete   = "some files could not be read"
	causeUnfinished   = "the run was killed, or has ended with its peer"
	causeSettings     = "the files are saved, but their settings cannot be read"
	causeRestoring    = "a restore of the directory is incomplete"
	causeOther        = "restic has failed"
)

// runError is an error with one of the causes above.
type runError struct {
	error
	cause string
}

func (e *runError) Unwrap() error { return e.error }

func withCause(cause string, err error) error {
	if err == nil {
		return nil
	}
	return &runError{err, cause}
}

// Job is a request for one run.
type Job struct {
	Client     *admin.Client
	Dir        string // within the drive
	Repository Repository
	Every      *time.Duration // the new schedule; 0: none; nil: as it is
	Create     bool           // create the repository also if its disk seems to be missing
	IfDue      bool           // do nothing unless the schedule wants a run now

	At     *string // the new admin.BackupRules.At; nil: as it is
	Keep   *int    // likewise
	Resume bool    // a person confirms that a paused retention may go on

	Exclude []string // the new patterns of files to leave out, of which empty ones do not count; nil: as they are

	// RestoreMissing answers the offer of files that only the repository has. If it is nil, a first run asks or warns.
	RestoreMissing *bool
	Ask            func(ctx context.Context, question string) (string, error) // nil: there is no terminal
	Restoring      func(written int64)                                        // the progress of that restore

	PasswordFile string // that Access reads, or ""

	// Access returns the secrets. stored says that the schedule has some, and unchecked that the repository may be new,
	// so that nothing would reveal a mistyped password.
	Access   func(ctx context.Context, stored *admin.BackupAccess, unchecked bool) (admin.BackupAccess, error)
	Progress func(admin.BackupProgress) // may be nil
	Note     func(text string)          // for people; may be nil
}

// Result describes a complete run.
type Result struct {
	Schema       int        `json:"schema"`
	ID           string     `json:"id"`
	Path         admin.Path `json:"path"`
	Repository   admin.Path `json:"repository"`
	Created      bool       `json:"created"`         // this run has created the repository
	Snapshot     string     `json:"restic_snapshot"` // its id in the repository
	Taken        time.Time  `json:"taken"`           // time of the files
	Files        int64      `json:"files"`
	Bytes        int64      `json:"bytes"`
	FilesRead    int64      `json:"files_read"` // new or changed
	AddedBytes   int64      `json:"added_bytes"`
	EverySeconds float64    `json:"every_seconds"` // 0: there is no schedule

	Missed []string `json:"missed,omitempty"` // peers whose newest changes it may lack

	admin.BackupRules
	Removed int `json:"removed_runs,omitempty"` // by the retention

	Exclude []string `json:"exclude,omitempty"` // patterns of the files that were left out

	Restored admin.Path `json:"restored,omitempty"` // the new folder with the files that only the repository had
}

// backupRun is the state of one run.
type backupRun struct {
	Job
	status         admin.Status
	result         Result
	knownToCluster atomic.Bool // the cluster has a record of this backup
	progress       atomic.Pointer[admin.BackupProgress]

	failedCheck     bool // the last run has ended with causeCheck
	waitsForRepo    bool // the repository may need some time to appear
	newSchedule     bool // there was no schedule before this run
	restic          *resticRunner
	matchedPatterns map[string]bool    // the readings of patterns that have matched in the survey
	record          retentionRunRecord // of this run, once it is complete
}

// ErrRunning is the error of a run while another one is in progress.
var ErrRunning = fault.New("backup", fault.Busy, "another run is in progress")

// errRemoved ends a run whose backup a user has removed.
var errRemoved = fault.Advise(fault.New("backup", fault.Canceled, "it was removed meanwhile"), "dfsctl backup list")

// Run makes one backup. The cluster learns of a new backup only once its repository is open, so a mistyped command
// leaves no failure in the status. An interrupted run is not recorded either, but a killed one is.
func Run(ctx context.Context, job Job) (_ Result, err error) {
	r := &backupRun{Job: job, matchedPatterns: map[string]bool{}}
	if r.Note == nil {
		r.Note = func(string) {}
	}

	if err := checkOwner(job.Client.Data()); err != nil {
		return r.result, err
	}
	r.status, err = job.Client.Status(ctx)
	if err != nil {
		return r.result, err
	}
	if err := checkPeer(r.status); err != nil {
		return r.result, err
	}

	r.result = Result{
		Schema:     admin.Schema,
		ID:         backups.ID(r.status.Self.ID, job.Dir, string(job.Repository)),
		Path:       admin.Path(job.Dir),
		Repository: admin.Path(job.Repository),
	}
	unlock, err := r.lock(ctx)
	if err != nil {
		return r.result, err
	}
	defer unlock()

	_ = reportUnfinished(ctx, job.Client, r.result.ID) // a trouble with the peer also stops this run, which explains it
	listing, err := job.Client.Backups(ctx)
	if err != nil {
		return r.result, err
	}

	existing, known := Find(listing, r.result.ID)
	if job.IfDue && !IsDue(existing) {
		return r.result, nil
	}
	if err := cmp.Or(r.planSchedule(existing), r.planExclude(known)); err != nil {
		return r.result, err
	}

	r.knownToCluster.Store(known)
	r.result.EverySeconds = existing.EverySeconds
	r.failedCheck = existing.Failures > 0 && existing.Cause == causeCheck
	r.waitsForRepo = job.IfDue && existing.Cause != causeOpen && existing.Cause != causeMissing
	repoUsedBefore := slices.ContainsFunc(listing.Backups, func(b admin.Backup) bool {
		return b.Here && Repository(b.Repository) == job.Repository
	})

	err = r.runWithProgress(ctx, func(ctx context.Context) error {
		err := r.backUp(ctx, repoUsedBefore)
		if causeOf(err) == causeFull && r.restic != nil {
			return r.cleanUpFullDisk(ctx, err)
		}
		return err
	})

	if err = r.finish(ctx, err); err == nil && r.result.EverySeconds > 0 {
		err = r.applyRetention(ctx)
	}
	return r.result, err
}

// Find returns the backup with an id.
func Find(all admin.Backups, id string) (admin.Backup, bool) {
	if i := slices.IndexFunc(all.Backups, func(b admin.Backup) bool { return b.ID == id }); i >= 0 {
		return all.Backups[i], true
	}
	return admin.Backup{}, false
}

// IsDue reports whether the schedule of a backup wants a run on this machine now.
func IsDue(b admin.Backup) bool { return b.Here && b.Next != nil && !b.Next.After(time.Now()) }

// checkPeer returns an error if the peer cannot make backups.
func checkPeer(st admin.Status) error {
	for _, p := range st.Peers {
		if p.ID == st.Self.ID && p.Role != "admin" {
			return cli.Hint(fault.New("backup", fault.Permission,
				"this peer has the role %s, and only an admin may do that", p.Role), "the same command on an admin")
		}
	}
	if st.Self.Mount == "" {
		return cli.Hint(fault.New("backup", fault.Refused, "this peer has no mount, so restic cannot reach the files"),
			"the same command on a peer with a mount")
	}
	return nil
}

// lock keeps a second run from replacing the snapshot that this one reads.
func (r *backupRun) lock(ctx context.Context) (unlock func(), err error) {
	if err := os.MkdirAll(r.stateDir(), 0o700); err != nil {
		return nil, fault.WrapKind("backup", fault.Other, err)
	}
	path := filepath.Join(r.stateDir(), r.result.ID+lockSuffix)
	l, err := pidlock.Take(path)
	if errors.Is(err, fault.Busy) && !r.IfDue {
		r.Note("waiting for another run of this backup")
		ctx, cancel := context.WithTimeout(ctx, lockWaitTimeout)
		defer cancel()
		l, err = pidlock.TakeWithin(ctx, path)
	}
	if errors.Is(err, fault.Busy) {
		return nil, cli.Hint(ErrRunning, "dfsctl backup list shows its progress")
	} else if err != nil {
		return nil, err
	}
	return l.Release, nil
}

func (r *backupRun) stateDir() string { return stateDirOf(r.Client) }

// runWithProgress runs fn, and meanwhile tells the daemon its progress. It cancels fn if the backup is removed.
func (r *backupRun) runWithProgress(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	defer cancel(nil)
	r.progress.Store(&admin.BackupProgress{})
	reporter.Go(func() {
		for ok := true; ok; ok = clock.Sleep(ctx, reportInterval) {
			if r.knownToCluster.Load() && r.reportProgress(ctx) {
				cancel(errRemoved)
			}
		}
	})
	err := fn(ctx)
	if err != nil && context.Cause(ctx) == errRemoved {
		return errRemoved
	}
	return err
}

// reportProgress reports the progress, and returns true if the record is gone.
func (r *backupRun) reportProgress(ctx context.Context) bool {
	err := r.Client.ReportBackup(ctx, admin.BackupReport{ID: r.result.ID, Progress: r.progress.Load()})
	if !errors.Is(err, fault.NotExist) { // a missing socket has this kind, too
		return false
	}
	all, err := r.Client.Backups(ctx)
	_, known := Find(all, r.result.ID)
	return err == nil && !known
}

// backUp does the work. repoUsedBefore says that this peer has written to the repository before.
func (r *backupRun) backUp(ctx context.Context, repoUsedBefore bool) error {
	if err := r.checkDir(); err != nil {
		return withCause(causeSnapshot, err)
	}

	// A directory in or below an incomplete restore may have files that only look complete.
	for dir, below := r.Dir, ""; dir != below; dir, below = filepath.Dir(dir), dir {
		if at := filepath.Join(r.status.Self.Mount, dir); TargetStateOf(at) == Unfinished {
			return restoringError(at)
		}
	}

	if err := r.Repository.checkOutside(ctx, r.status); err != nil {
		return withCause(causeBadLocation, err)
	}

	r.warnOfPasswordFile(ctx)
	restic, err := r.awaitRepository(ctx, repoUsedBefore)
	if err != nil {
		return err
	}
	r.restic = restic

	if err := r.takeOver(ctx); err != nil {
		return err
	}
	if err := r.storeExclude(); err != nil {
		return err
	}
	if err := r.storeSchedule(ctx); err != nil {
		return err
	}

	_ = os.Remove(filepath.Join(r.stateDir(), r.result.ID+restoredSuffix)) // most runs follow no restore
	r.markUnfinished()
	snap, err := r.takeSnapshot(ctx)
	if err != nil {
		return withCause(causeSnapshot, err)
	}
	defer snap.dir.Close()

	owners := map[ownerID]bool{}
	if err := r.scanSnapshot(ctx, snap, "/", owners); err != nil {
		return err
	}
	settings, settingsErr := r.readSettings(ctx, snap, owners) // an error must not keep the files from being saved

	restic.excludeArgs = excludeFlags(snap.dir.Name(), r.resticPatterns())
	began := time.Now()
	summary, err := restic.backUp(ctx, snap.dir, r.status.Cluster.Name, func(p admin.BackupProgress) {
		r.progress.Store(&p)
		if r.Progress != nil {
			r.Progress(p)
		}
	})
	if err == nil { // restic skips files that vanish, and creates missing folders
		err = errors.Join(withCause(causeIncomplete, r.checkUnchanged(ctx, snap)), r.Repository.checkPresent())
	}
	if err != nil {
		restic.markIncomplete(ctx, summary.Snapshot)
		return err
	}
	if settingsErr != nil {
		return withCause(causeSettings, fault.Wrap(causeSettings, settingsErr))
	}

	settings.Snapshot = summary.Snapshot
	settings.Empty = summary.empty
	r.record = retentionRunRecord{
		Snapshot: summary.Snapshot,
		Files:    summary.Files,
		Bytes:    summary.Bytes,
		Resumed:  r.Resume,
	}
	r.record.Settings, err = restic.saveSettings(ctx, settings, r.status.Cluster.Name, r.result.ID, began)
	if err != nil {
		return err
	}

	if err := r.checkIfDue(ctx, restic); err != nil {
		return err
	}

	r.result.Snapshot = summary.Snapshot
	r.result.Taken = snap.Time
	r.result.AddedBytes = summary.Added
	r.result.Files = summary.Files
	r.result.Bytes = summary.Bytes
	r.result.FilesRead = summary.New + summary.Changed
	return nil
}

func (r *backupRun) warnOfPasswordFile(ctx context.Context) {
	file, err := filepath.Abs(r.PasswordFile)
	if r.PasswordFile == "" || err != nil {
		return
	}
	if inside, _ := isOnDrive(ctx, resolveLinks(file), r.status); inside {
		r.Note("the password file is on the drive itself. If you lose the drive, you lose the password, and the " +
			"backup cannot be restored. Keep a copy elsewhere, for example on paper")
	}
}

// awaitRepository is openRepository, but a scheduled run tries for a while. A missed one begins as soon as the machine
// starts or wakes, when its network or disk may not be there yet.
func (r *backupRun) awaitRepository(ctx context.Context, repoUsedBefore bool) (*resticRunner, error) {
	interval := time.Duration(r.result.EverySeconds * float64(time.Second))
	end := time.Now().Add(min(repoWaitTimeout, interval))
	for {
		restic, err := r.openRepository(ctx, repoUsedBefore)
		absent := causeOf(err) == causeOpen || causeOf(err) == causeMissing
		if !r.waitsForRepo || !absent || time.Until(end) < repoPollInterval || !clock.Sleep(ctx, repoPollInterval) {
			return restic, err
		}
	}
}

// openRepository gets the secrets, and creates the repository if that is safe.
func (r *backupRun) openRepository(ctx context.Context, repoUsedBefore bool) (*resticRunner, error) {
	mayCreate := r.Create || !repoUsedBefore
	repoMissing, err := r.Repository.checkLocal(mayCreate, r.Create)
	if err != nil {
		return nil, err
	}

	var stored *admin.BackupAccess
	if r.result.EverySeconds > 0 {
		if a, err := r.Client.BackupAccess(ctx, r.result.ID); err == nil {
			stored = &a
		} else if r.IfDue {
			return nil, withCause(causeSecret, err)
		}
	}

	access, err := r.Access(ctx, stored, repoMissing || (mayCreate && !r.Repository.isLocal()))
	if err != nil {
		return nil, err
	}
	scheduled := r.IfDue || (r.Every != nil && *r.Every > 0)
	restic, err := newRestic(r.Repository, access, filepath.Join(r.stateDir(), "cache"), scheduled, r.Note)
	if err != nil {
		return nil, err
	}

	// A known backup needs a separate test only before its secrets are stored, or to wait for the network.
	if !repoMissing &&
		(!r.knownToCluster.Load() || r.Every != nil || r.Create || (r.waitsForRepo && !r.Repository.isLocal())) {
		err = restic.open(ctx)
		repoMissing = mayCreate && !r.Repository.isLocal() && causeOf(err) == causeMissing
	}
	if !repoMissing {
		return restic, err
	}

	if err := restic.create(ctx); err != nil {
		return nil, err
	}
	r.result.Created = true
	r.Note("created the repository. Keep its password outside the drive: without it, nothing can be restored")
	if r.Repository.isLocal() && onSameDisk(string(r.Repository), r.Client.Data()) {
		r.Note("the repository is on the same disk as this peer's data, and would be lost with that disk")
	}
	return restic, nil
}

func causeOf(err error) string {
	var runErr *runError
	if errors.As(err, &runErr) {
		return runErr.cause
	}
	return ""
}

// finish reports the end of a run, and returns its error.
func (r *backupRun) finish(ctx context.Context, err error) error {
	report := admin.BackupReport{
		ID:     r.result.ID,
		Taken:  r.result.Taken,
		Files:  r.result.Files,
		Bytes:  r.result.Bytes,
		Missed: r.result.Missed,
	}
	if err == nil || err == errRemoved || ctx.Err() != nil {
		clearUnfinished(r.Client, r.result.ID)
	}

	switch {
	case err == errRemoved:
		_ = DeleteSnapshots(ctx, r.Client, r.result.ID) // one that this run took after the removal
		return err
	case err != nil && ctx.Err() != nil:
		next := "the same command continues it"
		if r.result.EverySeconds > 0 {
			next = "its schedule continues it; dfsctl backup list shows the progress"
		}
		return cli.Hint(fault.New("backup", fault.Canceled, "it is not complete"), "%s", next)
	case err != nil && (!r.knownToCluster.Load() || causeOf(err) == ""):
		return err
	case err != nil:
		report.Cause = causeOf(err)
		report.Detail = fault.Text(err)
		if report.Cause == causeCheck {
			report.Pause = causeCheck
		}
	}

	switch reportErr := r.sendReport(ctx, report); {
	case reportErr == nil:
		clearUnfinished(r.Client, r.result.ID)
		return err
	case err == nil:
		return fault.Wrap("the backup is complete, but the cluster has not recorded it", reportErr)
	default:
		r.Note("the cluster has not recorded this failure: " + fault.Text(reportErr))
		return err
	}
}

// sendReport sends a result, and repeats that while the daemon is away.
func (r *backupRun) sendReport(ctx context.Context, report admin.BackupReport) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for noted := false; ; noted = true {
		err := r.Client.ReportBackup(ctx, report)
		if err == nil || errors.Is(err, fault.Permission) {
			return err
		}
		if errors.Is(err, fault.NotExist) && r.reportProgress(ctx) {
			_ = DeleteSnapshots(ctx, r.Client, r.result.ID) // as in finish
			return errRemoved
		}
		if !noted {
			r.Note("the peer has stopped or cannot reach the others; waiting a minute to tell it the result")
		}
		if !clock.Sleep(ctx, reportInterval) {
			return err
		}
	}
}
