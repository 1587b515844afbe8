package mounttab

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
)

// OpenInDrive opens a directory of the drive, and returns its inode number. It follows no symbolic link below the mount
// point, because users can replace their directories with links: the error is then ENOTDIR. With create it makes the
// missing directories, for this user alone.
func OpenInDrive(mount, path string, create bool) (dir *os.File, ino uint64, err error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	currentPath := mount
	fd, err := unix.Open(mount, flags, 0)
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		if err != nil {
			break
		}
		parent := fd
		currentPath = filepath.Join(currentPath, name)
		fd, err = unix.Openat(parent, name, flags|unix.O_NOFOLLOW, 0)
		if create && err == unix.ENOENT {
			if err = unix.Mkdirat(parent, name, 0o700); err == nil || err == unix.EEXIST {
				fd, err = unix.Openat(parent, name, flags|unix.O_NOFOLLOW, 0)
			}
		}
		unix.Close(parent)
	}

	var st unix.Stat_t
	if err == nil {
		if err = unix.Fstat(fd, &st); err != nil {
			unix.Close(fd)
		}
	}
	if err != nil {
		return nil, 0, &fs.PathError{Op: "open", Path: cli.Printable(currentPath), Err: err}
	}
	return os.NewFile(uintptr(fd), currentPath), st.Ino, nil
}

// PathOfOpen returns a path that leads this process, or a new one, to an open directory, whatever has happened to its
// name.
func PathOfOpen(dir *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) }
