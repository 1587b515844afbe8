package salvage

import (
	"os"

	"golang.org/x/sys/unix"

	"dfs/fs/meta"
)

// freeBytes returns the bytes that this user may still write to the file system of dir.
func freeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, err
	}
	if st.Blocks == 0 { // the file system does not tell
		return 0, unix.ENOSYS
	}
	if os.Geteuid() == 0 {
		st.Bavail = st.Bfree
	}
	return int64(st.Bavail) * int64(st.Bsize), nil
}

// reachedBySyncAll reports whether syncAll has an effect on dir. The kernel does not pass syncfs on to FUSE.
func reachedBySyncAll(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Type != unix.FUSE_SUPER_MAGIC
}

// syncAll syncs the file system of dir.
func syncAll(dir *os.File) error { return os.NewSyscallError("sync", unix.Syncfs(int(dir.Fd()))) }

func makeNode(path string, st meta.Inode) error {
	kind := map[meta.InodeType]uint32{
		meta.Fifo:     unix.S_IFIFO,
		meta.Socket:   unix.S_IFSOCK,
		meta.CharDev:  unix.S_IFCHR,
		meta.BlockDev: unix.S_IFBLK,
	}[st.Type]
	return unix.Mknod(path, kind|0o600, int(st.Rdev))
}

func (t attrTarget) at() (dir int, name string) {
	if t.dir != nil {
		return int(t.dir.Fd()), "."
	}
	return unix.AT_FDCWD, t.path
}

func (t attrTarget) chown(uid, gid uint32) error {
	dir, name := t.at()
	return unix.Fchownat(dir, name, int(uid), int(gid), unix.AT_SYMLINK_NOFOLLOW)
}

func (t attrTarget) setTimes(a fileAttributes) error {
	dir, name := t.at()
	times := []unix.Timespec{unix.NsecToTimespec(int64(a.Atime)), unix.NsecToTimespec(int64(a.Mtime))}
	return unix.UtimesNanoAt(dir, name, times, unix.AT_SYMLINK_NOFOLLOW)
}

func (t attrTarget) setXattr(x xattr) error {
	if t.dir != nil {
		return unix.Fsetxattr(int(t.dir.Fd()), x.name, x.value, 0)
	}
	return unix.Lsetxattr(t.path, x.name, x.value, 0)
}

func (t attrTarget) chmod(mode uint32) error {
	if t.dir != nil {
		return unix.Fchmod(int(t.dir.Fd()), mode)
	}
	return unix.Chmod(t.path, mode)
}
