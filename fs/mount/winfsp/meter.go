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
	getattr = iota
	setattr
	readlink
	symlink
	mknod
	mkdir
	unlink
	rmdir
	rename
	link
	open
	create
	read
	write
	flush
	fsync
	opendir
	readdir
	fsyncdir
	statfs
)

var requestNames = [64]string{
	getattr: "getattr", setattr: "setattr", readlink: "readlink", symlink: "symlink", mknod: "mknod", mkdir: "mkdir",
	unlink: "unlink", rmdir: "rmdir", rename: "rename", link: "link", open: "open", create: "create", read: "read",
	write: "write", flush: "flush", fsync: "fsync", opendir: "opendir", readdir: "readdir", fsyncdir: "fsyncdir",
	statfs: "statfs",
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
	return m.record(statfs, time.Now(), m.cgofuseHost.Statfs(path, out))
}

func (m *meteredHost) Getattr(path string, out *fuse.Stat_t, fh uint64) int {
	return m.record(getattr, time.Now(), m.cgofuseHost.Getattr(path, out, fh))
}

func (m *meteredHost) Mknod(path string, mode uint32, dev uint64) int {
	return m.record(mknod, time.Now(), m.cgofuseHost.Mknod(path, mode, dev))
}

func (m *meteredHost) Mkdir(path string, mode uint32) int {
	return m.record(mkdir, time.Now(), m.cgofuseHost.Mkdir(path, mode))
}

func (m *meteredHost) Unlink(path string) int {
	return m.record(unlink, time.Now(), m.cgofuseHost.Unlink(path))
}

func (m *meteredHost) Rmdir(path string) int {
	return m.record(rmdir, time.Now(), m.cgofuseHost.Rmdir(path))
}

func (m *meteredHost) Link(old, path string) int {
	return m.record(link, time.Now(), m.cgofuseHost.Link(old, path))
}

func (m *meteredHost) Symlink(target, path string) int {
	return m.record(symlink, time.Now(), m.cgofuseHost.Symlink(target, path))
}

func (m *meteredHost) Readlink(path string) (int, string) {
	began := time.Now()
	result, target := m.cgofuseHost.Readlink(path)
	return m.record(readlink, began, result), target
}

func (m *meteredHost) Rename3(from, to string, flags uint32) int {
	return m.record(rename, time.Now(), m.cgofuseHost.Rename3(from, to, flags))
}

func (m *meteredHost) Chmod3(path string, mode uint32, fh uint64) int {
	return m.record(setattr, time.Now(), m.cgofuseHost.Chmod3(path, mode, fh))
}

func (m *meteredHost) Chown3(path string, uid, gid uint32, fh uint64) int {
	return m.record(setattr, time.Now(), m.cgofuseHost.Chown3(path, uid, gid, fh))
}

func (m *meteredHost) Utimens3(path string, ts []fuse.Timespec, fh uint64) int {
	return m.record(setattr, time.Now(), m.cgofuseHost.Utimens3(path, ts, fh))
}

func (m *meteredHost) Truncate(path string, size int64, fh uint64) int {
	return m.record(setattr, time.Now(), m.cgofuseHost.Truncate(path, size, fh))
}

func (m *meteredHost) CreateEx(path string, mode uint32, fi *fuse.FileInfo_t) int {
	return m.record(create, time.Now(), m.cgofuseHost.CreateEx(path, mode, fi))
}

func (m *meteredHost) OpenEx(path string, fi *fuse.FileInfo_t) int {
	return m.record(open, time.Now(), m.cgofuseHost.OpenEx(path, fi))
}

func (m *meteredHost) Read(path string, p []byte, off int64, fh uint64) int {
	n := m.record(read, time.Now(), m.cgofuseHost.Read(path, p, off, fh))
	m.meter.AddRead(max(n, 0))
	return n
}

func (m *meteredHost) Write(path string, p []byte, off int64, fh uint64) int {
	n := m.record(write, time.Now(), m.cgofuseHost.Write(path, p, off, fh))
	m.meter.AddWritten(max(n, 0))
	return n
}

func (m *meteredHost) Flush(path string, fh uint64) int {
	return m.record(flush, time.Now(), m.cgofuseHost.Flush(path, fh))
}

func (m *meteredHost) Fsync(path string, data bool, fh uint64) int {
	return m.record(fsync, time.Now(), m.cgofuseHost.Fsync(path, data, fh))
}

func (m *meteredHost) Opendir(path string) (int, uint64) {
	began := time.Now()
	result, fh := m.cgofuseHost.Opendir(path)
	return m.record(opendir, began, result), fh
}

func (m *meteredHost) Readdir(path string, add func(string, *fuse.Stat_t, int64) bool, at int64, fh uint64) int {
	return m.record(readdir, time.Now(), m.cgofuseHost.Readdir(path, add, at, fh))
}

func (m *meteredHost) Fsyncdir(path string, data bool, fh uint64) int {
	return m.record(fsyncdir, time.Now(), m.cgofuseHost.Fsyncdir(path, data, fh))
}
