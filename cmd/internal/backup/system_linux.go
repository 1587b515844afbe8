package backup

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/cmd/internal/cli"
)

// checkOwner refuses the peer of another user, also for root. That peer supplies the program and the variables of a
// schedule, and its owner could lay links for the files that a run writes.
func checkOwner(data string) error {
	var st unix.Stat_t
	if unix.Stat(data, &st) != nil || int(st.Uid) == os.Geteuid() { // a request to the peer explains errors
		return nil
	}
	next := "the same command as that user"
	if st.Uid == 0 {
		next = "the same command with sudo"
	}
	return cli.Hint(fault.New("backup", fault.Permission, "the peer belongs to %s", admin.UserName(int(st.Uid))),
		"%s", next)
}

func sameDisk(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

// openInDrive opens a directory of the drive, and returns its inode number. It follows no symbolic link below the mount
// point, because users can replace their directories with links.
func openInDrive(mount, path string) (dir *os.File, ino uint64, err error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	full := filepath.Join(mount, path)
	fd, err := unix.Open(mount, flags, 0)
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		if err != nil {
			break
		}
		parent := fd
		fd, err = unix.Openat(parent, name, flags|unix.O_NOFOLLOW, 0)
		unix.Close(parent)
	}
	var st unix.Stat_t
	if err == nil {
		if err = unix.Fstat(fd, &st); err != nil {
			unix.Close(fd)
		}
	}
	if err != nil {
		return nil, 0, &fs.PathError{Op: "open", Path: cli.Printable(full), Err: err}
	}
	return os.NewFile(uintptr(fd), full), st.Ino, nil
}

// pathOfOpen returns a path that leads a new process to an open directory, whatever has happened to its name.
func pathOfOpen(dir *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) }

// endWithParent interrupts restic if this process is killed.
func endWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT} }
