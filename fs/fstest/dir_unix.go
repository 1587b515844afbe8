//go:build unix

package fstest

import (
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// Dir returns a directory of this machine as a Tree. It uses the usual system calls.
func Dir(root string) Tree { return osDir(root) }

type osDir string

func (d osDir) fullPath(p string) string { return filepath.Join(string(d), p) }

func (d osDir) Open(p string, f Flags) (File, error) {
	flags := os.O_RDONLY
	if f.Write {
		flags = os.O_WRONLY
		if f.Read {
			flags = os.O_RDWR
		}
	}
	for on, bit := range map[*bool]int{
		&f.Create: os.O_CREATE,
		&f.Excl:   os.O_EXCL,
		&f.Trunc:  os.O_TRUNC,
		&f.Append: os.O_APPEND,
	} {
		if *on {
			flags |= bit
		}
	}

	file, err := os.OpenFile(d.fullPath(p), flags, 0o644)
	if err != nil {
		return nil, err
	}
	return osFile{file}, nil
}

func (d osDir) Mkdir(p string) error                { return os.Mkdir(d.fullPath(p), 0o755) }
func (d osDir) Symlink(target, p string) error      { return os.Symlink(target, d.fullPath(p)) }
func (d osDir) Readlink(p string) (string, error)   { return os.Readlink(d.fullPath(p)) }
func (d osDir) Link(old, p string) error            { return os.Link(d.fullPath(old), d.fullPath(p)) }
func (d osDir) Remove(p string) error               { return syscall.Unlink(d.fullPath(p)) }
func (d osDir) Rmdir(p string) error                { return syscall.Rmdir(d.fullPath(p)) }
func (d osDir) Rename(old, p string) error          { return syscall.Rename(d.fullPath(old), d.fullPath(p)) }
func (d osDir) Truncate(p string, size int64) error { return os.Truncate(d.fullPath(p), size) }
func (d osDir) Chmod(p string, perm uint32) error   { return syscall.Chmod(d.fullPath(p), perm) }
func (d osDir) Chtimes(p string, mtime int64) error {
	return os.Chtimes(d.fullPath(p), time.Unix(0, mtime), time.Unix(0, mtime))
}

func (d osDir) Stat(p string) (Stat, error) {
	fi, err := os.Lstat(d.fullPath(p))
	if err != nil {
		return Stat{}, err
	}
	return osStat(fi), nil
}

func osStat(fi os.FileInfo) Stat {
	st := fi.Sys().(*syscall.Stat_t)
	return Stat{
		Ino:    uint64(st.Ino),
		Dir:    fi.IsDir(),
		Link:   fi.Mode()&os.ModeSymlink != 0,
		Perm:   uint32(st.Mode) & 07777,
		Nlink:  uint32(st.Nlink),
		Size:   fi.Size(),
		Blocks: uint64(st.Blocks),
		Mtime:  fi.ModTime().UnixNano(),
	}
}

func (d osDir) List(p string) ([]string, error) {
	dir, err := os.Open(d.fullPath(p))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.Readdirnames(-1)
}

type osFile struct{ *os.File }

func (f osFile) Append(p []byte) error {
	_, err := f.Write(p)
	return err
}

func (f osFile) Stat() (Stat, error) {
	fi, err := f.File.Stat()
	if err != nil {
		return Stat{}, err
	}
	return osStat(fi), nil
}
