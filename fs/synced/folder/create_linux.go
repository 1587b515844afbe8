package folder

import (
	"io"
	"io/fs"
	"os"
	"path"
	"sync"

	"golang.org/x/sys/unix"

	"dfs/fs/drafts"
	"dfs/fs/synced"
)

// buffers are as large as a request of FUSE.
var buffers = sync.Pool{New: func() any { return new([1 << 20]byte) }}

func (t *tree) Create(name string, as synced.Info, replaces string, content io.Reader) error {
	// If the group may read, the umask or the directory's ACL decides whether it may also write.
	perm := uint32(as.Perm | 0o400)
	if perm&0o240 == 0o240 {
		perm |= 0o020
	}
	return t.at("create", name, func(dir int, base string) error {
		switch as.Kind {
		case synced.Dir:
			if err := unix.Mkdirat(dir, base, perm|0o700); err != nil {
				return err
			}
			t.joinGroup(dir, base)
			return nil
		case synced.Symlink:
			target, err := io.ReadAll(content)
			if err == nil {
				err = unix.Symlinkat(string(target), dir, base)
			}
			if err != nil {
				return err
			}
			return setMtime(dir, base, as.Mtime)
		}
		if replaces != "" {
			perm = 0o600 // until it has the rights of the old file
		}
		fd, err := unix.Openat(dir, base, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, perm)
		if err != nil {
			return err
		}
		return useFile(fd, name, func(f *os.File) error {
			if replaces == "" {
				t.joinGroup(dir, base)
			} else if err := t.inherit(f, dir, replaces, as); err != nil {
				return err
			}
			if err := fill(f, as.Size, content); err != nil {
				return err
			}
			return setMtime(dir, base, as.Mtime) // before the close, so that it is part of the same commit
		})
	})
}

func fill(f *os.File, size int64, content io.Reader) error {
	if err := drafts.CheckRoom(f, size); err != nil {
		return err
	}
	buffer := buffers.Get().(*[1 << 20]byte)
	defer buffers.Put(buffer)
	_, err := io.CopyBuffer(struct{ io.Writer }{f}, content, buffer[:]) // File.ReadFrom would use a small buffer
	return err
}

// joinGroup gives a new entry the group of its directory, if this user is in that group.
func (t *tree) joinGroup(dir int, base string) {
	var st unix.Statx_t
	if t.joinsGroup && unix.Statx(dir, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_GID, &st) == nil &&
		st.Mode&unix.S_ISGID == 0 && int(st.Gid) != os.Getegid() {
		unix.Fchownat(dir, base, -1, int(st.Gid), unix.AT_SYMLINK_NOFOLLOW)
	}
}

// inherit gives f the rights of a file in the same directory.
func (t *tree) inherit(f *os.File, dir int, replaces string, as synced.Info) error {
	was, err := t.statAt(dir, path.Base(replaces))
	// A rename alone would also replace a file that only its owner may edit.
	if err == nil && was.Foreign && was.Perm&0o200 != 0 {
		err = unix.Faccessat(dir, path.Base(replaces), unix.W_OK, 0)
	}
	if err != nil {
		return err
	}
	return t.withFile(replaces, unix.O_RDONLY, func(old *os.File) error {
		info, err := old.Stat()
		if err == nil {
			err = drafts.Inherit(f, old, info)
		}
		if err != nil || (was.Perm^as.Perm)&0o100 == 0 {
			return err
		}
		if info, err = f.Stat(); err != nil {
			return err
		}
		return f.Chmod(fs.FileMode(synced.WithExecutable(uint16(info.Mode().Perm()), as)))
	})
}
