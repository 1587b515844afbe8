package filepage

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// locateOnly is the flag with which an open asks nothing of the daemon.
const locateOnly = unix.O_PATH

// openPlain opens an existing name, and follows no symbolic link. It returns errNoPlainWay for such a link, and for all
// errors but those of the last element.
func openPlain(root *os.Root, name string, flag int) (*os.File, error) {
	top, err := root.OpenFile(".", locateOnly, 0)
	if err != nil {
		return nil, errNoPlainWay
	}
	defer top.Close()
	return openPlainFrom(top, name, flag)
}

// openPlainFrom is openPlain for a caller that keeps the root's own folder open.
func openPlainFrom(top *os.File, name string, flag int) (_ *os.File, err error) {
	elements := strings.Split(name, "/")
	if slices.Contains(elements, "..") || slices.Contains(elements, "") {
		return nil, errNoPlainWay
	}
	last := len(elements) - 1

	dir := int(top.Fd())
	if last > 0 {
		if dir, err = passFolders(dir, elements[:last]); err != nil {
			return nil, errNoPlainWay
		}
		defer unix.Close(dir)
	}

	switch fd, err := unix.Openat(dir, elements[last], flag|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err {
	case nil:
		if flag&unix.O_NONBLOCK != 0 { // it has done its job, and would make Go register the file with its poller
			_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flag&^unix.O_NONBLOCK) // a failure costs only speed
		}
		return os.NewFile(uintptr(fd), path.Join(top.Name(), name)), nil
	case unix.ELOOP, unix.EINTR:
		return nil, errNoPlainWay
	default:
		return nil, &fs.PathError{Op: "openat", Path: name, Err: err}
	}
}

// passFolders returns a new descriptor for the last of some nested folders. Like os.Root, it passes only those that the
// user may list.
func passFolders(top int, folders []string) (dir int, err error) {
	dir = top
	for i, name := range folders {
		parent := dir
		dir, err = unix.Openat(parent, name, locateOnly|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if i > 0 {
			unix.Close(parent)
		}
		if err != nil {
			return -1, err
		}
		if err := unix.Faccessat2(dir, ".", unix.R_OK, unix.AT_EACCESS); err != nil {
			unix.Close(dir)
			return -1, err
		}
	}
	return dir, nil
}
