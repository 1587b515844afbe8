package fuse

import (
	"os"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/vfs"
)

// Fallocate handles the modes that the kernel passes on. The kernel refuses collapsing, inserting and unsharing itself,
// with EOPNOTSUPP. It drops its pages of a punched or zeroed range after Fallocate has returned.
func (r *rawFS) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	mode, known := map[uint32]vfs.FallocateMode{
		0:                         vfs.Allocate,
		unix.FALLOC_FL_PUNCH_HOLE: vfs.Punch,
		unix.FALLOC_FL_ZERO_RANGE: vfs.Zero,
	}[in.Mode&^unix.FALLOC_FL_KEEP_SIZE]
	keepSize := in.Mode&unix.FALLOC_FL_KEEP_SIZE != 0
	switch {
	case !known || (mode == vfs.Punch && !keepSize):
		return fuse.Status(unix.EOPNOTSUPP)
	case in.Offset > 1<<63-1 || in.Length > 1<<63-1:
		return fuse.Status(unix.EFBIG)
	}

	off := int64(in.Offset)
	bytes := int64(in.Length)
	if mode != vfs.Allocate {
		ctx.dropSplitPages(off, off+bytes)
	}

	err := r.fs.Fallocate(ctx, vfs.Handle(in.Fh), mode, off, bytes, keepSize, in.Uid != 0)
	if err == nil && mode != vfs.Allocate {
		r.fs.PagesDiscarded(ctx.node, off, off+bytes)
	}
	return ctx.status(err)
}

// dropSplitPages drops the pages that a new hole with these edges covers only partly. The kernel would keep them, and a
// memory map could then fill the hole without any request.
func (c *requestCtx) dropSplitPages(edges ...int64) {
	for _, off := range edges {
		if off%int64(os.Getpagesize()) == 0 {
			continue
		}
		select {
		case <-c.dropRange(off, 1):
		case <-c.Done():
		}
	}
}

// CopyFileRange copies within the drive. The kernel has checked the ranges, and drops its pages of the target range
// after CopyFileRange has returned. go-fuse does not know the 64-bit form of this request; the kernel then uses this
// one.
func (r *rawFS) CopyFileRange(_ <-chan struct{}, in *fuse.CopyFileRangeIn) (uint32, fuse.Status) {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	if in.Flags != 0 {
		return 0, fuse.EINVAL
	}
	if in.OffIn > 1<<63-1 || in.OffOut > 1<<63-1 {
		return 0, fuse.Status(unix.EOVERFLOW)
	}

	size := int64(min(in.Len, 1<<30)) // the reply has 32 bits
	n, err := r.fs.CopyRange(ctx, vfs.Handle(in.FhIn), int64(in.OffIn), vfs.Handle(in.FhOut), int64(in.OffOut), size,
		in.Uid != 0)
	return uint32(n), ctx.status(err)
}
