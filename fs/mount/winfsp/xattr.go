//go:build windows || (linux && cgo && fuse3)

package winfsp

import (
	"bytes"

	"github.com/winfsp/cgofuse/fuse"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// Extended attributes work on Linux only. Those of Windows have other names, and few programs use them. On Windows the
// answer is ENOSYS, with which WinFsp reports that this file system has none.

// xattrErrnos maps failures that have another error number for extended attributes than elsewhere.
var xattrErrnos = map[fault.Kind]int{
	fault.NotExist:    fuse.ENODATA,
	fault.TooBig:      fuse.E2BIG,
	fault.NameTooLong: fuse.ERANGE,
}

func xattrErrc(err error) int {
	if no, ok := xattrErrnos[fault.KindOf(err)]; ok && err != nil {
		return -no
	}
	return errc(err)
}

// withXattrInode calls fn with the inode of a path. It fails on systems without extended attributes.
func (h *cgofuseHost) withXattrInode(path string, fn func(ino meta.Ino) error) int {
	if h.usesWindowsRules {
		return -fuse.ENOSYS
	}
	p, err := h.walkExisting(path)
	if err != nil {
		return errc(err)
	}
	return xattrErrc(fn(p.node.Ino))
}

func (h *cgofuseHost) Getxattr(path, name string) (errc int, value []byte) {
	errc = h.withXattrInode(path, func(ino meta.Ino) (err error) {
		value, err = h.fs.Getxattr(h.ctx, ino, name)
		return err
	})
	return errc, value
}

func (h *cgofuseHost) Setxattr(path, name string, value []byte, flags int) int {
	return h.withXattrInode(path, func(ino meta.Ino) error {
		return h.fs.Setxattr(h.ctx, caller(), ino,
			meta.SetXattr{Name: name, Value: bytes.Clone(value), Flags: uint32(flags)})
	})
}

func (h *cgofuseHost) Removexattr(path, name string) int {
	return h.withXattrInode(path, func(ino meta.Ino) error { return h.fs.Removexattr(h.ctx, ino, name) })
}

func (h *cgofuseHost) Listxattr(path string, add func(name string) bool) int {
	full := false
	result := h.withXattrInode(path, func(ino meta.Ino) error {
		names, err := h.fs.Listxattr(h.ctx, caller(), ino)
		for _, name := range names {
			full = full || !add(name)
		}
		return err
	})
	if full && result == 0 {
		return -fuse.ERANGE
	}
	return result
}
