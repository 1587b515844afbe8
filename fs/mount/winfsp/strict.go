//go:build windows || (linux && cgo && fuse3)

package winfsp

import (
	"log/slog"

	"github.com/winfsp/cgofuse/fuse"

	"dfs/fs/mount"
)

// strict ends the process when a request panics. cgofuse has no hook for that, and would answer EIO without a word. So
// strict repeats every method of host.
type strict struct {
	*metered
	log *slog.Logger
}

func (s strict) onPanic() {
	if v := recover(); v != nil {
		mount.Crash(s.log, v)
	}
}

func (s strict) Init() {
	defer s.onPanic()
	s.metered.Init()
}

func (s strict) Destroy() {
	defer s.onPanic()
	s.metered.Destroy()
}

func (s strict) Statfs(path string, out *fuse.Statfs_t) int {
	defer s.onPanic()
	return s.metered.Statfs(path, out)
}

func (s strict) Getattr(path string, out *fuse.Stat_t, fh uint64) int {
	defer s.onPanic()
	return s.metered.Getattr(path, out, fh)
}

func (s strict) Getpath(path string, fh uint64) (int, string) {
	defer s.onPanic()
	return s.metered.Getpath(path, fh)
}

func (s strict) Mknod(path string, mode uint32, dev uint64) int {
	defer s.onPanic()
	return s.metered.Mknod(path, mode, dev)
}

func (s strict) Mkdir(path string, mode uint32) int {
	defer s.onPanic()
	return s.metered.Mkdir(path, mode)
}

func (s strict) Unlink(path string) int {
	defer s.onPanic()
	return s.metered.Unlink(path)
}

func (s strict) Rmdir(path string) int {
	defer s.onPanic()
	return s.metered.Rmdir(path)
}

func (s strict) Link(old, path string) int {
	defer s.onPanic()
	return s.metered.Link(old, path)
}

func (s strict) Symlink(target, path string) int {
	defer s.onPanic()
	return s.metered.Symlink(target, path)
}

func (s strict) Readlink(path string) (int, string) {
	defer s.onPanic()
	return s.metered.Readlink(path)
}

func (s strict) Rename(from, to string) int {
	defer s.onPanic()
	return s.metered.Rename(from, to)
}

func (s strict) Rename3(from, to string, flags uint32) int {
	defer s.onPanic()
	return s.metered.Rename3(from, to, flags)
}

func (s strict) Chmod(path string, mode uint32) int {
	defer s.onPanic()
	return s.metered.Chmod(path, mode)
}

func (s strict) Chmod3(path string, mode uint32, fh uint64) int {
	defer s.onPanic()
	return s.metered.Chmod3(path, mode, fh)
}

func (s strict) Chown(path string, uid, gid uint32) int {
	defer s.onPanic()
	return s.metered.Chown(path, uid, gid)
}

func (s strict) Chown3(path string, uid, gid uint32, fh uint64) int {
	defer s.onPanic()
	return s.metered.Chown3(path, uid, gid, fh)
}

func (s strict) Utimens(path string, ts []fuse.Timespec) int {
	defer s.onPanic()
	return s.metered.Utimens(path, ts)
}

func (s strict) Utimens3(path string, ts []fuse.Timespec, fh uint64) int {
	defer s.onPanic()
	return s.metered.Utimens3(path, ts, fh)
}

func (s strict) Setcrtime(path string, t fuse.Timespec) int {
	defer s.onPanic()
	return s.metered.Setcrtime(path, t)
}

func (s strict) Setchgtime(path string, t fuse.Timespec) int {
	defer s.onPanic()
	return s.metered.Setchgtime(path, t)
}

func (s strict) Chflags(path string, flags uint32) int {
	defer s.onPanic()
	return s.metered.Chflags(path, flags)
}

func (s strict) Access(path string, mask uint32) int {
	defer s.onPanic()
	return s.metered.Access(path, mask)
}

func (s strict) Create(path string, flags int, mode uint32) (int, uint64) {
	defer s.onPanic()
	return s.metered.Create(path, flags, mode)
}

func (s strict) CreateEx(path string, mode uint32, fi *fuse.FileInfo_t) int {
	defer s.onPanic()
	return s.metered.CreateEx(path, mode, fi)
}

func (s strict) Open(path string, flags int) (int, uint64) {
	defer s.onPanic()
	return s.metered.Open(path, flags)
}

func (s strict) OpenEx(path string, fi *fuse.FileInfo_t) int {
	defer s.onPanic()
	return s.metered.OpenEx(path, fi)
}

func (s strict) Truncate(path string, size int64, fh uint64) int {
	defer s.onPanic()
	return s.metered.Truncate(path, size, fh)
}

func (s strict) Read(path string, p []byte, off int64, fh uint64) int {
	defer s.onPanic()
	return s.metered.Read(path, p, off, fh)
}

func (s strict) Write(path string, p []byte, off int64, fh uint64) int {
	defer s.onPanic()
	return s.metered.Write(path, p, off, fh)
}

func (s strict) Flush(path string, fh uint64) int {
	defer s.onPanic()
	return s.metered.Flush(path, fh)
}

func (s strict) Fsync(path string, data bool, fh uint64) int {
	defer s.onPanic()
	return s.metered.Fsync(path, data, fh)
}

func (s strict) Release(path string, fh uint64) int {
	defer s.onPanic()
	return s.metered.Release(path, fh)
}

func (s strict) Opendir(path string) (int, uint64) {
	defer s.onPanic()
	return s.metered.Opendir(path)
}

func (s strict) Readdir(path string, add func(string, *fuse.Stat_t, int64) bool, at int64, fh uint64) int {
	defer s.onPanic()
	return s.metered.Readdir(path, add, at, fh)
}

func (s strict) Releasedir(path string, fh uint64) int {
	defer s.onPanic()
	return s.metered.Releasedir(path, fh)
}

func (s strict) Fsyncdir(path string, data bool, fh uint64) int {
	defer s.onPanic()
	return s.metered.Fsyncdir(path, data, fh)
}

func (s strict) Getxattr(path, name string) (int, []byte) {
	defer s.onPanic()
	return s.metered.Getxattr(path, name)
}

func (s strict) Setxattr(path, name string, value []byte, flags int) int {
	defer s.onPanic()
	return s.metered.Setxattr(path, name, value, flags)
}

func (s strict) Removexattr(path, name string) int {
	defer s.onPanic()
	return s.metered.Removexattr(path, name)
}

func (s strict) Listxattr(path string, add func(name string) bool) int {
	defer s.onPanic()
	return s.metered.Listxattr(path, add)
}
