//go:build windows || (linux && cgo && fuse3)

package winfsp

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/winfsp/cgofuse/fuse"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// cgofuseHost implements cgofuse's interface for a tree. Results are zero, or the negative number of an error.
type cgofuseHost struct {
	fuse.FileSystemBase
	*pathFS
	onInit    func() // called before the first request
	onDestroy func() // called after the last request

	sawRequest atomic.Bool // a program's request has arrived
}

var (
	_ fuse.FileSystemInterface  = (*cgofuseHost)(nil)
	_ fuse.FileSystemOpenEx     = (*cgofuseHost)(nil)
	_ fuse.FileSystemGetpath    = (*cgofuseHost)(nil)
	_ fuse.FileSystemChflags    = (*cgofuseHost)(nil)
	_ fuse.FileSystemSetcrtime  = (*cgofuseHost)(nil)
	_ fuse.FileSystemSetchgtime = (*cgofuseHost)(nil)
	_ fuse.FileSystemChmod3     = (*cgofuseHost)(nil)
	_ fuse.FileSystemChown3     = (*cgofuseHost)(nil)
	_ fuse.FileSystemUtimens3   = (*cgofuseHost)(nil)
	_ fuse.FileSystemRename3    = (*cgofuseHost)(nil)
)

// errc converts err to a result for cgofuse.
func errc(err error) int { return -errnoOf(err, runtime.GOOS == "windows") }

// caller returns the user of the current request.
func caller() vfs.Caller {
	uid, gid, _ := fuse.Getcontext()
	return vfs.Caller{UID: uid, GID: gid}
}

// killPriv reports whether the current request must remove the setuid and setgid bits of the file it changes.
func (h *cgofuseHost) killPriv() bool { return h.usesWindowsRules || caller().UID != 0 }

func (h *cgofuseHost) Init()    { h.onInit() }
func (h *cgofuseHost) Destroy() { h.onDestroy() }

// isProbe reports whether the current call is one of the questions that WinFsp asks before it creates the volume. Their
// answers must not wait for the cluster: the peer reaches it only after the mount, and perhaps much later.
func (h *cgofuseHost) isProbe() bool {
	if runtime.GOOS != "windows" || h.sawRequest.Load() {
		return false
	}
	if currentRequest().kind == noRequest {
		return true
	}
	h.sawRequest.Store(true)
	return false
}

const blockBytes = 4096 // unit of the numbers in Statfs

func (h *cgofuseHost) Statfs(_ string, out *fuse.Statfs_t) int {
	if h.isProbe() {
		*out = fuse.Statfs_t{Bsize: blockBytes, Frsize: blockBytes, Namemax: meta.NameMax}
		return 0
	}

	s, err := h.fs.Statfs(h.ctx, meta.Root)
	if err != nil {
		return errc(err)
	}

	free := uint64(max(0, s.Writable)) / blockBytes
	files := s.FreeInodes
	*out = fuse.Statfs_t{
		Bsize:   blockBytes,
		Frsize:  blockBytes,
		Blocks:  uint64(s.Total) / blockBytes,
		Bfree:   free,
		Bavail:  free,
		Files:   s.Inodes + files,
		Ffree:   files,
		Favail:  files,
		Namemax: meta.NameMax,
	}
	return 0
}

func (h *cgofuseHost) Getattr(path string, out *fuse.Stat_t, fh uint64) int {
	if h.isProbe() {
		if path != "/" { // "/.": WinFsp must follow symbolic links itself
			return -fuse.ENOENT
		}
		*out = fuse.Stat_t{Mode: fuse.S_IFDIR | 0o755}
		return 0
	}
	st, err := h.stat(path, fh)
	if err == nil {
		h.fillStat(out, &st)
	}
	return errc(err)
}

func (h *cgofuseHost) Getpath(path string, fh uint64) (int, string) {
	spelled, err := h.normalizePath(path, fh != noHandle)
	return errc(err), spelled
}

func (h *cgofuseHost) Mknod(path string, mode uint32, dev uint64) int {
	for typ, bits := range typeBits {
		if bits == mode&fuse.S_IFMT && typ != meta.Dir && typ != meta.Symlink {
			return errc(h.mknod(caller(), path, typ, mode, uint32(dev)))
		}
	}
	return errc(fault.Invalid)
}

func (h *cgofuseHost) Mkdir(path string, mode uint32) int { return errc(h.mkdir(caller(), path, mode)) }
func (h *cgofuseHost) Unlink(path string) int             { return errc(h.unlink(path)) }
func (h *cgofuseHost) Rmdir(path string) int              { return errc(h.rmdir(path)) }
func (h *cgofuseHost) Link(old, path string) int          { return errc(h.link(old, path)) }

func (h *cgofuseHost) Symlink(target, path string) int {
	return errc(h.symlink(caller(), target, path))
}

