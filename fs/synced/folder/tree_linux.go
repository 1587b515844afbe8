package folder

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs/synced"
)

// parallelSyncsMax lets many fsyncs share one commit of a disk's journal, or of the drive's log.
const parallelSyncsMax = 64

// syscallDirTree has the calls that are the same on both sides.
type syscallDirTree struct {
	ctx           context.Context
	rootFD        int
	dev           uint64
	uid           uint32
	joinsGroup    bool  // new files may get the group of their directory
	preallocBytes int64 // bytes that WriteAt allocates ahead, so that the base can grow on a full disk
}

func openTree(ctx context.Context, dir string) (*syscallDirTree, error) {
	t := &syscallDirTree{ctx: ctx, uid: uint32(os.Geteuid())}
	err := ignoringEINTR(func() (err error) {
		t.rootFD, err = unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return nil, pathError("open", dir, err)
	}

	var st unix.Stat_t
	if err := ignoringEINTR(func() error { return unix.Fstat(t.rootFD, &st) }); err != nil {
		t.Close()
		return nil, pathError("stat", dir, err)
	}
	t.dev = uint64(st.Dev)
	return t, nil
}

func (t *syscallDirTree) Close() error { return unix.Close(t.rootFD) }

// ignoringEINTR repeats a call that a signal has interrupted. That must do no harm if the first call took effect.
func ignoringEINTR(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}

func pathError(op, name string, err error) error {
	if _, bare := err.(unix.Errno); bare {
		return &fs.PathError{Op: op, Path: name, Err: err}
	}
	return err
}

// open takes a symbolic link on the way for an absent name.
func (t *syscallDirTree) open(name string, flags int) (fd int, err error) {
	if err := context.Cause(t.ctx); err != nil {
		return -1, err
	}

	how := unix.OpenHow{
		Flags:   uint64(flags | unix.O_CLOEXEC),
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	}
	if flags&unix.O_PATH == 0 {
		how.Flags |= unix.O_LARGEFILE
	}

	err = ignoringEINTR(func() (err error) {
		fd, err = unix.Openat2(t.rootFD, name, &how)
		return err
	})
	if err == unix.ELOOP || err == unix.ENOTDIR {
		err = unix.ENOENT
	}
	return fd, pathError("open", name, err)
}

func (t *syscallDirTree) withFD(op, name string, flags int, use func(fd int) error) error {
	fd, err := t.open(name, flags)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return pathError(op, name, use(fd))
}

// withFile is like withFD, and reports an error of the close. It does not wait for the writer of a pipe.
func (t *syscallDirTree) withFile(name string, flags int, use func(*os.File) error) error {
	fd, err := t.open(name, flags|unix.O_NONBLOCK)
	if err != nil {
		return err
	}
	unix.SetNonblock(fd, false) // or else Go would offer the file to epoll, which asks the daemon
	return useFile(fd, name, use)
}

func useFile(fd int, name string, use func(*os.File) error) error {
	f := os.NewFile(uintptr(fd), name)
	if err := use(f); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

// withParent calls use with the directory of a path, and its last name.
func (t *syscallDirTree) withParent(op, name string, use func(dir int, base string) error) error {
	return t.withFD(op, path.Dir(name), unix.O_PATH|unix.O_DIRECTORY, func(dir int) error {
		return pathError(op, name, use(dir, path.Base(name)))
	})
}

func (t *syscallDirTree) Stat(name string) (info synced.FileInfo, err error) {
	err = t.withParent("stat", name, func(dir int, base string) (err error) {
		info, err = t.statAt(dir, base)
		return err
	})
	return info, err
}

func (t *syscallDirTree) statAt(dir int, base string) (synced.FileInfo, error) {
	var st unix.Statx_t
	if err := ignoringEINTR(func() error {
		return unix.Statx(dir, base, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, unix.STATX_BASIC_STATS, &st)
	}); err != nil {
		return synced.FileInfo{Kind: synced.Unknown}, err
	}

	info := synced.FileInfo{
		Ino:     st.Ino,
		Size:    int64(st.Size),
		Perm:    st.Mode & 0o777,
		Group:   st.Gid,
		Foreign: t.uid != 0 && st.Uid != t.uid,
		Mtime:   st.Mtime.Sec*1e9 + int64(st.Mtime.Nsec),
		Ctime:   st.Ctime.Sec*1e9 + int64(st.Ctime.Nsec),
	}
	switch format := st.Mode & unix.S_IFMT; {
	case base != "." && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0,
		format == unix.S_IFDIR && unix.Mkdev(st.Dev_major, st.Dev_minor) != t.dev:
		info.Kind = synced.Mount
	case format == unix.S_IFDIR:
		info.Kind = synced.Dir
	case format == unix.S_IFREG:
		info.Kind = synced.File
	case format == unix.S_IFLNK:
		info.Kind = synced.Symlink
	default:
		info.Kind = synced.Special
	}
	return info, nil
}

func (t *syscallDirTree) Free() (int64, error) {
	var st unix.Statfs_t
	err := ignoringEINTR(func() error { return unix.Fstatfs(t.rootFD, &st) })
	if err == nil && st.Blocks == 0 { // it does not tell its size
		err = errors.ErrUnsupported
	}
	return int64(st.Bavail) * int64(st.Frsize), err
}

func (t *syscallDirTree) List(dir string) (entries map[string]synced.FileInfo, err error) {
	entries = map[string]synced.FileInfo{}
	err = t.withFile(dir, unix.O_RDONLY|unix.O_DIRECTORY, func(f *os.File) error {
		for t.ctx.Err() == nil {
			names, err := f.Readdirnames(64) // the kernel caches the drive's names only briefly
			if err != nil {
				return err
			}
			for _, name := range names {
				entries[name], _ = t.statAt(int(f.Fd()), name) // the caller gets the error from Stat
			}
		}
		return t.ctx.Err()
	})
	if err != io.EOF {
		return nil, err
	}
	return entries, nil
}

func (t *syscallDirTree) Read(name string, use func(io.Reader) error) error {
	opened := false
	err := t.withFile(name, unix.O_RDONLY, func(f *os.File) error {
		opened = true
		return use(f)
	})
	if opened || !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	// open takes a symbolic link for an absent name, so the name may still be a link.
	return t.withParent("readlink", name, func(dir int, base string) error {
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(dir, base, target)
		if err != nil {
			return err
		}
		return use(strings.NewReader(string(target[:n])))
	})
}

func (t *syscallDirTree) WriteAt(name string, data []byte, off int64) error {
	return t.withFile(name, unix.O_WRONLY, func(f *os.File) error {
		if t.preallocBytes > 0 {
			// The write reports a lack of room.
			unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, off, t.preallocBytes)
		}
		_, err := f.WriteAt(data, off)
		return err
	})
}

func (t *syscallDirTree) SetAttrs(name string, perm uint16, mtime int64) error {
	err := t.withFile(name, unix.O_RDONLY, func(f *os.File) error {
		info, err := f.Stat()
		if err != nil || info.Mode().Type()&^fs.ModeDir != 0 || info.Mode().Perm() == fs.FileMode(perm) {
			return err
		}
		if info.IsDir() { // only others lose rights; the setgid and sticky bits stay
			return f.Chmod(info.Mode()&^fs.ModePerm | info.Mode()&fs.FileMode(perm|0o700))
		}
		return f.Chmod(fs.FileMode(perm) & (info.Mode() | 0o311))
	})
	if err != nil {
		return err
	}
	return t.withParent("set the time of", name, func(dir int, base string) error { return setMtime(dir, base, mtime) })
}

func setMtime(dir int, base string, mtime int64) error {
	times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, unix.NsecToTimespec(mtime)}
	return ignoringEINTR(func() error { return unix.UtimesNanoAt(dir, base, times, unix.AT_SYMLINK_NOFOLLOW) })
}

func (t *syscallDirTree) Sync(paths []string) []error {
	errs := make([]error, len(paths))
	synced.InParallel(parallelSyncsMax, len(paths), func(i int) {
		errs[i] = t.withFile(paths[i], unix.O_RDONLY, (*os.File).Sync)
	})
	return errs
}

func (t *syscallDirTree) Rename(from, to string, mode synced.RenameMode) error {
	return t.withParent("rename", from, func(fromDir int, from string) error {
		return t.withParent("rename to", to, func(toDir int, to string) error {
			return unix.Renameat2(fromDir, from, toDir, to, uint(mode))
		})
	})
}

func (t *syscallDirTree) Unlink(name string) error {
	return t.withParent("remove", name, func(dir int, base string) error { return unix.Unlinkat(dir, base, 0) })
}

func (t *syscallDirTree) Rmdir(name string) error {
	return t.withParent("remove", name, func(dir int, base string) error {
		return unix.Unlinkat(dir, base, unix.AT_REMOVEDIR)
	})
}
