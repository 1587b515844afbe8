package synced

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// The reasons for which a path stays as it is, each with its cure.
var (
	errChanged       = newReason("it is still changing", "it travels once it stays the same for two seconds")
	errWaitsForOther = newReason("it waits for another file of the same rename or repository", "it follows by itself")
	errJournal       = newReason("the database has changes in its -wal or -journal file",
		"close the program that uses it; after a crash, open and close the database once. Do not delete these files")
	errGitLocked = newReason("git is working in the repository",
		"let git finish; if no git runs, remove the lock file")
	errInUseBelow = newReason("both sides have changed the folder, and a file in it is in use",
		"close the programs that work in it; then the local folder becomes a conflict copy")
	errNotEmpty = newReason("the other side has removed the folder, but it still has files that do not travel",
		"look into it with ls -A, and remove it")
	errRemains = fmt.Errorf("%w", errNotEmpty) // and no file waits for its name
	errSpecial = newReason("sockets, pipes and devices do not travel", "nothing is needed")
	errMount   = newReason("another file system is mounted there",
		"move its files into the folder if they should travel")
)

func newReason(text, cure string) error { return fault.Advise(errors.New(text), "%s", cure) }

// isSkipped reports whether a reason leaves no work unsent.
func isSkipped(err error) bool {
	return errors.Is(err, errSpecial) || errors.Is(err, errMount) || errors.Is(err, errRemains) ||
		errors.Is(err, errCarried)
}

func isInUse(err error) bool {
	return errors.Is(err, ErrWriter) || errors.Is(err, errJournal) || errors.Is(err, errGitLocked)
}

// isRace reports whether a program has changed a file or a name during a step.
func isRace(err error) bool {
	return errors.Is(err, errChanged) || isAbsent(err) || errors.Is(err, fs.ErrExist)
}

// sideError is an error with the side on which it happened.
type sideError struct {
	side pairSide
	err  error
}

func (e *sideError) Unwrap() error { return e.err }

func (e *sideError) Error() string {
	cause := e.err
	if isRace(cause) {
		cause = errChanged
	} else if withPath, is := errors.AsType[*fs.PathError](cause); is {
		cause = withPath.Err // the path may be that of a draft
	}
	return fmt.Sprintf("%v: %v", e.side, cause)
}

func onSide(s pairSide, err error) error {
	if _, has := err.(*sideError); has || err == nil {
		return err
	}
	return &sideError{s, err}
}

// adviceFor returns "" for an error of unknown cause.
func adviceFor(err error) string {
	sideErr, _ := errors.AsType[*sideError](err)
	onDrive := sideErr != nil && sideErr.side == drive
	switch {
	case fault.NextStep(err) != "":
		return fault.NextStep(err)
	case isRace(err):
		return fault.NextStep(errChanged)
	case errors.Is(err, ErrWriter) && onDrive:
		return "close it; dfsctl lsof shows who has it open"
	case errors.Is(err, ErrWriter):
		return "close it in that program"
	case oserr.Is(err, syscall.EDQUOT) && onDrive:
		return "remove files, or ask for a larger quota; dfsctl quota shows it"
	case oserr.Is(err, syscall.ENOSPC) && onDrive:
		return "remove files from the drive, or add a disk"
	case oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT):
		return "free up space on the disk; the earlier versions in " + oldDir + " may be deleted"
	case oserr.Is(err, syscall.EIO) && onDrive:
		return "it is tried again; see dfsctl status. If the drive has lost a file for good, copy yours over it"
	case oserr.Is(err, syscall.ENAMETOOLONG):
		return "give it or its folders shorter names"
	case oserr.Is(err, syscall.EFBIG):
		return "split the file, or move it out of the folder"
	case errors.Is(err, fs.ErrPermission):
		return "get the right to read and change it and its folder (chmod, chown), or move it out of the folder"
	}
	return ""
}

// The time between two tries doubles up to a limit.
const (
	firstRetry      = 500 * time.Millisecond
	waitDelayMax    = time.Minute
	failureDelayMax = 10 * time.Minute
	untilHinted     = 0 // the cure is a change of a name, which an event reports
)

func delayMaxOfFile(err error) time.Duration {
	switch {
	case errors.Is(err, errSpecial), errors.Is(err, errMount), errors.Is(err, errWithheld), errors.Is(err, errCarried),
		errors.Is(err, errMaybeCarried):
		return untilHinted
	case errors.Is(err, errJournal), errors.Is(err, errGitLocked), errors.Is(err, errRemains):
		return fullScanInterval // likewise, but the event may have come while the round ran
	case errors.Is(err, ErrWriter), errors.Is(err, ErrMaybeWriter), errors.Is(err, errWaitsForOther),
		errors.Is(err, errInUseBelow), isRace(err):
		return waitDelayMax
	}
	return failureDelayMax
}

func delayMaxOfRound(err error) time.Duration {
	if p, is := errors.AsType[*PauseError](err); is && p.Cause != RootMissing && p.Cause != RootReplaced {
		return fullScanInterval // it needs a person
	}
	return waitDelayMax
}

// syncProblem is the reason why a path or a round is stuck.
type syncProblem struct {
	err                 error
	stuckSince, retryAt time.Time
	delay, delayMax     time.Duration
}

func (p syncProblem) isDue(now time.Time) bool {
	return p.delay != untilHinted && !now.Before(p.retryAt)
}

// afterFailure returns the problem after a further failure. Tries that hints have caused do not lengthen the delay.
func (p syncProblem) afterFailure(err error, now time.Time, delayMax time.Duration) syncProblem {
	if p.err == nil {
		p.stuckSince = now
	}
	if p.delayMax != delayMax { // it has another cause now
		p.delayMax = delayMax
		p.delay = 0
	}
	if p.isDue(now) {
		p.delay *= 2
	}
	p.err = err
	p.delay = min(max(p.delay, firstRetry), delayMax)
	p.retryAt = now.Add(p.delay)
	return p
}

func (p syncProblem) describe(path string) StuckPath {
	return StuckPath{
		Path:    path,
		Reason:  p.err.Error(),
		Since:   p.stuckSince,
		Skipped: isSkipped(p.err),
		Cure:    cmp.Or(adviceFor(p.err), "it is tried again; if it stays, check the disk and dfsctl status"),
	}
}
