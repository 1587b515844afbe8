package mount

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// CoveredDir is the local directory below a mount, which programs reach between two mounts. It stays open, because they
// may go on writing there. A nil CoveredDir is empty. It is safe for concurrent use.
type CoveredDir struct {
	mu    sync.Mutex
	dir   *os.File
	point string
}

// NewCoveredDir takes over the Descriptor of another process.
func NewCoveredDir(descriptor int, point string) *CoveredDir {
	if descriptor == 0 {
		return nil
	}
	return &CoveredDir{dir: os.NewFile(uintptr(descriptor), point), point: point}
}

// openCoveredDir opens the directory below the mounts at point, through a copy of its parent's mount, which lacks them.
// That needs root. It returns nil if it fails, or if the directory is empty.
func openCoveredDir(point string) *CoveredDir {
	parent, err := unix.OpenTree(unix.AT_FDCWD, filepath.Dir(point), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil
	}
	defer unix.Close(parent)
	fd, err := unix.Openat(parent, filepath.Base(point), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}

	c := NewCoveredDir(fd, point)
	if _, err := c.dir.Readdirnames(1); err != nil {
		c.Close()
		return nil
	}
	return c
}

// Descriptor returns the directory's file descriptor, or 0 if c is nil.
func (c *CoveredDir) Descriptor() int {
	if c == nil {
		return 0
	}
	return int(c.dir.Fd())
}

// clone returns a CoveredDir that outlives c, or nil.
func (c *CoveredDir) clone() *CoveredDir {
	if c == nil {
		return nil
	}
	fd, err := unix.FcntlInt(c.dir.Fd(), unix.F_DUPFD_CLOEXEC, 1)
	if err != nil {
		return nil
	}
	return NewCoveredDir(fd, c.point)
}

// HiddenFilesProblem tells everybody how to get the files in the directory, or returns "" if there are none. Their
// first names are separate, because they may be private.
func (c *CoveredDir) HiddenFilesProblem() (text string, names []string) {
	if c == nil {
		return "", nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.dir.Seek(0, io.SeekStart); err != nil {
		return "", nil // it was closed with the mount
	}
	names = namesWithFiles(c.dir)
	if len(names) == 0 {
		return "", nil
	}
	return fmt.Sprintf("the drive hides files that programs wrote to the local disk while it was not mounted; "+
		"to get the files: dfsd stop, mv %s %s, start again, and copy them from there into the drive",
		shellQuote(c.point), shellQuote(unusedSibling(c.point))), names
}

// Close releases the directory.
func (c *CoveredDir) Close() {
	if c != nil {
		c.dir.Close()
	}
}
