package mount

import (
	"golang.org/x/sys/unix"

	"dfs/cluster/mountinfo"
)

// Table returns the mounts that this process sees, lower ones first.
func Table() ([]mountinfo.Mount, error) { return mountinfo.Read(mountinfo.Self) }

// Watch notices changes of the table of mounts without reading it. The zero value is ready. Close it after use.
type Watch struct {
	fd   int // no os.File: the runtime would poll it, and the kernel reports each change once
	open bool
}

// Changed reports whether the table may have changed since the last call. The first call returns true.
func (w *Watch) Changed() bool {
	if !w.open {
		fd, err := unix.Open(mountinfo.Self, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		w.fd, w.open = fd, err == nil // after an error every call returns true
		return true
	}
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLPRI}}, 0)
	return n > 0 || err != nil
}

// Close ends the watch.
func (w *Watch) Close() {
	if w.open {
		unix.Close(w.fd)
		w.open = false
	}
}