func (h *cgofuseHost) Readlink(path string) (int, string) {
	if h.isProbe() {
		return -fuse.EINVAL, "" // this file system has symbolic links, and the root is none
	}
	target, err := h.readlink(path)
	return errc(err), target
}

func (h *cgofuseHost) Rename(from, to string) int { return h.Rename3(from, to, 0) }

func (h *cgofuseHost) Rename3(from, to string, flags uint32) int {
	if flags&^(meta.RenameNoReplace|meta.RenameExchange) != 0 {
		return errc(fault.Invalid) // there are no whiteouts
	}
	if currentRequest().keepsTarget(caller().UID) {
		flags |= meta.RenameNoReplace
	}
	return errc(h.rename(caller(), from, to, flags))
}

func (h *cgofuseHost) Chmod(path string, mode uint32) int { return h.Chmod3(path, mode, noHandle) }

// Chmod3 does nothing on Windows. WinFsp calls it when a program sets an access list, as many do when they save, with a
// mode that it derives from that list. An error would make such programs fail.
func (h *cgofuseHost) Chmod3(path string, mode uint32, fh uint64) int {
	if h.usesWindowsRules {
		return 0
	}
	return errc(h.setAttr(path, fh, meta.SetAttr{Mask: meta.SetMode, Mode: mode & 0o7777}))
}

func (h *cgofuseHost) Chown(path string, uid, gid uint32) int {
	return h.Chown3(path, uid, gid, noHandle)
}

// Chown3 does nothing on Windows, like Chmod3.
func (h *cgofuseHost) Chown3(path string, uid, gid uint32, fh uint64) int {
	if h.usesWindowsRules {
		return 0
	}

	var s meta.SetAttr
	if uid != ^uint32(0) {
		s.Mask = s.Mask | meta.SetUID
		s.UID = uid
	}
	if gid != ^uint32(0) {
		s.Mask = s.Mask | meta.SetGID
		s.GID = gid
	}
	return errc(h.setAttr(path, fh, s))
}

func (h *cgofuseHost) Utimens(path string, ts []fuse.Timespec) int {
	return h.Utimens3(path, ts, noHandle)
}

func (h *cgofuseHost) Utimens3(path string, ts []fuse.Timespec, fh uint64) int {
	var s meta.SetAttr
	if t, ok := timeOf(ts[0]); ok {
		s.Mask = s.Mask | meta.SetAtime
		s.Atime = t
	}
	if t, ok := timeOf(ts[1]); ok {
		s.Mask = s.Mask | meta.SetMtime
		s.Mtime = t
	}

	if s.Mask == 0 {
		return 0
	}
	return errc(h.setAttr(path, fh, s))
}

// timeOf returns the time to set, and false if the time must not change.
func timeOf(t fuse.Timespec) (meta.Time, bool) {
	switch t.Nsec {
	case fuse.UTIME_OMIT:
		return 0, false
	case fuse.UTIME_NOW:
		return now(), true
	}
	return fromTimespec(t), true
}

func (h *cgofuseHost) Setcrtime(path string, t fuse.Timespec) int {
	return errc(h.setAttr(path, noHandle, meta.SetAttr{Mask: meta.SetBtime, Btime: fromTimespec(t)}))
}

func (h *cgofuseHost) Setchgtime(path string, t fuse.Timespec) int {
	return errc(h.setAttr(path, noHandle, meta.SetAttr{Mask: meta.SetCtime, Ctime: fromTimespec(t)}))
}

func (h *cgofuseHost) Chflags(path string, flags uint32) int {
	var set meta.WindowsFlags
	for _, f := range dosFlags {
		if flags&f.bit != 0 {
			set |= f.flag
		}
	}
	return errc(h.setFlags(path, set))
}

// On Windows, Access is called to ask whether a file may be deleted. The deletion itself reports its failure to nobody.
func (h *cgofuseHost) Access(path string, mask uint32) int {
	if mask&fuse.DELETE_OK == 0 {
		return -fuse.ENOSYS
	}
	return errc(h.checkDeletable(path))
}

func (h *cgofuseHost) Create(path string, flags int, mode uint32) (int, uint64) {
	fh, _, err := h.create(caller(), path, mode, h.modeOf(flags))
	return errc(err), fh
}

func (h *cgofuseHost) CreateEx(path string, mode uint32, fi *fuse.FileInfo_t) int {
	fh, o, err := h.create(caller(), path, mode, h.modeOf(fi.Flags))
	fi.Fh = fh
	fi.DirectIo = o.Direct
	fi.KeepCache = o.KeepCache
	return errc(err)
}

func (h *cgofuseHost) Open(path string, flags int) (int, uint64) {
	fh, _, err := h.open(path, h.modeOf(flags))
	return errc(err), fh
}

func (h *cgofuseHost) OpenEx(path string, fi *fuse.FileInfo_t) int {
	fh, o, err := h.open(path, h.modeOf(fi.Flags))
	fi.Fh = fh
	fi.DirectIo = o.Direct
	fi.KeepCache = o.KeepCache
	return errc(err)
}

