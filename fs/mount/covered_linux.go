package mount

import (
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Covered is the local directory below a mount, which programs may reach for a moment. It stays open, because they
// may go on writing there. A nil Covered is empty. It is safe for concurrent use.
type Covered struct {
	mu    sync.Mutex
	dir   *os.File
	point string
}

// CoveredFrom takes over the Descriptor of another process.
func CoveredFrom(descriptor int, point string) *Covered {
	if descriptor == 0 {
		return nil
	}
	return &Covered{dir: os.NewFile(uintptr(descriptor), point), point: point}
}

// Descriptor returns the directory's file descriptor, or 0 if c is nil.
func (c *Covered) Descriptor() int {
	if c == nil {
		return 0
	}
	return int(c.dir.Fd())
}

// clone returns a Covered that outlives c, or nil.
func (c *Covered) clone() *Covered {
	if c == nil {
		return nil
	}
	fd, err := unix.FcntlInt(c.dir.Fd(), unix.F_DUPFD_CLOEXEC, 1)
	if err != nil {
		return nil
	}
	return CoveredFrom(fd, c.point)
}

// Problem names the files in the directory and the way to get them. It returns "" if there are none.
func (c *Covered) Problem() string {
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.dir.Seek(0, io.SeekStart); err != nil {
		return "" // it was closed with the mount
	}
	names := namesWithFiles(c.dir)
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("during a restart, programs wrote to the local disk below the mount, not to the drive: %s; "+
		"to get the files: dfsd stop, mv %s %s, start again, and copy them from there into the drive",
		quoteNames(names), word(c.point), word(freeName(c.point)))
}

// Close releases the directory.
func (c *Covered) Close() {
	if c != nil {
		c.dir.Close()
	}
}
