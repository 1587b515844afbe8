package versions

import (
	"errors"
	"fmt"

	"dfs/net/fault"
)

// SkipCause says why a restore leaves a file as it is. Scripts see these words.
type SkipCause string

const (
	NoVersion   SkipCause = "no-version"
	Open        SkipCause = "open"
	MaybeOpen   SkipCause = "maybe-open"
	Owner       SkipCause = "owner"
	HardLinks   SkipCause = "hard-links"
	Readers     SkipCause = "readers"
	Denied      SkipCause = "denied"
	Repository  SkipCause = "git"
	Database    SkipCause = "database"
	OtherType   SkipCause = "type"
	Temporary   SkipCause = "temporary"
	NoRoom      SkipCause = "room"
	Changed     SkipCause = "changed"
	Taken       SkipCause = "taken"
	Moved       SkipCause = "moved"
	Dropped     SkipCause = "dropped"
	OtherTime   SkipCause = "other-time"
	OtherFolder SkipCause = "other-folder"
	Failed      SkipCause = "failed"
)

var reasons = map[SkipCause]string{
	NoVersion:   "its contents, name or rights have changed, and no version of that time is kept",
	Open:        "it is open for writing",
	MaybeOpen:   "it may be open for writing on a machine that does not answer",
	Owner:       "its owner would change",
	HardLinks:   "its hard links would be split",
	Readers:     "more people could read it than before",
	Denied:      "permission denied",
	Repository:  "single files would damage a git repository",
	Database:    "single files would damage a database",
	OtherType:   "it is or was no regular file, or its folder is none now",
	Temporary:   "a program has removed it like a temporary file",
	NoRoom:      "the drive or the quota has no space for it",
	Changed:     "it or its version has changed meanwhile",
	Taken:       "another file has its name now",
	Moved:       "it was moved to a place that you may not see",
	Dropped:     "the trash has dropped files that were removed from it after that time",
	OtherTime:   "it may differ from its state of that time",
	OtherFolder: "another folder may have had this path at that time",
}

func (c SkipCause) Error() string { return reasons[c] }

// otherTimeError returns OtherTime with the state that a file or a unit gets instead.
func otherTimeError(when string) error { return fmt.Errorf("%w: it is as it was %s", OtherTime, when) }

func (s *SnapshotAtPath) describeTime() string { return fmt.Sprintf("in the snapshot %q", s.Name) }

// otherTimeError returns OtherTime for a file that gets, or has, the contents of v.
func (v Version) otherTimeError() error {
	switch {
	case v.touched:
		return fmt.Errorf("%w: it was changed later, perhaps only in its attributes or by a rename", OtherTime)
	case v.Snapshot != nil:
		return otherTimeError(v.Snapshot.describeTime())
	}
	return otherTimeError("just before it was replaced or removed")
}

// SkippedPath is a file or directory that does not become what it was.
type SkippedPath struct {
	Path   string
	Cause  SkipCause
	Reason string
	Move   *MovedError // with the cause Moved
}

// skipFor describes the error of one file.
func skipFor(path string, err error) SkippedPath {
	if cause, ok := errors.AsType[SkipCause](err); ok {
		move, _ := errors.AsType[*MovedError](err)
		return SkippedPath{path, cause, err.Error(), move}
	}
	switch fault.KindOf(err) {
	case fault.Permission:
		return skipFor(path, Denied)
	case fault.NoSpace, fault.Quota:
		return skipFor(path, NoRoom)
	case fault.Conflict, fault.Exist, fault.NotExist, fault.Stale, fault.Delegated:
		return skipFor(path, Changed)
	}
	return SkippedPath{path, Failed, fault.Text(err), nil}
}

func endsPlan(err error) bool { return endsRestore(err) || errors.Is(err, fault.TooBig) }

// endsRestore reports whether an error would also hit all further files.
func endsRestore(err error) bool {
	switch fault.KindOf(err) {
	case fault.CutOff, fault.Timeout, fault.Canceled, fault.ReadOnly:
		return true
	}
	return false
}