func (h *cgofuseHost) Truncate(path string, size int64, fh uint64) int {
	return errc(h.truncate(path, fh, size, h.killPriv()))
}

func (h *cgofuseHost) Read(_ string, p []byte, off int64, fh uint64) int {
	n, err := h.readAt(fh, off, p)
	if err != nil {
		return errc(err)
	}
	return n
}

func (h *cgofuseHost) Write(_ string, p []byte, off int64, fh uint64) int {
	n, err := h.writeAt(fh, off, p, h.killPriv())
	if err != nil {
		return errc(err)
	}
	return n
}

func (h *cgofuseHost) Flush(_ string, fh uint64) int { return errc(h.fs.Flush(h.ctx, vfs.Handle(fh))) }

func (h *cgofuseHost) Fsync(_ string, _ bool, fh uint64) int {
	return errc(h.fs.Fsync(h.ctx, vfs.Handle(fh)))
}

func (h *cgofuseHost) Release(_ string, fh uint64) int {
	h.release(fh)
	return 0
}

func (h *cgofuseHost) Opendir(path string) (int, uint64) {
	fh, err := h.opendir(path)
	return errc(err), fh
}

func (h *cgofuseHost) Readdir(path string, add func(string, *fuse.Stat_t, int64) bool, at int64, fh uint64) int {
	return errc(h.list(path, fh, at, func(name string, st *meta.Inode, next int64) bool {
		if st == nil {
			return add(name, nil, next)
		}
		var out fuse.Stat_t
		h.fillStat(&out, st)
		return add(name, &out, next)
	}))
}

func (h *cgofuseHost) Releasedir(path string, fh uint64) int { return h.Release(path, fh) }

func (h *cgofuseHost) Fsyncdir(_ string, _ bool, fh uint64) int {
	return errc(h.fs.Fsyncdir(h.ctx, vfs.Handle(fh)))
}

// typeBits maps inode types to the type bits of a mode.
var typeBits = map[meta.InodeType]uint32{
	meta.File:     fuse.S_IFREG,
	meta.Dir:      fuse.S_IFDIR,
	meta.Symlink:  fuse.S_IFLNK,
	meta.Fifo:     fuse.S_IFIFO,
	meta.Socket:   fuse.S_IFSOCK,
	meta.CharDev:  fuse.S_IFCHR,
	meta.BlockDev: fuse.S_IFBLK,
}

// dosFlags maps WinFsp's bits for file attributes to the flags that the drive stores.
var dosFlags = []struct {
	bit  uint32
	flag meta.WindowsFlags
}{
	{fuse.UF_HIDDEN, meta.Hidden}, {fuse.UF_SYSTEM, meta.System}, {fuse.UF_ARCHIVE, meta.Archive},
	{fuse.UF_READONLY, meta.ReadOnly},
}

const ioSize = 1 << 20 // the recommended size of reads and writes

func (h *cgofuseHost) fillStat(out *fuse.Stat_t, st *meta.Inode) {
	*out = fuse.Stat_t{
		Ino:      st.ShownIno(),
		Mode:     typeBits[st.Type] | st.Mode&0o7777,
		Nlink:    st.Nlink,
		Uid:      st.UID,
		Gid:      st.GID,
		Rdev:     uint64(st.Rdev),
		Size:     st.Size,
		Blocks:   int64(st.Blocks),
		Blksize:  ioSize,
		Atim:     toTimespec(st.Atime),
		Mtim:     toTimespec(st.Mtime),
		Ctim:     toTimespec(st.Ctime),
		Birthtim: toTimespec(st.Btime),
	}

	for _, f := range dosFlags {
		if h.shownFlags(st)&f.flag != 0 {
			out.Flags |= f.bit
		}
	}

	switch st.Type {
	case meta.Dir:
		out.Size = blockBytes
	case meta.Symlink:
		out.Size = int64(len(st.Target))
	}
}

func toTimespec(t meta.Time) fuse.Timespec { return fuse.NewTimespec(time.Unix(0, int64(t))) }

func fromTimespec(t fuse.Timespec) meta.Time { return meta.TimeAt(t.Sec, t.Nsec) }

// modeOf converts the flags of an open to a vfs.OpenMode.
func (h *cgofuseHost) modeOf(flags int) vfs.OpenMode {
	acc := flags & fuse.O_ACCMODE
	return currentRequest().refineMode(vfs.OpenMode{
		Read:   acc != fuse.O_WRONLY,
		Write:  acc != fuse.O_RDONLY,
		Append: flags&fuse.O_APPEND != 0 && acc != fuse.O_RDONLY,
		Trunc:  flags&fuse.O_TRUNC != 0,
		Excl:   flags&fuse.O_EXCL != 0,

		KillPriv: flags&fuse.O_TRUNC != 0 && h.killPriv(),
	})
}
