//go:build windows || (linux && cgo && fuse3)

package winfsp

import (
	"runtime"
	"time"

	"github.com/winfsp/cgofuse/fuse"

	"dfs/fs/mount"
)

// Kinds of requests, by their numbers in the meter. They have the same names as those of fs/mount/fuse.
const (
	kindGetattr = iota
	kindSetattr
	kindReadlink
	kindSymlink
	kindMknod
	kindMkdir
	kindUnlink
	kindRmdir
	kindRename
	kindLink
	kindOpen
	kindCreate
	kindRead
	kindWrite
	kindFlush
	kindFsync
	kindOpendir
	kindReaddir
	kindFsyncdir
	kindStatfs
)

var requestNames = [64]string{
	kindGetattr: "getattr", kindSetattr: "setattr", kindReadlink: "readlink", kindSymlink: "symlink",
	kindMknod: "mknod", kindMkdir: "mkdir",
	kindUnlink: "unlink", kindRmdir: "rmdir", kindRename: "rename", kindLink: "link", kindOpen: "open",
	kindCreate: "create", kindRead: "read",
	kindWrite: "write", kindFlush: "flush", kindFsync: "fsync", kindOpendir: "opendir", kindReaddir: "readdir",
	kindFsyncdir: "fsyncdir",
	kindStatfs:   "statfs",
}

// meteredHost counts what programs ask of a host, and how long the answers take.
type meteredHost struct {
	*cgofuseHost
	meter mount.RequestMeter
}

var (
	_ fuse.FileSystemInterface = (*meteredHost)(nil)
	_ fuse.FileSystemOpenEx    = (*meteredHost)(nil)
	_ fuse.FileSystemChmod3    = (*meteredHost)(nil)
	_ fuse.FileSystemChown3    = (*meteredHost)(nil)
	_ fuse.FileSystemUtimens3  = (*meteredHost)(nil)
	_ fuse.FileSystemRename3   = (*meteredHost)(nil)
)

// record counts a request that began then, and returns its result.
func (m *meteredHost) record(kind uint32, began time.Time, result int) int {
	m.meter.RecordLatency(kind, time.Since(began))
	if result < 0 {
		m.meter.RecordFailure(countedErrno(result, runtime.GOOS == "windows"))
	}
	return result
}

func (m *meteredHost) Statfs(path string, out *fuse.Statfs_t) int {
	return m.record(kindStatfs, time.Now(), m.cgofuseHost.Statfs(path, out))
}

func (m *meteredHost) Getattr(path string, out *fuse.Stat_t, fh uint64) int {
	return m.record(kindGetattr, time.Now(), m.cgofuseHost.Getattr(path, out, fh))
}

func (m *meteredHost) Mknod(path string, mode uint32, dev uint64) int {
	return m.record(kindMknod, time.Now(), m.cgofuseHost.Mknod(path, mode, dev))
}

func (m *meteredHost) Mkdir(path string, mode uint32) int {
	return m.record(kindMkdir, time.Now(), m.cgofuseHost.Mkdir(path, mode))
}

func (m *meteredHost) Unlink(path string) int {
	return m.record(kindUnlink, time.Now(), m.cgofuseHost.Unlink(path))
}

func (m *meteredHost) Rmdir(path string) int {
	return m.record(kindRmdir, time.Now(), m.cgofuseHost.Rmdir(path))
}

func (m *meteredHost) Link(old, path string) int {
	return m.record(kindLink, time.Now(), m.cgofuseHost.Link(old, path))
}

func (m *meteredHost) Symlink(target, path string) int {
	return m.record(kindSymlink, time.Now(), m.cgofuseHost.Symlink(target, path))
}

func (m *meteredHost) Readlink(path string) (int, string) {
	began := time.Now()
	result, target := m.cgofuseHost.Readlink(path)
	return m.record(kindReadlink, began, result), target
}

func (m *meteredHost) Rename3(from, to string, flags uint32) int {
	return m.record(kindRename, time.Now(), m.cgofuseHost.Rename3(from, to, flags))
}

func (m *meteredHost) Chmod3(path string, mode uint32, fh uint64) int {
	return m.record(kindSetattr, time.Now(), m.cgofuseHost.Chmod3(path, mode, fh))
}

func (m *meteredHost) Chown3(path string, uid, gid uint32, fh uint64) int {
	return m.record(kindSetattr, time.Now(), m.cgofuseHost.Chown3(path, uid, gid, fh))
}

func (m *meteredHost) Utimens3(path string, ts []fuse.Timespec, fh uint64) int {
	return m.record(kindSetattr, time.Now(), m.cgofuseHost.Utimens3(path, ts, fh))
}

func (m *meteredHost) Truncate(path string, size int64, fh uint64) int {
	return m.record(kindSetattr, time.Now(), m.cgofuseHost.Truncate(path, size, fh))
}

func (m *meteredHost) CreateEx(path string, mode uint32, fi *fuse.FileInfo_t) int {
	return m.record(kindCreate, time.Now(), m.cgofuseHost.CreateEx(path, mode, fi))
}

func (m *meteredHost) OpenEx(path string, fi *fuse.FileInfo_t) int {
	return m.record(kindOpen, time.Now(), m.cgofuseHost.OpenEx(path, fi))
}

func (m *meteredHost) Read(path string, p []byte, off int64, fh uint64) int {
	n := m.record(kindRead, time.Now(), m.cgofuseHost.Read(path, p, off, fh))
	m.meter.AddRead(max(n, 0))
	return n
}

func (m *meteredHost) Write(path string, p []byte, off int64, fh uint64) int {
	n := m.record(kindWrite, time.Now(), m.cgofuseHost.Write(path, p, off, fh))
	m.meter.AddWritten(max(n, 0))
	return n
}

func (m *meteredHost) Flush(path string, fh uint64) int {
	return m.record(kindFlush, time.Now(), m.cgofuseHost.Flush(path, fh))
}

func (m *meteredHost) Fsync(path string, data bool, fh uint64) int {
	return m.record(kindFsync, time.Now(), m.cgofuseHost.Fsync(path, data, fh))
}

func (m *meteredHost) Opendir(path string) (int, uint64) {
	began := time.Now()
	result, fh := m.cgofuseHost.Opendir(path)
	return m.record(kindOpendir, began, result), fh
}

func (m *meteredHost) Readdir(path string, add func(string, *fuse.Stat_t, int64) bool, at int64, fh uint64) int {
	return m.record(kindReaddir, time.Now(), m.cgofuseHost.Readdir(path, add, at, fh))
}

func (m *meteredHost) Fsyncdir(path string, data bool, fh uint64) int {
	return m.record(kindFsyncdir, time.Now(), m.cgofuseHost.Fsyncdir(path, data, fh))
}
