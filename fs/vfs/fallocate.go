package vfs

import (
	"context"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// FallocateMode is what Fallocate does to a range.
type FallocateMode uint8

const (
	Allocate FallocateMode = iota // check that there is room for it
	Punch                         // make it a hole
	Zero                          // make it read as zeros; like Punch, it takes no space
)

// Fallocate is fallocate(2) on [off, off+size). The file grows to the end of the range if necessary. With keepSize, or
// with Punch, its size stays the same. When it returns, every mount sees the change, unless the file is delegated.
//
// Allocate only checks that the drive has room for the range now. It reserves no blocks, because every overwrite takes
// new ones, and the range stays a hole.
//
// fault.Invalid: an empty range, or a handle that cannot write; TooBig; NoSpace and Quota, from Allocate and Zero;
// Ended: the handle has lost locks.
func (f *FS) Fallocate(
	ctx context.Context, id Handle, mode FallocateMode, off, size int64, keepSize, killPriv bool,
) error {
	h, err := f.files.handle(id)
	if err != nil {
		return err
	}

	n := h.node
	switch {
	case n == nil || !h.mode.Write:
		return fault.New("vfs fallocate", fault.Invalid, "handle %d is not open for writing", id)
	case off < 0 || size <= 0:
		return fault.New("vfs fallocate", fault.Invalid, "%d bytes at %d", size, off)
	case off > meta.SizeMax-size:
		return fault.New("vfs fallocate", fault.TooBig, "%d bytes at %d", size, off)
	case h.lossErrors.Failed():
		return locking.RevokedError(n.ino)
	}

	f.coherence.Wake(ctx)
	if err := f.Writable(); err != nil {
		return err
	}
	if err := f.locks.CheckWrite(ctx, &h.locks); err != nil {
		return err
	}

	if mode != Punch {
		if _, err := f.quotaAccount.checkQuotas(ctx, n, off, size, false); err != nil {
			f.noteSaveWrite(ctx, h, err)
			return err
		}

		// A save gets an overdraft up to the file's old size, so it passes even on a full drive.
		if err := f.checkRoom(ctx, n.ino, off, off+size); err != nil && !h.save.Load().oldSizeCovers(off+size) {
			f.noteSaveWrite(ctx, h, err)
			return err
		}
	}

	if err := f.killPriv(ctx, n, killPriv); err != nil {
		return err
	}

	if mode != Allocate {
		err = f.zeroRange(ctx, h, off, off+size)
	}
	if err == nil && mode != Punch {
		err = f.growFile(ctx, h, off+size, keepSize)
	}
	n.changes.made.Add(1) // a hole bypasses the buffer
	if err == nil && h.mode.Sync {
		err = f.Fsync(ctx, id)
	}
	return err
}

// checkRoom returns fault.NoSpace if the drive has no room for the holes in a range of ino.
func (f *FS) checkRoom(ctx context.Context, ino meta.Ino, off, end int64) error {
	free := f.shownSpace(ctx, ino).Writable
	need, err := f.holeBytes(ctx, ino, off, end, free)
	if err == nil && need > free {
		return fault.New("vfs fallocate", fault.NoSpace, "%d bytes, and space for %d", need, free)
	}
	return err
}

// holeBytes returns how many bytes of [off, end) are holes in the map of ino. It stops reading the map once that number
// has fallen to stopAt, so a result of at most stopAt is only an upper bound.
func (f *FS) holeBytes(ctx context.Context, ino meta.Ino, off, end, stopAt int64) (int64, error) {
	need := end - off
	for pos, limit := off, mapPartMin; need > stopAt && pos < end; limit = nextMapPart(limit) {
		err := f.awaitNewest(ctx, func(v meta.View) error {
			m, next, err := mapFrom(v, ino, pos, end, limit)
			need -= m.Slice(pos, next-pos).Bytes()
			pos = next
			return err
		})
		if err != nil {
			return 0, asStale(err)
		}
	}
	return need, nil
}

// growFile extends the file to at least end, unless keepSize is set, and updates its times. For a delegated file the
// change waits for the next commit.
func (f *FS) growFile(ctx context.Context, h *openHandle, end int64, keepSize bool) error {
	n := h.node
	if err := f.modifyFile(ctx, h, bufferedWrite, func(event writeback.EventContext) bool {
		return n.file.Grow(event, end, keepSize)
	}); err != nil {
		return err
	}

	n.mu.Lock()
	delegated := n.file.Delegated()
	n.mu.Unlock()
	if delegated {
		return nil
	}
	return f.flushNode(ctx, n, flushOptions{})
}

// zeroRange makes [off, end) read as zeros. It removes whole blocks, and overwrites the parts of blocks at both ends.
func (f *FS) zeroRange(ctx context.Context, h *openHandle, off, end int64) error {
	n := h.node
	if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil { // then the map has all bytes
		return err
	}

	edges, err := f.partialBlocks(ctx, n.ino, off, end)
	if err != nil {
		return err
	}
	for _, e := range edges {
		zeros := make([]byte, e.End-e.Off)
		write := func(event writeback.EventContext) bool { return n.file.Write(event, e.Off, zeros) }
		if err := f.modifyFile(ctx, h, bufferedWrite, write); err != nil {
			return err
		}
	}

	from, to := extent.Ceil(off), extent.Floor(end)
	if len(edges) > 0 || from >= to { // in a hole only the times change
		if err := f.growFile(ctx, h, 0, true); err != nil {
			return err
		}
	}

	// One op removes only a bounded part of the map, so it is repeated until nothing is left.
	for more := from < to; more; {
		res, err := f.locks.ApplyLocked(ctx, meta.PunchHole{
			Ino:   n.ino,
			Off:   from,
			N:     to - from,
			Mtime: f.now(),
			Time:  f.now(),
		}, h.lockFile())
		if err != nil {
			return asStale(err)
		}
		more = res.More
	}
	return nil
}

// partialBlocks returns the ranges at the two ends of [off, end) that cover only a part of a block. It leaves out those
// in holes or beyond the end of the file, which read as zeros already.
func (f *FS) partialBlocks(ctx context.Context, ino meta.Ino, off, end int64) (edges []writeback.Range, err error) {
	parts := []writeback.Range{
		{Off: off, End: min(extent.Ceil(off), end)},
		{Off: max(extent.Floor(end), extent.Ceil(off)), End: end},
	}

	err = f.awaitNewest(ctx, func(v meta.View) error {
		st, err := v.Stat(ino)
		if err != nil {
			return err
		}
		for _, p := range parts {
			p.End = min(p.End, st.Size)
			if p.Off >= p.End {
				continue
			}

			m, err := v.Extents(ino, extent.Floor(p.Off), blockstore.Size)
			if err != nil {
				return err
			}
			if len(m) > 0 {
				edges = append(edges, p)
			}
		}
		return nil
	})
	return edges, asStale(err)
}
