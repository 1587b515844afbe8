package restore

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

const layoutXattr = meta.ReservedXattrs + "layout"

// safeReadFlags opens a file that another user may have replaced by a link or a pipe.
const safeReadFlags = os.O_RDONLY | unix.O_NOFOLLOW | unix.O_NONBLOCK

type dirDescriptor struct{ fd int }

func (d *dirDescriptor) Close() { unix.Close(d.fd) }

// sysPath returns a path of e for system calls. It is short, and stays right whatever happens to the directories above.
func (e dirEntry) sysPath() string {
	return "/proc/self/fd/" + strconv.Itoa(e.parent.fd) + "/" + e.name
}

// openPath opens a directory, which need not be readable.
func openPath(path string) (*openDir, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return &openDir{&dirDescriptor{fd}, path}, nil
}

// open opens a directory that this user may list, and follows no symbolic link.
func (e dirEntry) open() (*openDir, error) {
	fd, err := unix.Openat(e.parent.fd, e.name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return &openDir{&dirDescriptor{fd}, e.path()}, nil
}

// mkdirPrivate makes a directory that no other user can enter, and that passes on no ACL.
func (e dirEntry) mkdirPrivate() (*openDir, error) {
	if isStagingName(e.name) {
		return e.mkdirStaging()
	}
	stage := dirEntry{e.parent, newStagingName()} // in a shared folder, only such a name keeps the group out
	d, err := stage.mkdirStaging()
	if err != nil {
		return nil, err
	}
	if err := move(stage, e); err != nil {
		d.Close()
		return nil, errors.Join(err, unix.Unlinkat(e.parent.fd, stage.name, unix.AT_REMOVEDIR))
	}
	d.path = e.path()
	return d, nil
}

func (e dirEntry) mkdirStaging() (*openDir, error) {
	if err := unix.Mkdirat(e.parent.fd, e.name, 0o700); err != nil {
		return nil, err
	}
	d, err := e.open()
	if err != nil {
		return nil, err
	}

	var st unix.Stat_t
	const nobody = 65534 // root on a machine without the role admin
	err = unix.Fstat(d.fd, &st)
	if euid := uint32(os.Geteuid()); err == nil &&
		(st.Mode&0o077 != 0 || (st.Uid != euid && (euid != 0 || st.Uid != nobody))) {
		err = errors.New("a new directory is open to other users")
	}
	if err != nil {
		d.Close()
		return nil, errors.Join(err, unix.Unlinkat(e.parent.fd, e.name, unix.AT_REMOVEDIR))
	}

	for _, name := range []string{meta.DefaultACL, meta.AccessACL} {
		_ = unix.Fremovexattr(d.fd, name) // most have none
	}
	return d, nil
}

// move renames an entry, and replaces nothing.
func move(from, to dirEntry) error {
	rename := func() error {
		err := unix.Renameat2(from.parent.fd, from.name, to.parent.fd, to.name, unix.RENAME_NOREPLACE)
		if err != unix.EINVAL { // otherwise the file system does not know the flag
			return err
		}
		if !isMissing(to.sysPath()) {
			return unix.EEXIST
		}
		return unix.Renameat(from.parent.fd, from.name, to.parent.fd, to.name)
	}

	err := rename()
	if err != unix.EACCES {
		return err
	}

	// A directory gets another parent only if it is writable, which its owner can arrange.
	d, openErr := from.open()
	if openErr != nil {
		return err
	}
	defer d.Close()

	var st unix.Stat_t
	if unix.Fstat(d.fd, &st) != nil || unix.Fchmod(d.fd, st.Mode&0o7777|0o200) != nil {
		return err
	}
	return errors.Join(rename(), unix.Fchmod(d.fd, st.Mode&0o7777))
}

func exchange(a, b dirEntry) error {
	return unix.Renameat2(a.parent.fd, a.name, b.parent.fd, b.name, unix.RENAME_EXCHANGE)
}

func attributesOf(e dirEntry) (a fileAttrs, err error) {
	a.FileInfo, err = os.Lstat(e.sysPath())
	if err != nil {
		return a, err
	}
	st := a.Sys().(*syscall.Stat_t)
	a.ino = st.Ino
	a.linkCount = uint64(st.Nlink)
	a.mode = st.Mode
	a.device = uint64(st.Rdev)
	a.uid = int(st.Uid)
	a.gid = int(st.Gid)
	a.atime = time.Unix(st.Atim.Unix())
	a.mtime = a.ModTime()
	list, err := readIntoBuffer(func(b []byte) (int, error) { return unix.Llistxattr(e.sysPath(), b) })
	if errors.Is(err, errors.ErrUnsupported) {
		return a, nil
	}

	for name := range strings.SplitSeq(string(list), "\x00") {
		if name != "" && err == nil {
			x := xattr{name: name}
			x.value, err = getXattr(e, name)
			a.xattrs = append(a.xattrs, x)
		}
	}
	return a, err
}

// permsOf needs no right to e itself.
func permsOf(e dirEntry) (acl.FilePerms, error) {
	var st unix.Stat_t
	if err := unix.Lstat(e.sysPath(), &st); err != nil {
		return acl.FilePerms{}, err
	}
	perms := acl.FilePerms{UID: st.Uid, GID: st.Gid, Mode: st.Mode & 0o7777}

	value, err := getXattr(e, meta.AccessACL)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, errors.ErrUnsupported) {
		return perms, nil
	}
	if err == nil {
		perms.List, err = acl.Parse(value)
	}
	return perms, err
}

