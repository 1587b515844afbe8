package drafts

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	accessACL    = "system.posix_acl_access"
	defaultACL   = "system.posix_acl_default"
	attributeMax = 64 << 10
)

// inheritOpenFlags opens a file for Inherit, even if this user may not read it.
const inheritOpenFlags = unix.O_PATH

// CheckRoom fails if the given number of bytes will not fit into a new file. They would push files out of the trash in
// vain.
func CheckRoom(f *os.File, bytes int64) error {
	if bytes < 1<<20 {
		return nil // not worth a request
	}
	var st unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &st) != nil || uint64(bytes) <= st.Bavail*uint64(st.Frsize) {
		return nil // the writes report errors
	}
	// Unlike statfs, this knows of the latest removals.
	err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, bytes)
	if err == unix.EDQUOT || err == unix.ENOSPC || err == unix.EFBIG {
		return err
	}
	return nil
}

// ReadAttribute returns the bytes that a call like getxattr(2) gets, or none if there is no such attribute.
func ReadAttribute(get func([]byte) (int, error)) ([]byte, error) {
	value := make([]byte, 512)
	n, err := get(value)
	if err == unix.ERANGE {
		value = make([]byte, attributeMax)
		n, err = get(value)
	}
	if err == unix.ENODATA || err == unix.EOPNOTSUPP {
		return nil, nil
	}
	return value[:max(n, 0)], err
}

// Inherit gives a new file the users' attributes, the ACL and the mode of the one that it replaces, and its owner and
// group as far as this user may.
func Inherit(f, old *os.File, info fs.FileInfo) error {
	fd := int(f.Fd())
	oldPath := procPath(old)
	names, err := ReadAttribute(func(b []byte) (int, error) { return unix.Listxattr(oldPath, b) })
	if err != nil {
		return err
	}

	if !strings.Contains(string(names), accessACL) { // the folder may have given the new file one
		if err := unix.Fremovexattr(fd, accessACL); err != nil && err != unix.ENODATA && err != unix.EOPNOTSUPP {
			return err
		}
	}

	for name := range strings.SplitSeq(string(names), "\x00") {
		if !strings.HasPrefix(name, "user.") && name != accessACL {
			continue
		}
		value, err := ReadAttribute(func(b []byte) (int, error) { return unix.Getxattr(oldPath, name, b) })
		if err == nil {
			err = unix.Fsetxattr(fd, name, value, 0)
		}
		if err != nil && !os.IsPermission(err) {
			return err
		}
	}

	st := info.Sys().(*syscall.Stat_t)
	perm := info.Mode().Perm()
	if f.Chown(int(st.Uid), int(st.Gid)) != nil && f.Chown(-1, int(st.Gid)) != nil {
		perm &= 0o707 | perm<<3 // the new group gets no more than everybody
	}
	return f.Chmod(perm)
}

// CreateUnnamed creates a file without a name. Its error may be errors.ErrUnsupported.
func CreateUnnamed(dir *os.File, perm fs.FileMode) (*os.File, error) {
	fd, err := unix.Openat(int(dir.Fd()), ".", unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, uint32(perm))
	if err == unix.EISDIR { // a kernel without O_TMPFILE, such as gVisor, sees only the O_DIRECTORY in that flag
		return nil, errors.ErrUnsupported
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "upload"), nil
}

// Link gives such a file a name in dir.
func Link(f, dir *os.File, base string) error {
	return unix.Linkat(unix.AT_FDCWD, procPath(f), int(dir.Fd()), base, unix.AT_SYMLINK_FOLLOW)
}

// procPath names an open file for calls that do not take its descriptor.
func procPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

func mayHaveDefaultACL(dir *os.File) bool {
	value, err := ReadAttribute(func(b []byte) (int, error) { return unix.Fgetxattr(int(dir.Fd()), defaultACL, b) })
	return err != nil || len(value) > 0
}

func sameOwner(a, b fs.FileInfo) bool {
	x, y := a.Sys().(*syscall.Stat_t), b.Sys().(*syscall.Stat_t)
	return x.Uid == y.Uid && x.Gid == y.Gid
}

func syncDir(dir *os.File) error { return dir.Sync() }

func setUnnamedMtime(f *os.File, mtime time.Time) error {
	return os.Chtimes(procPath(f), time.Time{}, mtime)
}
