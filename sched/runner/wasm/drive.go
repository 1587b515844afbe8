package wasm

import (
	"embed"
	"io"
	"io/fs"
	"os"
	"time"

	esys "github.com/tetratelabs/wazero/experimental/sys"
	"github.com/tetratelabs/wazero/experimental/sysfs"
	"github.com/tetratelabs/wazero/sys"

	"dfs/sched/runner/files"
)

// driveFS gives wazero a files.BindTree as a file system.
type driveFS struct {
	esys.UnimplementedFS
	tree    *files.BindTree
	lastErr error // see record
}

// WASI has no modes, and wazero asks for private ones. A module gets the usual ones, which the umask narrows.
const (
	newFileMode = 0o666
	newDirMode  = 0o777
)

var _ esys.FS = (*driveFS)(nil)

// find finds name, which has no leading slash, in the binds or else in the working directory.
func (d *driveFS) find(name string) (files.RootedPath, error) {
	if p, err := d.tree.Find("/" + name); err == nil {
		return p, nil
	}
	return d.tree.Find(name)
}

func (d *driveFS) findWritable(name string) (files.RootedPath, error) {
	p, err := d.find(name)
	if err == nil && !p.Writable {
		err = esys.EROFS
	}
	return p, err
}

// modify changes something at a name.
func (d *driveFS) modify(name string, f func(files.RootedPath) error) esys.Errno {
	p, err := d.findWritable(name)
	if err == nil {
		err = f(p)
	}
	return d.toErrno(err)
}

func (d *driveFS) OpenFile(name string, flag esys.Oflag, _ fs.FileMode) (esys.File, esys.Errno) {
	mode := os.O_RDONLY
	switch flag & (esys.O_RDONLY | esys.O_WRONLY | esys.O_RDWR) {
	case esys.O_WRONLY:
		mode = os.O_WRONLY
	case esys.O_RDWR:
		mode = os.O_RDWR
	}

	for wasiFlag, osFlag := range map[esys.Oflag]int{
		esys.O_APPEND: os.O_APPEND,
		esys.O_CREAT:  os.O_CREATE,
		esys.O_EXCL:   os.O_EXCL,
		esys.O_TRUNC:  os.O_TRUNC,
		esys.O_SYNC:   os.O_SYNC,
	} {
		if flag&wasiFlag != 0 {
			mode |= osFlag
		}
	}

	find := d.find
	if mode&(os.O_WRONLY|os.O_RDWR|os.O_CREATE|os.O_TRUNC) != 0 {
		find = d.findWritable
	}
	p, err := find(name)
	if err != nil && name == "." { // a module opens no file unless it has a root, also if it works outside the binds
		return (&sysfs.AdaptFS{FS: embed.FS{}}).OpenFile(name, flag, 0)
	}
	if err != nil {
		return nil, d.toErrno(err)
	}

	if flag&esys.O_NOFOLLOW != 0 {
		if info, err := p.Root.Lstat(p.Name); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return nil, esys.ELOOP
		}
	}

	f, err := p.Root.OpenFile(p.Name, mode, newFileMode)
	if err != nil {
		return nil, d.toErrno(err)
	}

	info, err := f.Stat()
	if err == nil && flag&esys.O_DIRECTORY != 0 && !info.IsDir() {
		err = esys.ENOTDIR
	}
	if err != nil {
		f.Close()
		return nil, d.toErrno(err)
	}
	return d.newFile(f, p, mode&^(os.O_CREATE|os.O_EXCL|os.O_TRUNC))
}

func (d *driveFS) Stat(name string) (sys.Stat_t, esys.Errno)  { return d.stat(name, (*os.Root).Stat) }
func (d *driveFS) Lstat(name string) (sys.Stat_t, esys.Errno) { return d.stat(name, (*os.Root).Lstat) }

func (d *driveFS) stat(name string, stat func(*os.Root, string) (fs.FileInfo, error)) (sys.Stat_t, esys.Errno) {
	p, err := d.find(name)
	if err != nil {
		return sys.Stat_t{}, d.toErrno(err)
	}
	info, err := stat(p.Root, p.Name)
	if err != nil {
		return sys.Stat_t{}, d.toErrno(err)
	}
	return sys.NewStat_t(info), 0
}

func (d *driveFS) Mkdir(name string, _ fs.FileMode) esys.Errno {
	return d.modify(name, func(p files.RootedPath) error { return p.Root.Mkdir(p.Name, newDirMode) })
}

func (d *driveFS) Chmod(name string, perm fs.FileMode) esys.Errno {
	return d.modify(name, func(p files.RootedPath) error { return p.Root.Chmod(p.Name, perm) })
}

func (d *driveFS) Rmdir(name string) esys.Errno  { return d.remove(name, true) }
func (d *driveFS) Unlink(name string) esys.Errno { return d.remove(name, false) }

