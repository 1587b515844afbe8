package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"syscall"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// BeyondRepairError is the error of a peer whose metadata no start can restore.
func (d *Dir) BeyondRepairError(format string, args ...any) error {
	return fault.Advise(fault.New("data directory", fault.Corrupt, format, args...),
		"restore %s from a backup; or save the files with %s", d.Path, d.SalvageCommand())
}

// SalvageCommand returns the command that saves the files of this directory.
func (d *Dir) SalvageCommand() string { return "dfsd salvage " + d.Path + " --to DIR" }

// AdviseUnreadable adds the next step to an error that keeps a part from being opened, and that is not damage.
func (d *Dir) AdviseUnreadable(part string, err error) error {
	if err == nil || fault.NextStep(err) != "" {
		return err
	}
	isErrno := func(errno syscall.Errno) bool { return oserr.Is(err, errno) || oserr.InText(err.Error(), errno) }
	denied := errors.Is(err, fs.ErrPermission) || isErrno(syscall.EACCES)
	switch path := d.PartPath(part); {
	case isErrno(syscall.EIO) && part == "state":
		return fault.Advise(err, "look for errors of the disk (dmesg); if only a sector is bad: mv %s %s.bad, and "+
			"dfsd up rebuilds it", path, path)
	case isErrno(syscall.EIO):
		return fault.Advise(err, "look for errors of the disk (dmesg); if only a sector is bad: replace the file "+
			"with a copy made by ddrescue, then dfsd up")
	case isErrno(syscall.EBUSY):
		return fault.Advise(err, "another program has the file open: exclude %s from virus scans and backups, then "+
			"dfsd up", d.Path)
	case denied && runtime.GOOS == "windows":
		return fault.Advise(err, "give the daemon's account full control of %s (icacls), then dfsd up", d.Path)
	case denied:
		return fault.Advise(err, "give all of %s to the daemon's user (chown -R; this is user %d), then dfsd up",
			d.Path, os.Getuid())
	}
	return fault.Advise(err, "nothing is damaged: remove the cause, then dfsd up")
}

// RejoinAdvice is the advice to a peer that is no longer a member.
func (d *Dir) RejoinAdvice() string {
	if HasOldDrives(d.Path) {
		return d.RejoinKeepingAdvice()
	}
	return fmt.Sprintf("rm -r %s, then dfsd join TOKEN --data %s", d.Path, d.Path)
}

// RejoinKeepingAdvice is RejoinAdvice for a peer that may have the newest files: it was removed before it had sent
// them, or the others were restored from older backups.
func (d *Dir) RejoinKeepingAdvice() string {
	return fmt.Sprintf("%s, which keeps its files for dfsd salvage; then dfsd join TOKEN --data %s",
		PutAsideCommand(d.Path), d.Path)
}

// RootCause returns the text of the innermost error.
func RootCause(err error) string {
	for {
		next := errors.Unwrap(err)
		if next == nil {
			return err.Error()
		}
		err = next
	}
}

// WrapDiskFailure adds the kind ReadOnly to an error that ends this peer because of a failed disk. A restart does not
// help then. Only the first of several joined errors decides the exit code, so the kinds of the others do not count.
func (d *Dir) WrapDiskFailure(err error) error {
	if oserr.Is(err, syscall.EIO, syscall.EROFS, syscall.ENXIO) && fault.KindOf(err) != fault.ReadOnly {
		return &fault.Error{Op: "disk", Kind: fault.ReadOnly, Detail: "the disk of " + d.Path + " has failed", Err: err}
	}
	return err
}
