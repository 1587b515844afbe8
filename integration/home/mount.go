//go:build linux

package home

import (
	"cmp"
	"context"
	"io/fs"
	"math"
	"os"
	"path"
	"strings"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// Mount is the drive as one program sees it. Paths begin with a slash. A name that is missing gives fs.ErrNotExist;
// other errors are those of fs/vfs.
type Mount struct {
	ctx    context.Context
	daemon *daemon
}

// Use runs a program on the machine. If the daemon crashes meanwhile, Use returns ErrOff, and nothing that the program
// has seen counts.
func (m *Machine) Use(program func(Mount) error) error {
	d := m.daemon.Load()
	return d.serve(func(ctx context.Context) error { return program(Mount{ctx, d}) })
}

// AsProcess returns the mount for a process with this id. Otherwise the daemon does not learn who makes a call.
func (m Mount) AsProcess(id uint32) Mount { return Mount{processContext{m.ctx, id}, m.daemon} }

type processContext struct {
	context.Context
	id uint32
}

var _ vfs.ThreadContext = processContext{}

func (p processContext) Thread() uint32 { return p.id }

func (m Mount) processID() uint32 {
	p, _ := m.ctx.(processContext)
	return p.id
}

// enterKernel begins a system call, as soon as the machine is awake.
func (m Mount) enterKernel() *kernel {
	m.daemon.machine.programs.Wait()
	return m.daemon.kernel
}

var currentUser = vfs.Caller{UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}

type userKey struct{}

// AsUser returns a mount that creates and renames as another user. No rights are checked.
func (m Mount) AsUser(uid uint32) Mount {
	return Mount{context.WithValue(m.ctx, userKey{}, vfs.Caller{UID: uid, GID: uid}), m.daemon}
}

func (m Mount) caller() vfs.Caller {
	if c, ok := m.ctx.Value(userKey{}).(vfs.Caller); ok {
		return c
	}
	return currentUser
}

// withInode calls fn with the inode of a path.
func (m Mount) withInode(p string, fn func(meta.Ino) error) (err error) {
	ino := meta.Root
	for name := range strings.FieldsFuncSeq(p, func(r rune) bool { return r == '/' }) {
		if ino, err = m.enterKernel().lookup(m.ctx, dirent{ino, name}); err != nil || ino == 0 {
			return &fs.PathError{Op: "look up", Path: p, Err: cmp.Or(err, fs.ErrNotExist)}
		}
	}
	return fn(ino)
}

// changeName calls fn with the directory and the last name of a path. A kernel invalidates its own changes itself.
func (m Mount) changeName(p string, fn func(dir meta.Ino, name string) error) error {
	return m.withInode(path.Dir(p), func(dir meta.Ino) error {
		defer m.daemon.names.drop(dirent{dir, path.Base(p)})
		defer m.daemon.attrs.drop(dir)
		return fn(dir, path.Base(p))
	})
}

// Stat is stat(2). The count of links may lack this mount's latest changes.
func (m Mount) Stat(p string) (st meta.Inode, err error) {
	err = m.withInode(p, func(ino meta.Ino) error {
		st, err = m.enterKernel().getattr(m.ctx, ino)
		return err
	})
	return st, err
}

// Mkdir is mkdir(2).
func (m Mount) Mkdir(p string) error {
	return m.changeName(p, func(dir meta.Ino, name string) error {
		_, err := m.enterKernel().fs.Mkdir(m.ctx, m.caller(), dir, name, 0o755, m.daemon)
		return err
	})
}

// Rmdir is rmdir(2).
func (m Mount) Rmdir(p string) error {
	return m.changeName(p, func(dir meta.Ino, name string) error { return m.enterKernel().fs.Rmdir(m.ctx, dir, name) })
}

// Unlink is unlink(2).
func (m Mount) Unlink(p string) error {
	return m.withInode(p, func(meta.Ino) error {
		return m.changeName(p, func(dir meta.Ino, name string) error {
			return m.enterKernel().fs.Unlink(m.ctx, dir, name)
		})
	})
}

// Link is link(2).
func (m Mount) Link(from, to string) error {
	return m.withInode(from, func(ino meta.Ino) error {
		return m.changeName(to, func(dir meta.Ino, name string) error {
			_, err := m.enterKernel().fs.Link(m.ctx, ino, dir, name, m.daemon)
			return err
		})
	})
}

// Rename is renameat2(2).
func (m Mount) Rename(from, to string, flags uint32) error {
	return m.changeName(from, func(oldDir meta.Ino, oldName string) error {
		return m.changeName(to, func(dir meta.Ino, name string) error {
			return m.enterKernel().fs.RenameAs(m.ctx, m.caller(), oldDir, oldName, dir, name, flags)
		})
	})
}

// Chmod is chmod(2).
func (m Mount) Chmod(p string, mode uint32) error {
	return m.setattr(p, meta.SetAttr{Mask: meta.SetMode, Mode: mode})
}

// Truncate is truncate(2).
func (m Mount) Truncate(p string, size int) error {
	return m.setattr(p, meta.SetAttr{Mask: meta.SetSize, Size: int64(size)})
}

func (m Mount) setattr(p string, attrs meta.SetAttr) error {
	return m.withInode(p, func(ino meta.Ino) error {
		defer m.daemon.attrs.drop(ino)
		attrs.Time = meta.Time(m.daemon.machine.Now().UnixNano())
		_, err := m.enterKernel().fs.Setattr(m.ctx, ino, attrs)
		return err
	})
}

func (m Mount) openDir(p string, use func(vfs.Handle) error) error {
	return m.withInode(p, func(ino meta.Ino) error {
		h, err := m.enterKernel().fs.Opendir(m.ctx, ino)
		if err != nil {
			return err
		}
		defer m.daemon.fs.Release(h)
		return use(h)
	})
}

// List returns the names in a directory.
func (m Mount) List(p string) (names []string, err error) {
	err = m.openDir(p, func(h vfs.Handle) error {
		var after meta.DirCursor
		for {
			page, err := m.enterKernel().fs.Readdir(m.ctx, h, after, 64, false, m.daemon)
			if err != nil || len(page) == 0 {
				return err
			}
			for _, e := range page {
				names = append(names, e.Name)
				after = e.Cursor
			}
		}
	})
	return names, err
}

// SyncDir is fsync(2) of a directory.
func (m Mount) SyncDir(p string) error {
	return m.openDir(p, func(h vfs.Handle) error { return m.enterKernel().fs.Fsyncdir(m.ctx, h) })
}

// File is an open file.
type File struct {
	mount  Mount
	ino    meta.Ino
	handle vfs.Handle
}

// NewFileMode is the mode of a file that Create has made.
const NewFileMode = 0o644

// Create makes a new file, lets use work with it, and closes it.
func (m Mount) Create(p string, use func(File) error) error {
	f, err := m.createFile(p, vfs.OpenMode{Read: true, Write: true, Excl: true})
	if err != nil {
		return err
	}
	return cmp.Or(use(f), f.close())
}

func (m Mount) createFile(p string, mode vfs.OpenMode) (f File, err error) {
	mode.PID = m.processID()
	err = m.changeName(p, func(dir meta.Ino, name string) error {
		e, o, err := m.enterKernel().fs.Create(m.ctx, m.caller(), dir, name, NewFileMode, mode, m.daemon)
		f = File{m, e.Inode.Ino, o.Handle}
		return err
	})
	return f, err
}

// Edit opens a file for reading and writing, lets use work with it, and closes it.
func (m Mount) Edit(p string, use func(File) error) error {
	return m.open(p, vfs.OpenMode{Read: true, Write: true}, use)
}

// Open is like Edit, but only for reading.
func (m Mount) Open(p string, use func(File) error) error {
	return m.open(p, vfs.OpenMode{Read: true}, use)
}

func (m Mount) open(p string, mode vfs.OpenMode, use func(File) error) error {
	f, err := m.openFile(p, mode)
	if err != nil {
		return err
	}
	return cmp.Or(use(f), f.close())
}

func (m Mount) openFile(p string, mode vfs.OpenMode) (f File, err error) {
	mode.PID = m.processID()
	err = m.withInode(p, func(ino meta.Ino) error {
		if mode.Trunc {
			defer m.daemon.attrs.drop(ino)
		}
		o, err := m.enterKernel().fs.Open(m.ctx, ino, mode)
		f = File{m, ino, o.Handle}
		return err
	})
	return f, err
}

// ReadFile returns the bytes of a file.
func (m Mount) ReadFile(p string) (data []byte, err error) {
	err = m.Open(p, func(f File) error {
		data, err = f.ReadAll()
		return err
	})
	return data, err
}

// SaveFile makes a new file and syncs it.
func (m Mount) SaveFile(p string, data []byte) error {
	return m.Create(p, func(f File) error { return cmp.Or(f.WriteAt(data, 0), f.Sync()) })
}

// CopyFile makes a new file with the bytes of another.
func (m Mount) CopyFile(from, to string) error {
	return m.Open(from, func(original File) error {
		return m.Create(to, func(f File) error { return f.CopyFrom(original) })
	})
}

const requestBytes = 1 << 20 // of one read or write, at most

// ReadAll reads up to the size that the kernel knows.
func (f File) ReadAll() ([]byte, error) {
	st, err := f.mount.enterKernel().getattr(f.mount.ctx, f.ino)
	data := make([]byte, st.Size)
	for off, n := 0, 0; off < len(data) && err == nil; off += n {
		part := data[off:min(off+requestBytes, len(data))]
		if n, err = f.ReadAt(part, off); n < len(part) {
			data = data[:off+n]
		}
	}
	return data, err
}

// ReadAt is pread(2).
func (f File) ReadAt(part []byte, off int) (int, error) {
	return f.mount.enterKernel().fs.Read(f.mount.ctx, f.handle, int64(off), part)
}

// WriteAt is pwrite(2).
func (f File) WriteAt(data []byte, off int) (err error) {
	defer f.mount.daemon.attrs.drop(f.ino)
	for n := 0; len(data) > 0 && err == nil; data, off = data[n:], off+n {
		n, err = f.mount.enterKernel().fs.Write(f.mount.ctx, f.handle, int64(off),
			data[:min(len(data), requestBytes)], false)
	}
	return err
}

// CopyFrom copies all bytes of another file with copy_file_range(2).
func (f File) CopyFrom(from File) error {
	defer f.mount.daemon.attrs.drop(f.ino)
	for off := int64(0); ; {
		n, err := f.mount.enterKernel().fs.CopyRange(f.mount.ctx, from.handle, off, f.handle, off, 1<<30, false)
		off += n
		if n == 0 || err != nil {
			return err
		}
	}
}

// Sync is fsync(2).
func (f File) Sync() error { return f.mount.enterKernel().fs.Fsync(f.mount.ctx, f.handle) }

// Lock waits for an exclusive lock on all bytes, which lasts until the file is closed.
func (f File) Lock() error { return f.lock(true) }

// TryLockAt locks one byte, and does not wait.
func (f File) TryLockAt(off uint64, write bool) error {
	return f.SetLock(f.rangeLock(off, off+1, write), false)
}

// UnlockAt gives up the lock on one byte.
func (f File) UnlockAt(off uint64) error { return f.Unlock(f.rangeLock(off, off+1, false)) }

// SetLock is flock(2), F_SETLK or F_SETLKW.
func (f File) SetLock(l lock.Lock, wait bool) error {
	return f.mount.enterKernel().fs.Locks().Lock(f.mount.ctx, f.handle, l, wait, nil)
}

// Unlock gives up the locks on the bytes of l.
func (f File) Unlock(l lock.Lock) error {
	return f.mount.enterKernel().fs.Locks().Unlock(f.mount.ctx, f.handle, l)
}

// TestLock is F_GETLK.
func (f File) TestLock(l lock.Lock) (locked bool, err error) {
	_, locked, err = f.mount.enterKernel().fs.Locks().TestLock(f.mount.ctx, f.handle, l)
	return locked, err
}

func (f File) rangeLock(from, end uint64, write bool) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: uint64(f.handle)}, Write: write, From: from, End: end}
}

func (f File) flock(write bool) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: uint64(f.handle)}, Whole: true, Write: write, End: lock.EndOfAll}
}

// LockShared is Lock for a shared lock.
func (f File) LockShared() error { return f.lock(false) }

func (f File) lock(write bool) error {
	all := lock.Lock{
		Owner: lock.Owner{ID: uint64(f.handle)},
		Write: write,
		End:   math.MaxInt64,
		PID:   f.mount.processID(),
	}
	return f.SetLock(all, true)
}

func (f File) close() error {
	defer f.mount.daemon.fs.Release(f.handle)
	err := f.mount.enterKernel().fs.Flush(f.mount.ctx, f.handle)
	return cmp.Or(err, f.mount.enterKernel().fs.Locks().UnlockOnClose(f.mount.ctx, f.handle, uint64(f.handle)))
}
