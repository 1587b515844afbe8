package mount

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// replaceViaHelper is Replace for users other than root. fusermount3 cannot mount over a dead mount, so that is removed
// first. Meanwhile the directory below it has no permissions. If attachBeside is impossible, the directory is writable
// while fusermount3 runs, and CoveredDir finds the files that programs put there.
func replaceViaHelper(point string, covered *CoveredDir, opts AttachOptions) (fd int, below *CoveredDir, err error) {
	mode, locked := covered.removePermissions()
	if err = detachViaHelper(point, true); err == nil && covered == nil {
		covered = openBeforeCovering(point)
		defer covered.Close()
		mode, locked = covered.removePermissions()
	}

	if err == nil && locked {
		if fd, below, err := attachBeside(point, mode, opts); err == nil {
			return fd, below, nil
		}
	}

	if locked {
		err = errors.Join(err, covered.dir.Chmod(mode))
	}
	if err != nil {
		return -1, nil, err
	}
	return Cover(point, opts)
}

// Cover is Attach. For users other than root it also returns the directory below the mount, which Replace needs. For
// root it does so unless it is empty: it has hidden files, or directories in which programs may go on working.
func Cover(point string, opts AttachOptions) (fd int, below *CoveredDir, err error) {
	if entries, _ := os.ReadDir(point); os.Geteuid() != 0 || len(entries) > 0 {
		below = openBeforeCovering(point)
	}
	if fd, err = Attach(point, opts); err != nil {
		below.Close()
		return -1, nil, err
	}
	return fd, below, nil
}

// openBeforeCovering opens a directory on which nothing is mounted yet, or returns nil.
func openBeforeCovering(point string) *CoveredDir {
	dir, err := os.Open(point)
	if err != nil {
		return nil
	}
	return &CoveredDir{dir: dir, point: point}
}

// removePermissions takes all permissions from the directory, and returns its former mode. It fails unless this user is
// the owner.
func (c *CoveredDir) removePermissions() (mode fs.FileMode, ok bool) {
	if c == nil {
		return 0, false
	}
	info, err := c.dir.Stat()
	if err != nil {
		return 0, false
	}
	return info.Mode() | 0o700, c.dir.Chmod(lockedMode) == nil // a daemon may have died at this point before
}

// attachBeside mounts at an empty directory that is not writable, which fusermount3 refuses. So it mounts on a new
// directory, and renames that to point. The kernel lets a process rename a directory only if no mount of its own
// namespace is on it. So a child does that, whose namespace is older than the mount.
func attachBeside(point string, mode fs.FileMode, opts AttachOptions) (fd int, below *CoveredDir, err error) {
	siblingDir, err := os.MkdirTemp(filepath.Dir(point), ".dfs-mount-")
	if err != nil {
		return -1, nil, err
	}
	defer os.Remove(siblingDir)
	if err := os.Chmod(siblingDir, mode); err != nil {
		return -1, nil, err
	}

	mover := exec.Command("sh", "-c", `read -r _ && exec mv -fT "$0" "$1"`, siblingDir, point)
	mover.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER, Unshareflags: unix.CLONE_NEWNS}
	signal, err := mover.StdinPipe()
	if err == nil {
		err = mover.Start()
	}
	if err != nil {
		return -1, nil, err
	}

	if fd, below, err = Cover(siblingDir, opts); err == nil {
		_, _ = io.WriteString(signal, "\n") // if this fails, so does the child
	}
	signal.Close()
	if moveErr := mover.Wait(); err == nil && moveErr != nil {
		unix.Close(fd)
		below.Close()
		return -1, nil, errors.Join(moveErr, detachViaHelper(siblingDir, true))
	}

	if below != nil {
		below.point = point
	}
	return fd, below, err
}