func (d *driveFS) remove(name string, isDir bool) esys.Errno {
	return d.modify(name, func(p files.RootedPath) error {
		info, err := p.Root.Lstat(p.Name)
		switch {
		case err != nil:
			return err
		case isDir && !info.IsDir():
			return esys.ENOTDIR
		case !isDir && info.IsDir():
			return esys.EISDIR
		}
		return p.Root.Remove(p.Name)
	})
}

// modifyPair changes something at two names of one bind.
func (d *driveFS) modifyPair(from, to string, f func(root *os.Root, from, to string) error) esys.Errno {
	a, err := d.findWritable(from)
	if err != nil {
		return d.toErrno(err)
	}
	return d.modify(to, func(b files.RootedPath) error {
		if a.Root != b.Root {
			return esys.ENOTSUP // they are in different file systems
		}
		return f(a.Root, a.Name, b.Name)
	})
}

func (d *driveFS) Rename(from, to string) esys.Errno {
	return d.modifyPair(from, to, (*os.Root).Rename)
}
func (d *driveFS) Link(from, to string) esys.Errno { return d.modifyPair(from, to, (*os.Root).Link) }

func (d *driveFS) Symlink(target, name string) esys.Errno {
	return d.modify(name, func(p files.RootedPath) error { return p.Root.Symlink(target, p.Name) })
}

func (d *driveFS) Readlink(name string) (string, esys.Errno) {
	p, err := d.find(name)
	if err != nil {
		return "", d.toErrno(err)
	}
	target, err := p.Root.Readlink(p.Name)
	return target, d.toErrno(err)
}

func (d *driveFS) Utimens(name string, atime, mtime int64) esys.Errno {
	return d.modify(name, func(p files.RootedPath) error { return setTimes(p, atime, mtime) })
}

func setTimes(p files.RootedPath, atime, mtime int64) error {
	toTime := func(ns int64) time.Time {
		if ns == esys.UTIME_OMIT {
			return time.Time{}
		}
		return time.Unix(0, ns)
	}
	return p.Root.Chtimes(p.Name, toTime(atime), toTime(mtime))
}

// driveFile is an open file or directory of wazero, with the methods that it lacks. A module has one thread.
type driveFile struct {
	esys.File
	drive  *driveFS
	osFile *os.File
	path   files.RootedPath
	mode   int
}

func (d *driveFS) newFile(f *os.File, p files.RootedPath, mode int) (*driveFile, esys.Errno) {
	adapted := &sysfs.AdaptFS{FS: &singleFileFS{recordingFile{f, d}, p}}
	opened, e := adapted.OpenFile("file", esys.O_RDONLY, 0)
	return &driveFile{opened, d, f, p, mode}, e
}

// singleFileFS is a file system with a single open file. Opening it again reads a directory from its beginning.
type singleFileFS struct {
	file fs.File
	path files.RootedPath
}

func (s *singleFileFS) Open(string) (fs.File, error) {
	if f := s.file; f != nil {
		s.file = nil
		return f, nil
	}
	return s.path.Root.Open(s.path.Name)
}

func (f *driveFile) IsAppend() bool { return f.mode&os.O_APPEND != 0 }

// SetAppend opens the file again, because there is no other way to change this.
func (f *driveFile) SetAppend(on bool) esys.Errno {
	if on == f.IsAppend() {
		return 0
	}

	offset, e := f.Seek(0, io.SeekCurrent)
	if e != 0 {
		return e
	}
	oldInfo, err := f.osFile.Stat()
	if err != nil {
		return f.drive.toErrno(err)
	}

	mode := f.mode ^ os.O_APPEND
	reopened, err := f.path.Root.OpenFile(f.path.Name, mode, 0)
	if err != nil {
		return f.drive.toErrno(err)
	}
	if newInfo, err := reopened.Stat(); err != nil || !os.SameFile(oldInfo, newInfo) {
		reopened.Close()
		return esys.ENOENT
	}

	newFile, e := f.drive.newFile(reopened, f.path, mode)
	if e == 0 {
		_, e = newFile.Seek(offset, io.SeekStart)
	}
	if e != 0 {
		reopened.Close()
		return e
	}

	f.Close()
	*f = *newFile
	return 0
}

func (f *driveFile) Truncate(size int64) esys.Errno { return f.drive.toErrno(f.osFile.Truncate(size)) }
func (f *driveFile) Sync() esys.Errno               { return f.drive.toErrno(f.osFile.Sync()) }
func (f *driveFile) Datasync() esys.Errno           { return f.drive.toErrno(f.osFile.Sync()) }
func (f *driveFile) Utimens(atime, mtime int64) esys.Errno {
	return f.drive.toErrno(setTimes(f.path, atime, mtime))
}
