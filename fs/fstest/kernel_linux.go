package fstest

import (
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kernelCalls makes the calls in a directory of this machine. They are plain system calls, relative to the working
// directory. Only one locked thread may use it, because it changes that thread's credentials and working directory.
type kernelCalls struct{ runner *scriptRunner }

var _ systemCalls = kernelCalls{}

// splitPath splits a path. For @NAME/rel it returns the open directory NAME and rel.
func (k kernelCalls) splitPath(path string) (dirFD int, rel string) {
	if !strings.HasPrefix(path, "@") {
		return unix.AT_FDCWD, path
	}
	name, rel, _ := strings.Cut(path[1:], "/")
	return k.fd(name), rel
}

// fd returns the descriptor with a name in the script. For a closed one it returns -1, and the kernel reports the
// error.
func (k kernelCalls) fd(name string) int {
	if f, ok := k.runner.files[name].(*descriptor); ok {
		return f.fd
	}
	return -1
}

// emptyPathFlag returns AT_EMPTY_PATH if the path stands for the open file itself.
func emptyPathFlag(dir int, rel string) int {
	if dir != unix.AT_FDCWD && rel == "" {
		return unix.AT_EMPTY_PATH
	}
	return 0
}

// openFlags maps names to the flags of open(2).
var openFlags = map[string]int{
	"rdonly": unix.O_RDONLY, "wronly": unix.O_WRONLY, "rdwr": unix.O_RDWR, "creat": unix.O_CREAT, "excl": unix.O_EXCL,
	"trunc":  unix.O_TRUNC,
	"append": unix.O_APPEND, "directory": unix.O_DIRECTORY, "nofollow": unix.O_NOFOLLOW, "path": unix.O_PATH,
	"tmpfile": unix.O_TMPFILE,
	"direct":  unix.O_DIRECT, "sync": unix.O_SYNC, "dsync": unix.O_DSYNC, "nonblock": unix.O_NONBLOCK,
	"noatime": unix.O_NOATIME,
	"accmode": unix.O_ACCMODE, "async": unix.O_ASYNC, "noctty": unix.O_NOCTTY,
}

// sumFlags returns the sum of named flags.
func sumFlags(values map[string]int, names []string) (sum int) {
	for _, n := range names {
		b, ok := values[n]
		if !ok {
			panic(errUsage("no flag %s", n))
		}
		sum |= b
	}
	return sum
}

func (k kernelCalls) open(path string, flags []string, mode uint32) (openFile, error) {
	dir, rel := k.splitPath(path)
	return newDescriptor(retryOnEINTR(func() (int, error) {
		return unix.Openat(dir, rel, sumFlags(openFlags, flags)|unix.O_CLOEXEC, mode)
	}))
}

// retryOnEINTR repeats a call that was interrupted by a signal, because Go's scheduler sends signals.
func retryOnEINTR[T any](call func() (T, error)) (v T, err error) {
	for {
		if v, err = call(); err != unix.EINTR {
			return v, err
		}
	}
}

func newDescriptor(fd int, err error) (openFile, error) {
	if err != nil {
		return nil, err
	}
	return &descriptor{fd: fd}, nil
}

func (k kernelCalls) mkdir(path string, mode uint32) error {
	dir, rel := k.splitPath(path)
	return unix.Mkdirat(dir, rel, mode)
}

// typeBits maps names to the type bits of st_mode.
var typeBits = map[string]uint32{
	"file":   unix.S_IFREG,
	"dir":    unix.S_IFDIR,
	"link":   unix.S_IFLNK,
	"fifo":   unix.S_IFIFO,
	"socket": unix.S_IFSOCK,
	"char":   unix.S_IFCHR,
	"block":  unix.S_IFBLK,
	"none":   0,
	"wrong":  unix.S_IFMT,
}

func (k kernelCalls) mknod(path, kind string, mode, dev uint32) error {
	dir, rel := k.splitPath(path)
	return unix.Mknodat(dir, rel, typeBits[kind]|mode, int(dev))
}

func (k kernelCalls) link(old, path string) error {
	from, oldRel := k.splitPath(old)
	to, rel := k.splitPath(path)
	return unix.Linkat(from, oldRel, to, rel, emptyPathFlag(from, oldRel))
}

func (k kernelCalls) symlink(target, path string) error {
	dir, rel := k.splitPath(path)
	return unix.Symlinkat(target, dir, rel)
}

func (k kernelCalls) readlink(path string) (string, error) {
	dir, rel := k.splitPath(path)
	b := make([]byte, 8192)
	n, err := unix.Readlinkat(dir, rel, b)
	return string(b[:max(n, 0)]), err
}

func (k kernelCalls) unlink(path string) error {
	dir, rel := k.splitPath(path)
	return unix.Unlinkat(dir, rel, 0)
}

func (k kernelCalls) rmdir(path string) error {
	dir, rel := k.splitPath(path)
	return unix.Unlinkat(dir, rel, unix.AT_REMOVEDIR)
}

var renameFlags = map[string]int{
	"noreplace": unix.RENAME_NOREPLACE,
	"exchange":  unix.RENAME_EXCHANGE,
	"whiteout":  unix.RENAME_WHITEOUT,
	"unknown":   1 << 7,
}

func (k kernelCalls) rename(old, path string, flags []string) error {
	from, oldRel := k.splitPath(old)
	to, rel := k.splitPath(path)
	return unix.Renameat2(from, oldRel, to, rel, uint(sumFlags(renameFlags, flags)))
}

func (k kernelCalls) truncate(path string, size int64) error {
	_, err := retryOnEINTR(func() (int, error) { return 0, unix.Truncate(path, size) })
	return err
}

func (k kernelCalls) chmod(path string, mode uint32) error {
	dir, rel := k.splitPath(path)
	return unix.Fchmodat(dir, rel, mode, 0)
}

func (k kernelCalls) chown(path string, uid, gid int64) error { return k.chownat(path, uid, gid, 0) }

func (k kernelCalls) chownat(path string, uid, gid int64, flags int) error {
	dir, rel := k.splitPath(path)
	return unix.Fchownat(dir, rel, int(uid), int(gid), flags|emptyPathFlag(dir, rel))
}

func timespec(s timeArg) unix.Timespec {
	switch {
	case s.now:
		return unix.Timespec{Nsec: unix.UTIME_NOW}
	case s.omit:
		return unix.Timespec{Nsec: unix.UTIME_OMIT}
	}
	return unix.Timespec{Sec: s.at.Unix(), Nsec: int64(s.at.Nanosecond())}
}

func (k kernelCalls) utimens(path string, atime, mtime timeArg) error {
	return k.utimensat(path, atime, mtime, 0)
}

func (k kernelCalls) utimensat(path string, atime, mtime timeArg, flags int) error {
	dir, rel := k.splitPath(path)
	return unix.UtimesNanoAt(dir, rel, []unix.Timespec{timespec(atime), timespec(mtime)}, flags)
}

func (k kernelCalls) stat(path string, follow bool) (statResult, error) {
	flags := 0
	if !follow {
		flags = unix.AT_SYMLINK_NOFOLLOW
	}
	dir, rel := k.splitPath(path)
	return statx(dir, rel, flags)
}

func statx(dir int, rel string, flags int) (statResult, error) {
	var st unix.Statx_t
	_, err := retryOnEINTR(func() (int, error) {
		return 0, unix.Statx(dir, rel, flags|emptyPathFlag(dir, rel), unix.STATX_BASIC_STATS|unix.STATX_BTIME, &st)
	})
	if err != nil {
		return statResult{}, err
	}

	toTime := func(t unix.StatxTimestamp) time.Time { return time.Unix(t.Sec, int64(t.Nsec)) }
	result := statResult{
		mode:   uint32(st.Mode) & 07777,
		nlink:  uint64(st.Nlink),
		uid:    st.Uid,
		gid:    st.Gid,
		rdev:   unix.Mkdev(st.Rdev_major, st.Rdev_minor),
		size:   int64(st.Size),
		blocks: st.Blocks,
		ino:    st.Ino,
		atime:  toTime(st.Atime),
		mtime:  toTime(st.Mtime),
		ctime:  toTime(st.Ctime),
		btime:  toTime(st.Btime),
	}

	for name, bits := range typeBits {
		if bits != 0 && bits == uint32(st.Mode)&unix.S_IFMT && name != "wrong" {
			result.kind = name
		}
	}
	return result, nil
}

func (k kernelCalls) list(path string) ([]string, error) {
	f, err := k.open(path, []string{"rdonly", "directory"}, 0)
	if err != nil {
		return nil, err
	}
	defer f.close()
	var names []string
	for {
		list, err := getdents(f.(*descriptor).fd, 32<<10)
		for _, e := range list {
			if e.name != "." && e.name != ".." {
				names = append(names, e.name)
			}
		}
		if err != nil || len(list) == 0 {
			return names, err
		}
	}
}

// dirent is an entry from getdents64(2).
type dirent struct {
	name string
	ino  uint64
	next int64 // offset of the next entry
	kind byte
}

// getdents calls getdents64(2) once, with a buffer of size bytes.
func getdents(fd, size int) (list []dirent, err error) {
	buf := make([]byte, size)
	n, err := retryOnEINTR(func() (int, error) { return unix.Getdents(fd, buf) })
	for buf = buf[:max(n, 0)]; len(buf) > 0; {
		// Read each field by itself, because a unix.Dirent may be longer than the rest of the buffer.
		word := binary.NativeEndian.Uint64
		size := binary.NativeEndian.Uint16(buf[unsafe.Offsetof(unix.Dirent{}.Reclen):])
		name := buf[unsafe.Offsetof(unix.Dirent{}.Name):size]
		list = append(list, dirent{
			name: unix.ByteSliceToString(name),
			ino:  word(buf),
			next: int64(word(buf[8:])),
			kind: buf[unsafe.Offsetof(unix.Dirent{}.Type)],
		})
		buf = buf[size:]
	}
	return list, err
}

// tick waits until the kernel's clock for timestamps is later than the given time. That clock advances every few
// milliseconds.
func (k kernelCalls) tick(after time.Time) {
	var now unix.Timespec
	for {
		if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil ||
			time.Unix(now.Unix()).After(after) {
			return
		}
	}
}

// descriptor is an open file.
type descriptor struct{ fd int }

var _ openFile = (*descriptor)(nil)

// alignedBuffer returns n bytes with the alignment that O_DIRECT needs.
func alignedBuffer(n int) []byte {
	const page = 4096
	b := make([]byte, n+page)
	off := int(-uintptr(unsafe.Pointer(&b[0])) & (page - 1))
	return b[off : off+n : off+n]
}

func (d *descriptor) pread(n int, off int64) ([]byte, error) {
	p := alignedBuffer(n)
	for got := 0; ; { // a large read(2) may be short; the last one returns nothing
		k, err := retryOnEINTR(func() (int, error) { return unix.Pread(d.fd, p[got:], off+int64(got)) })
		if err != nil || k == 0 || got+k == n {
			if got > 0 && err != nil {
				err = nil
			}
			return p[:got+max(k, 0)], err
		}
		got += k
	}
}

func (d *descriptor) pwrite(p []byte, off int64) (int, error) {
	b := alignedBuffer(len(p))
	copy(b, p)
	return retryOnEINTR(func() (int, error) { return unix.Pwrite(d.fd, b, off) })
}

func (d *descriptor) write(p []byte) (int, error) {
	b := alignedBuffer(len(p))
	copy(b, p)
	return retryOnEINTR(func() (int, error) { return unix.Write(d.fd, b) })
}

func (d *descriptor) truncate(size int64) error {
	_, err := retryOnEINTR(func() (int, error) { return 0, unix.Ftruncate(d.fd, size) })
	return err
}

func (d *descriptor) stat() (statResult, error) { return statx(d.fd, "", 0) }

func (d *descriptor) sync() error {
	_, err := retryOnEINTR(func() (int, error) { return 0, unix.Fsync(d.fd) })
	return err
}

var whences = map[string]int{"set": 0, "cur": 1, "end": 2, "data": unix.SEEK_DATA, "hole": unix.SEEK_HOLE}

func (d *descriptor) seek(off int64, whence string) (int64, error) {
	return unix.Seek(d.fd, off, whences[whence])
}

func (d *descriptor) close() error {
	// Do not repeat the call: on Linux the descriptor is closed even if a signal interrupts close.
	if err := unix.Close(d.fd); !errors.Is(err, unix.EINTR) {
		return err
	}
	return nil
}

// setCredentials changes the credentials of the calling thread to ids until restore is called.
func setCredentials(ids []uint32) (restore func(), err error) {
	if os.Getuid() != 0 {
		return nil, unix.EPERM
	}

	groups := slices.Clone(ids[2:])
	setIDs := func(groups []uint32, uid, gid uint32) error {
		// Use the raw calls, because those of the C library and of Go change every thread.
		ptr := unsafe.Pointer(nil)
		if len(groups) > 0 {
			ptr = unsafe.Pointer(&groups[0])
		}
		unchanged := ^uintptr(0)
		for _, call := range [][4]uintptr{
			{unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(ptr), 0},
			{unix.SYS_SETRESGID, unchanged, uintptr(gid), unchanged},
			{unix.SYS_SETRESUID, unchanged, uintptr(uid), unchanged},
		} {
			if _, _, errno := syscall.RawSyscall(call[0], call[1], call[2], call[3]); errno != 0 {
				return errno
			}
		}
		return nil
	}

	restore = func() {
		_, _, errno := syscall.RawSyscall(unix.SYS_SETRESUID, ^uintptr(0), 0, ^uintptr(0))
		if errno == 0 {
			err = setIDs(nil, 0, 0)
		}
		if errno != 0 || err != nil {
			panic("cannot become root again")
		}
	}
	return restore, setIDs(groups, ids[0], ids[1])
}
