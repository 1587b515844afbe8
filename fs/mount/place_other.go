//go:build !windows

package mount

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/shell"
)

const mountPointAdvice = "choose another --mount, or --no-mount"

// lockedMode is the mode of a mount point while a user's mount is being replaced.
const lockedMode = os.ModeDir | os.ModeSticky

func checkPoint(point string) error {
	const op = "mount point"
	if !filepath.IsAbs(point) {
		return fault.New(op, fault.Invalid, "%s is not an absolute path", point)
	}

	if entry, err := TopMountAt(point); err != nil {
		return err
	} else if entry != nil {
		return fault.New(op, fault.Busy, "%s is mounted already (%s from %s); unmount it or choose another place",
			point, entry.Type, entry.Source)
	}

	fi, err := os.Lstat(point)
	switch {
	case os.IsNotExist(err):
		return fault.New(op, fault.NotExist, "%s does not exist; create the directory first", point)
	case err != nil:
		return fault.WrapKind(op, fault.Other, err)
	case !fi.IsDir():
		return fault.New(op, fault.NotDir, "%s is not a directory", point)
	case fi.Mode() == lockedMode: // a daemon has died at that moment
		_ = os.Chmod(point, 0o700) // or the open fails
	}

	d, err := os.Open(point)
	if err != nil {
		return fault.WrapKind(op, fault.Permission, err)
	}
	defer d.Close()
	if names := namesWithFiles(d); len(names) > 0 {
		return errNotEmpty(point, names)
	}
	return nil
}

// listedNamesMax is the number of files at a mount point that an error lists.
const listedNamesMax = 3

// emptyDirsMax is the number of directories at a mount point that are searched for files.
const emptyDirsMax = 10000

// namesWithFiles returns up to listedNamesMax+1 entries of dir. It leaves out trees of empty directories, which apps
// make when they start before the drive.
func namesWithFiles(dir *os.File) (names []string) {
	for budget := emptyDirsMax; len(names) <= listedNamesMax; {
		next, err := dir.Readdirnames(1)
		if err != nil {
			break
		}
		if !isEmptyTree(dir, next[0], &budget) {
			names = append(names, next[0])
		}
	}
	return names
}

// isEmptyTree reports whether an entry certainly consists only of directories of its parent's file system. It uses no
// paths, because a mount may cover the parent.
func isEmptyTree(parent *os.File, name string, budget *int) bool {
	*budget--
	if *budget < 0 {
		return false
	}

	fd, err := unix.Openat(int(parent.Fd()), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	dir := os.NewFile(uintptr(fd), name)
	defer dir.Close()

	var outer, inner unix.Stat_t
	if unix.Fstat(int(parent.Fd()), &outer) != nil || unix.Fstat(fd, &inner) != nil || outer.Dev != inner.Dev {
		return false
	}
	for {
		if next, err := dir.Readdirnames(1); err != nil || !isEmptyTree(dir, next[0], budget) {
			return err == io.EOF
		}
	}
}

// errNotEmpty returns the error for a mount point that contains files. Programs may have written them while no drive
// was mounted, so the next step saves them.
func errNotEmpty(point string, names []string) error {
	err := fault.New("mount point", fault.NotEmpty, "%s has files in it, which the drive would hide: %s",
		point, quoteNames(names))
	return fault.Advise(err,
		"mv %s %s, start again, and copy them from there into the drive; or choose another --mount",
		shellQuote(point), shellQuote(unusedSibling(point)))
}

// quoteNames lists up to listedNamesMax names.
func quoteNames(names []string) string {
	more := ""
	if len(names) > listedNamesMax {
		names = names[:listedNamesMax]
		more = " and more"
	}

	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	slices.Sort(quoted)
	return strings.Join(quoted, ", ") + more
}

// unusedSibling returns a path beside point that does not exist.
func unusedSibling(point string) string {
	base := filepath.Clean(point) + ".saved"
	for path, n := base, 2; ; path, n = base+strconv.Itoa(n), n+1 {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// shellQuote quotes path as one word of a shell command, if necessary.
func shellQuote(path string) string {
	plain := func(r rune) bool {
		return ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9') ||
			strings.ContainsRune("/._-+,:@%=", r)
	}
	if strings.IndexFunc(path, func(r rune) bool { return !plain(r) }) < 0 {
		return path
	}
	return shell.Quote(path)
}

// MakePoint creates the directory that CheckPoint expects at point.
func MakePoint(point string) error {
	if os.Geteuid() == 0 { // root's mount is for all users
		return disk.MkdirAllPublic(point)
	}
	return os.MkdirAll(point, 0o755)
}
