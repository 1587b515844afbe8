package vfs

import (
	"context"
	"errors"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

const (
	copyRangeMax    = 1 << 30 // bytes in one CopyRange
	memoryCopyMax   = 4 << 20 // bytes copied through memory in one CopyRange if blocks cannot be shared
	cloneExtentsMax = 1000    // extents of both files that one op may touch
)

// CopyRange copies [fromOff, fromOff+size) of one open file to toOff in another. It returns how many bytes it copied,
// which may be fewer. Whole blocks are not copied: both files share them, and every mount sees that when CopyRange
// returns. The bytes before and after these blocks are copied through memory, and committed like written bytes. The
// whole range is copied through memory if it is small, if the two offsets are at different places within their blocks,
// or if the files have different layouts.
//
// fault.Invalid: a handle that cannot read or write, or that appends; ranges of one file that overlap. TooBig. Other
// errors are those of Write.
func (f *FS) CopyRange(
	ctx context.Context, from Handle, fromOff int64, to Handle, toOff, size int64, killPriv bool,
) (int64, error) {
	src, dst, err := f.copyHandles(from, to)
	if err != nil {
		return 0, err
	}

	size = min(size, copyRangeMax)
	switch {
	case fromOff < 0 || toOff < 0 || size < 0:
		return 0, fault.New("vfs copy", fault.Invalid, "%d bytes from %d to %d", size, fromOff, toOff)
	case toOff > meta.SizeMax-size:
		return 0, fault.New("vfs copy", fault.TooBig, "%d bytes to %d", size, toOff)
	case src.node == dst.node && max(fromOff-toOff, toOff-fromOff) < size:
		return 0, fault.New("vfs copy", fault.Invalid, "the ranges overlap")
	}

	a, err := f.Getattr(ctx, src.node.ino)
	if err != nil {
		return 0, err
	}
	if size = min(size, a.Inode.Size-fromOff); size <= 0 {
		return 0, nil
	}

	c := rangeCopy{
		fs:        f,
		srcHandle: from,
		dstHandle: to,
		src:       src.node,
		dst:       dst.node,
		killPriv:  killPriv,
		lockFiles: []*locking.OpenFile{&src.locks, &dst.locks},
	}
	n, err := c.copy(ctx, fromOff, toOff, size)
	f.noteSaveWrite(ctx, dst, err)
	if n == 0 {
		return 0, err
	}
	if err != nil { // the caller gets it when it copies the rest
		f.opts.Log.Debug("a copy ended early", "ino", dst.node.ino, "bytes", n, "err", err)
	}

	dst.node.changes.made.Add(1) // shared blocks bypass the buffer
	if dst.mode.Sync {
		if err := f.Fsync(ctx, to); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// copyHandles returns the handles of both files if a copy may use them.
func (f *FS) copyHandles(from, to Handle) (src, dst *openHandle, err error) {
	if src, err = f.files.handle(from); err != nil {
		return nil, nil, err
	}
	if dst, err = f.files.handle(to); err != nil {
		return nil, nil, err
	}
	if src.node == nil || dst.node == nil || !src.mode.Read || !dst.mode.Write || dst.mode.Append {
		return nil, nil, fault.New("vfs copy", fault.Invalid, "handles %d and %d do not read and write", from, to)
	}
	for _, h := range []*openHandle{src, dst} {
		if h.lossErrors.Failed() {
			return nil, nil, locking.RevokedError(h.node.ino)
		}
	}
	return src, dst, nil
}

// rangeCopy has the files and options of one call of CopyRange.
type rangeCopy struct {
	fs                   *FS
	srcHandle, dstHandle Handle
	lockFiles            []*locking.OpenFile // of srcHandle and dstHandle
	src, dst             *node
	killPriv             bool
}

// copy copies the start of a range that lies inside src, and returns the number of bytes. It shares whole blocks where
// it can, and copies the rest through memory.
func (c *rangeCopy) copy(ctx context.Context, fromOff, toOff, size int64) (int64, error) {
	if err := c.fs.Writable(); err != nil {
		return 0, err
	}
	if err := c.fs.locks.CheckWrite(ctx, c.lockFiles[1]); err != nil {
		return 0, err
	}

	// The same offset within a block is required below, so head also aligns the destination.
	head := extent.Ceil(fromOff) - fromOff
	sameLayout, err := c.haveSameLayout(ctx)
	if err != nil {
		return 0, err
	}

	if !sameLayout || size < c.fs.opts.CloneMin+blockstore.Size || (fromOff-toOff)%blockstore.Size != 0 {
		return c.copyThroughMemory(ctx, fromOff, toOff, min(size, memoryCopyMax))
	}

	// Only whole blocks can be shared, so the bytes before the first block boundary go through memory.
	copied, err := c.copyThroughMemory(ctx, fromOff, toOff, head)
	if copied < head || err != nil {
		return copied, err
	}

	n, err := c.cloneBlocks(ctx, fromOff+head, toOff+head, size-head)
	copied += n
	switch {
	case errors.Is(err, fault.Unsupported) && n == 0:
		n, err = c.copyThroughMemory(ctx, fromOff+copied, toOff+copied, min(size-copied, memoryCopyMax))
		return copied + n, err
	case err == nil && size-copied < blockstore.Size: // dst has more bytes after the range
		n, err = c.copyThroughMemory(ctx, fromOff+copied, toOff+copied, size-copied)
		copied += n
	}
	return copied, err
}

// haveSameLayout reports whether both files have the same layout.
func (c *rangeCopy) haveSameLayout(ctx context.Context) (same bool, err error) {
	err = c.fs.awaitNewest(ctx, func(v meta.View) error {
		src, err := v.Stat(c.src.ino)
		if err != nil {
			return err
		}
		dst, err := v.Stat(c.dst.ino)
		same = meta.SameLayout(src, dst)
		return err
	})
	return same, asStale(err)
}

// copyThroughMemory copies a range with Read and Write, and returns the number of bytes. It stops at the end of src.
func (c *rangeCopy) copyThroughMemory(ctx context.Context, fromOff, toOff, size int64) (copied int64, err error) {
	buf := make([]byte, min(size, 1<<20))
	for copied < size {
		n, err := c.fs.Read(ctx, c.srcHandle, fromOff+copied, buf[:min(size-copied, int64(len(buf)))])
		if err == nil && n > 0 {
			n, err = c.fs.Write(ctx, c.dstHandle, toOff+copied, buf[:n], c.killPriv)
		}
		if err != nil || n == 0 {
			return copied, err
		}
		copied += int64(n)
	}
	return copied, nil
}

// cloneBlocks makes dst share src's blocks from fromOff on, which is at the start of a block. It returns how many bytes
// are shared now. Without an error, these are at least all whole blocks.
func (c *rangeCopy) cloneBlocks(ctx context.Context, fromOff, toOff, size int64) (cloned int64, err error) {
	if err := c.fs.killPriv(ctx, c.dst, c.killPriv); err != nil {
		return 0, err
	}
	if err := c.flushBoth(ctx); err != nil {
		return 0, err
	}

	for try := 0; cloned < size; {
		op, err := c.nextCloneOp(ctx, fromOff+cloned, toOff+cloned, size-cloned)
		if err != nil || op.N == 0 {
			return cloned, err
		}

		res, err := c.fs.locks.ApplyLocked(ctx, op, c.lockFiles...)
		switch {
		case err == nil:
			c.fs.files.withNode(c.dst.ino, func(n *node) { n.file.Cloned(res.Inode.Size) })
			cloned += op.N
			try = 0
			continue
		case errors.Is(err, fault.Conflict) || errors.Is(err, fault.TooBig): // another writer was faster: try again
			try++
			if try < triesMax {
				continue
			}
		case errors.Is(err, fault.TooManyLinks):
			err = fault.WrapKind("vfs copy", fault.Unsupported, err)
		}
		return cloned, asStale(err)
	}
	return cloned, nil
}

// flushBoth commits and syncs the changes of both files. A power cut can then take neither the cloned bytes, nor the
// bytes of dst before them.
func (c *rangeCopy) flushBoth(ctx context.Context) error {
	for _, n := range []*node{c.src, c.dst} {
		if err := c.fs.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil {
			return err
		}
		if err := c.fs.syncCommitted(ctx, n.ino); err != nil {
			return err
		}
	}
	return nil
}

// nextCloneOp returns the op that clones the start of a range, up to cloneExtentsMax extents. Its N is 0 if less than a
// block is left, which must be copied through memory.
func (c *rangeCopy) nextCloneOp(ctx context.Context, fromOff, toOff, size int64) (op meta.CloneRange, err error) {
	now := c.fs.now()
	op = meta.CloneRange{Src: c.src.ino, Dst: c.dst.ino, SrcOff: fromOff, DstOff: toOff, Mtime: now, Time: now}

	err = c.fs.awaitNewest(ctx, func(v meta.View) error {
		src, err := v.Stat(op.Src)
		if err != nil {
			return err
		}
		dst, err := v.Stat(op.Dst)
		if err != nil {
			return err
		}

		op.N = min(size, src.Size-fromOff)

		// A partial last block would replace bytes of dst after the range.
		if dst.Size > toOff+op.N {
			op.N = extent.Floor(op.N)
		}
		if op.N <= 0 {
			op.N = 0
			return nil
		}

		op.N, err = cloneableBytes(v, op)
		return err
	})
	return op, asStale(err)
}

// cloneableBytes returns how much of op's range one op can clone.
func cloneableBytes(v meta.View, op meta.CloneRange) (size int64, err error) {
	extents := 0
	for step := int64(writeback.WindowBytes); size < op.N; {
		n := min(step, op.N-size)
		src, err := v.Extents(op.Src, op.SrcOff+size, n)
		if err != nil {
			return 0, err
		}
		dst, err := v.Extents(op.Dst, op.DstOff+size, n)
		if err != nil {
			return 0, err
		}

		extents += len(src) + len(dst)

		// Over the limit, the op ends before this step. If it is the first step, it is halved until it fits.
		if extents > cloneExtentsMax && size > 0 {
			break
		} else if extents > cloneExtentsMax && step > blockstore.Size {
			step = extent.Floor(step / 2)
			extents = 0
			continue
		}
		size += n
	}
	return size, nil
}
