package webdav

import (
	"io/fs"
	"os"
	"path"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/meta"
	"dfs/net/drafts"
)

const renamesOpenFiles = true

func versionOf(info fs.FileInfo) inodeCtimeCacheKey {
	st := info.Sys().(*syscall.Stat_t)
	return inodeCtimeCacheKey{uint64(st.Dev), st.Ino, st.Ctim.Nano()}
}

// pathOf returns a path that leads to an open file, even if that has no name.
func pathOf(f *os.File) string { return mounttab.PathOfOpen(f) }

// renameAt renames a name in the open folder source to one in target.
func renameAt(_ *os.Root, source *os.File, from string, target *os.File, to string, replace bool) error {
	flags := uint(unix.RENAME_NOREPLACE)
	if replace {
		flags = 0
	}
	return unix.Renameat2(int(source.Fd()), path.Base(from), int(target.Fd()), path.Base(to), flags)
}

// syncOpen syncs a folder, or a file that is open for reading.
func syncOpen(f *os.File) error { return f.Sync() }

// lockExclusive locks a file on all machines until it is closed.
func lockExclusive(f *os.File) error {
	err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == unix.EWOULDBLOCK {
		return errLocked
	}
	return err
}

func spaceOf(dir *os.File) (available, used uint64, err error) {
	var st unix.Statfs_t
	err = unix.Fstatfs(int(dir.Fd()), &st)
	return st.Bavail * uint64(st.Frsize), (st.Blocks - st.Bfree) * uint64(st.Frsize), err
}

func propertiesOf(f *os.File) ([]byte, error) {
	return drafts.ReadAttribute(func(b []byte) (int, error) { return unix.Fgetxattr(int(f.Fd()), propertiesAttr, b) })
}

// propertiesAt is propertiesOf without the cost of opening the file. It does not follow a link.
func propertiesAt(dir *os.File, base string) ([]byte, error) {
	return drafts.ReadAttribute(func(b []byte) (int, error) {
		return unix.Lgetxattr(pathOf(dir)+"/"+base, propertiesAttr, b)
	})
}

// identityOf returns meta.IdentityXattr, or "" if the drive has no identities yet.
func identityOf(f *os.File) (string, error) {
	id, err := drafts.ReadAttribute(func(b []byte) (int, error) {
		return unix.Fgetxattr(int(f.Fd()), meta.IdentityXattr, b)
	})
	return string(id), err
}

func setProperties(f *os.File, text []byte) error {
	return unix.Fsetxattr(int(f.Fd()), propertiesAttr, text, 0)
}
