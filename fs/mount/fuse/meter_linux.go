package fuse

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/mount"
)

// requestNames are the kinds of requests in the metrics, by their numbers in the kernel's protocol.
var requestNames = [64]string{
	1: "lookup", 3: "getattr", 4: "setattr", 5: "readlink", 6: "symlink", 8: "mknod", 9: "mkdir", 10: "unlink",
	11: "rmdir", 12: "rename", 13: "link", 14: "open", 15: "read", 16: "write", 20: "fsync", 21: "setxattr",
	22: "getxattr", 23: "listxattr", 24: "removexattr", 25: "flush", 27: "opendir", 28: "readdir", 30: "fsyncdir",
	31: "getlk", 32: "setlk", 35: "create", 43: "fallocate", 44: "readdirplus", 45: "rename", 46: "lseek",
	47: "copy_file_range", 51: "tmpfile", 52: "statx",
} // 33, SETLKW, is left out: it takes as long as others hold the lock

// RequestStats returns what programs have asked of this mount.
func (s *Server) RequestStats() mount.Stats { return s.raw.meter.Stats() }

// status converts the error of a request to the status of its reply, and counts it.
func (c *requestCtx) status(err error) fuse.Status {
	st := toStatus(err)
	if st == fuse.EINTR { // programs would repeat a change that may have happened, and take a close for successful
		st = fuse.EIO
	}
	return c.countFailure(st)
}

// countFailure counts st if it is a failure, and returns it.
func (c *requestCtx) countFailure(st fuse.Status) fuse.Status {
	if st != fuse.OK {
		c.raw.meter.RecordFailureOf(syscall.Errno(st), c.mayBeTask)
	}
	return st
}

// mayBeTask reports whether a task's program may have made the request.
func (c *requestCtx) mayBeTask() bool {
	return c.isMappedWrite || c.raw.fs.Programs().Kind(c.thread).MayBeTask()
}
