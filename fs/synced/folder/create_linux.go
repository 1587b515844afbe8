package folder

import (
	"io"
	"io/fs"
	"os"
	"path"
	"sync"

	"golang.org/x/sys/unix"

	"dfs/fs/synced"
	"dfs/net/drafts"
)

// copyBuffers are as large as a request of FUSE.
var copyBuffers = sync.Pool{New: func() any { return new([1 << 20]byte) }}

func (t *syscallDirTree) Create(name string, source synced.FileInfo, replaces string, content io.Reader) error {
	return t.withParent("create", name, func(dir int, base string) error {
		rights, err := t.chooseRights(dir, source)
		if err != nil {
			return err
		}

		switch source.Kind {
		case synced.Dir:
			if err := unix.Mkdirat(dir, base, rights.perm|0o700); err != nil || rights.group < 0 {
				return err
			}
			return t.withFile(name, unix.O_RDONLY|unix.O_DIRECTORY, rights.applyGroup)
		case synced.Symlink:
			target, err := io.ReadAll(content)
			if err == nil {
				err = unix.Symlinkat(string(target), dir, base)
			}
			if err != nil {
				return err
			}
			return setMtime(dir, base, source.Mtime)
		}

		return t.createFile(dir, name, source, rights, replaces, func(f *os.File) error {
			return writeContent(f, content)
		})
	})
}

// createFile makes a regular file in dir, which is the parent of name.
func (t *syscallDirTree) createFile(
	dir int, name string, source synced.FileInfo, rights initialAccess, replaces string,
	fill func(*os.File) error,
) error {
	if replaces != "" {
		rights.perm = 0o600 // until it has the rights of the old file
	}
	base := path.Base(name)
	fd, err := unix.Openat(dir, base, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, rights.perm)
	if err != nil {
		return err
	}

	return useFile(fd, name, func(f *os.File) error {
		if replaces == "" {
			err = rights.applyGroup(f)
		} else {
			err = t.inheritRights(f, dir, replaces, source)
		}
		if err != nil {
			return err
		}

		if err := drafts.CheckRoom(f, source.Size); err != nil {
			return err
		}
		if err := fill(f); err != nil {
			return err
		}
		return setMtime(dir, base, source.Mtime) // before the close, so that it is part of the same commit
	})
}

func writeContent(f *os.File, content io.Reader) error {
	buffer := copyBuffers.Get().(*[1 << 20]byte)
	defer copyBuffers.Put(buffer)
	_, err := io.CopyBuffer(struct{ io.Writer }{f}, content, buffer[:]) // File.ReadFrom would use a small buffer
	return err
}

// inheritRights gives f the rights of a file in the same directory.
func (t *syscallDirTree) inheritRights(f *os.File, dir int, replaces string, source synced.FileInfo) error {
	oldInfo, err := t.statAt(dir, path.Base(replaces))
	// A rename alone would also replace a file that only its owner may edit.
	if err == nil && oldInfo.Foreign && oldInfo.Perm&0o200 != 0 {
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
		if err != nil || (oldInfo.Perm^source.Perm)&0o100 == 0 {
			return err
		}
		if info, err = f.Stat(); err != nil {
			return err
		}
		return f.Chmod(fs.FileMode(synced.WithExecutable(uint16(info.Mode().Perm()), source)))
	})
}