func getXattr(e dirEntry, name string) ([]byte, error) {
	return readIntoBuffer(func(b []byte) (int, error) { return unix.Lgetxattr(e.sysPath(), name, b) })
}

// readIntoBuffer returns what get writes to a buffer that is large enough.
func readIntoBuffer(get func([]byte) (int, error)) ([]byte, error) {
	b := make([]byte, 1024)
	n, err := get(b)
	if err == unix.ERANGE {
		b = make([]byte, meta.XattrValueMax)
		n, err = get(b)
	}
	return b[:max(n, 0)], err
}

// layoutOf returns the layout of a directory, or nil if it lies in no drive or cannot be read.
func layoutOf(e dirEntry) []byte {
	layout, err := getXattr(e, layoutXattr)
	if err != nil {
		return nil
	}
	return layout
}

// setLayout gives a directory a layout, if it lies in a drive.
func setLayout(e dirEntry, want []byte) error {
	if current := layoutOf(e); current == nil || bytes.Equal(want, current) {
		return nil
	} else if want == nil {
		return unix.ENODATA
	}
	return setXattr(e, xattr{layoutXattr, want})
}

// nextData returns the first range of f from an offset on that is no hole. After the last one, it begins at size.
func nextData(f *os.File, from, size int64) (begin, end int64, err error) {
	if begin, err = f.Seek(from, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
		return size, size, nil
	}
	if err == nil {
		end, err = f.Seek(begin, unix.SEEK_HOLE)
	}
	return begin, min(end, size), err
}

func makeNode(e dirEntry, a fileAttrs) error {
	return unix.Mknodat(e.parent.fd, e.name, a.mode&unix.S_IFMT|0o600, int(a.device))
}

func chown(e dirEntry, a fileAttrs) error {
	err := unix.Fchownat(e.parent.fd, e.name, a.uid, a.gid, unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		_ = unix.Fchownat(e.parent.fd, e.name, -1, a.gid, unix.AT_SYMLINK_NOFOLLOW) // members may set the group
	}
	return err
}

func chmod(e dirEntry, a fileAttrs) error {
	return unix.Fchmodat(e.parent.fd, e.name, a.mode&0o7777, 0)
}
func setXattr(e dirEntry, x xattr) error        { return unix.Lsetxattr(e.sysPath(), x.name, x.value, 0) }
func removeXattr(e dirEntry, name string) error { return unix.Lremovexattr(e.sysPath(), name) }

func setTimes(e dirEntry, a fileAttrs) error {
	times := []unix.Timespec{unix.NsecToTimespec(a.atime.UnixNano()), unix.NsecToTimespec(a.mtime.UnixNano())}
	return unix.UtimesNanoAt(e.parent.fd, e.name, times, unix.AT_SYMLINK_NOFOLLOW)
}
