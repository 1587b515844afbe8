//go:build windows || (linux && cgo && fuse3)

package winfsp

import (
	"log/slog"

	"github.com/winfsp/cgofuse/fuse"

	"dfs/fs/mount"
)

// crashOnPanicHost ends the process when a request panics. cgofuse has no hook for that, and would answer EIO without a
// word. So it repeats every method of cgofuseHost.
type crashOnPanicHost struct {
	*meteredHost
	log *slog.Logger
}

func (h crashOnPanicHost) onPanic() {
	if v := recover(); v != nil {
		mount.Crash(h.log, v)
	}
}

func (h crashOnPanicHost) Init() {
	defer h.onPanic()
	h.meteredHost.Init()
}

func (h crashOnPanicHost) Destroy() {
	defer h.onPanic()
	h.meteredHost.Destroy()
}

func (h crashOnPanicHost) Statfs(path string, out *fuse.Statfs_t) int {
	defer h.onPanic()
	return h.meteredHost.Statfs(path, out)
}

func (h crashOnPanicHost) Getattr(path string, out *fuse.Stat_t, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Getattr(path, out, fh)
}

func (h crashOnPanicHost) Getpath(path string, fh uint64) (int, string) {
	defer h.onPanic()
	return h.meteredHost.Getpath(path, fh)
}

func (h crashOnPanicHost) Mknod(path string, mode uint32, dev uint64) int {
	defer h.onPanic()
	return h.meteredHost.Mknod(path, mode, dev)
}

func (h crashOnPanicHost) Mkdir(path string, mode uint32) int {
	defer h.onPanic()
	return h.meteredHost.Mkdir(path, mode)
}

func (h crashOnPanicHost) Unlink(path string) int {
	defer h.onPanic()
	return h.meteredHost.Unlink(path)
}

func (h crashOnPanicHost) Rmdir(path string) int {
	defer h.onPanic()
	return h.meteredHost.Rmdir(path)
}

func (h crashOnPanicHost) Link(old, path string) int {
	defer h.onPanic()
	return h.meteredHost.Link(old, path)
}

func (h crashOnPanicHost) Symlink(target, path string) int {
	defer h.onPanic()
	return h.meteredHost.Symlink(target, path)
}

func (h crashOnPanicHost) Readlink(path string) (int, string) {
	defer h.onPanic()
	return h.meteredHost.Readlink(path)
}

func (h crashOnPanicHost) Rename(from, to string) int {
	defer h.onPanic()
	return h.meteredHost.Rename(from, to)
}

func (h crashOnPanicHost) Rename3(from, to string, flags uint32) int {
	defer h.onPanic()
	return h.meteredHost.Rename3(from, to, flags)
}

func (h crashOnPanicHost) Chmod(path string, mode uint32) int {
	defer h.onPanic()
	return h.meteredHost.Chmod(path, mode)
}

func (h crashOnPanicHost) Chmod3(path string, mode uint32, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Chmod3(path, mode, fh)
}

func (h crashOnPanicHost) Chown(path string, uid, gid uint32) int {
	defer h.onPanic()
	return h.meteredHost.Chown(path, uid, gid)
}

func (h crashOnPanicHost) Chown3(path string, uid, gid uint32, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Chown3(path, uid, gid, fh)
}

func (h crashOnPanicHost) Utimens(path string, ts []fuse.Timespec) int {
	defer h.onPanic()
	return h.meteredHost.Utimens(path, ts)
}

func (h crashOnPanicHost) Utimens3(path string, ts []fuse.Timespec, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Utimens3(path, ts, fh)
}

func (h crashOnPanicHost) Setcrtime(path string, t fuse.Timespec) int {
	defer h.onPanic()
	return h.meteredHost.Setcrtime(path, t)
}

func (h crashOnPanicHost) Setchgtime(path string, t fuse.Timespec) int {
	defer h.onPanic()
	return h.meteredHost.Setchgtime(path, t)
}

func (h crashOnPanicHost) Chflags(path string, flags uint32) int {
	defer h.onPanic()
	return h.meteredHost.Chflags(path, flags)
}

func (h crashOnPanicHost) Access(path string, mask uint32) int {
	defer h.onPanic()
	return h.meteredHost.Access(path, mask)
}

func (h crashOnPanicHost) Create(path string, flags int, mode uint32) (int, uint64) {
	defer h.onPanic()
	return h.meteredHost.Create(path, flags, mode)
}

func (h crashOnPanicHost) CreateEx(path string, mode uint32, fi *fuse.FileInfo_t) int {
	defer h.onPanic()
	return h.meteredHost.CreateEx(path, mode, fi)
}

func (h crashOnPanicHost) Open(path string, flags int) (int, uint64) {
	defer h.onPanic()
	return h.meteredHost.Open(path, flags)
}

func (h crashOnPanicHost) OpenEx(path string, fi *fuse.FileInfo_t) int {
	defer h.onPanic()
	return h.meteredHost.OpenEx(path, fi)
}

func (h crashOnPanicHost) Truncate(path string, size int64, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Truncate(path, size, fh)
}

func (h crashOnPanicHost) Read(path string, p []byte, off int64, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Read(path, p, off, fh)
}

func (h crashOnPanicHost) Write(path string, p []byte, off int64, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Write(path, p, off, fh)
}

func (h crashOnPanicHost) Flush(path string, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Flush(path, fh)
}

func (h crashOnPanicHost) Fsync(path string, data bool, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Fsync(path, data, fh)
}

func (h crashOnPanicHost) Release(path string, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Release(path, fh)
}

func (h crashOnPanicHost) Opendir(path string) (int, uint64) {
	defer h.onPanic()
	return h.meteredHost.Opendir(path)
}

func (h crashOnPanicHost) Readdir(path string, add func(string, *fuse.Stat_t, int64) bool, at int64, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Readdir(path, add, at, fh)
}

func (h crashOnPanicHost) Releasedir(path string, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Releasedir(path, fh)
}

func (h crashOnPanicHost) Fsyncdir(path string, data bool, fh uint64) int {
	defer h.onPanic()
	return h.meteredHost.Fsyncdir(path, data, fh)
}

func (h crashOnPanicHost) Getxattr(path, name string) (int, []byte) {
	defer h.onPanic()
	return h.meteredHost.Getxattr(path, name)
}

func (h crashOnPanicHost) Setxattr(path, name string, value []byte, flags int) int {
	defer h.onPanic()
	return h.meteredHost.Setxattr(path, name, value, flags)
}

func (h crashOnPanicHost) Removexattr(path, name string) int {
	defer h.onPanic()
	return h.meteredHost.Removexattr(path, name)
}

func (h crashOnPanicHost) Listxattr(path string, add func(name string) bool) int {
	defer h.onPanic()
	return h.meteredHost.Listxattr(path, add)
}
