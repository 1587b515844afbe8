package vfs

import (
	"cmp"
	"context"
	"slices"

	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/pageset"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// Seek implements SEEK_DATA and SEEK_HOLE. It returns the first offset from off on that has data, or, if hole is true,
// the first one in a hole. The end of the file counts as a hole. If there is no such offset, or off is negative, it
// returns fault.NotExist, like local file systems.
//
// Seek first flushes the file and waits for the release. The map then has all bytes, except for dirty pages
// (mmap_holes.go).
func (f *FS) Seek(ctx context.Context, id Handle, off int64, hole bool) (int64, error) {
	h, err := f.files.handle(id)
	if err != nil {
		return 0, err
	}
	if h.node == nil {
		return 0, fault.New("vfs seek", fault.Invalid, "handle %d is a directory", id)
	}
	if off < 0 {
		return 0, fault.New("vfs seek", fault.NotExist, "offset %d", off)
	}

	// Take the pages that may be dirty before the flush. The pages that have left this set by then are in the buffer,
	// so the flush includes them.
	h.node.mu.Lock()
	dirty := f.maybeDirtyPages(h.node)
	h.node.mu.Unlock()

	stuck := h.node.isStuck()
	if !stuck {
		err = f.flushNode(ctx, h.node, flushOptions{})
	}

	// The map lacks stuck bytes, so it cannot tell where the holes are.
	if stuck || (err != nil && h.node.isStuck()) {
		return f.seekWithoutHoles(ctx, h.node.ino, off, hole)
	}
	if err != nil {
		return 0, err
	}

	for pos, limit := off, mapPartMin; ; limit = nextMapPart(limit) {
		var st meta.Inode
		var m extent.Map
		var end int64
		_, err := f.coherence.Read(ctx, coherence.Bytes(h.node.ino), func(v meta.View) (err error) {
			if st, err = v.Stat(h.node.ino); err != nil || pos >= st.Size {
				return err
			}
			m, end, err = mapFrom(v, h.node.ino, pos, st.Size, limit)
			return err
		})
		if err != nil {
			return 0, asStale(err)
		}

		if pos >= st.Size {
			if hole && off < st.Size {
				return st.Size, nil
			}
			return 0, fault.New("vfs seek", fault.NotExist, "offset %d", off)
		}

		if found, ok := findDataOrHole(dataRanges(m, dirty, pos, end), pos, end, hole); ok {
			return found, nil
		}
		pos = end
	}
}

// seekWithoutHoles is Seek for a file with stuck bytes. Its map lacks them, so the whole file counts as data. An error
// would keep programs from copying the file to another disk.
func (f *FS) seekWithoutHoles(ctx context.Context, ino meta.Ino, off int64, hole bool) (int64, error) {
	a, err := f.Getattr(ctx, ino)
	switch {
	case err != nil:
		return 0, err
	case off >= a.Inode.Size:
		return 0, fault.New("vfs seek", fault.NotExist, "offset %d", off)
	case hole:
		return a.Inode.Size, nil
	}
	return off, nil
}

// Bounds of the number of extents that are read from a file's map at a time. A walk that may end early begins with the
// minimum and doubles it, so that its cost is proportional to the extents that it passes.
const (
	mapPartMin = 2
	mapPartMax = 4096
)

// nextMapPart returns the number of extents to read after a part of limit extents.
func nextMapPart(limit int) int { return min(2*limit, mapPartMax) }

// mapFrom returns up to limit extents of a file's map from off on, and the offset up to which they are complete, at
// most size. Repeated calls from there on read every extent once, so their number does not depend on the file's size.
func mapFrom(v meta.View, ino meta.Ino, off, size int64, limit int) (m extent.Map, end int64, err error) {
	if m, err = v.ExtentsFrom(ino, off, limit); len(m) < limit {
		return m, size, err
	}
	return m, min(size, m[len(m)-1].End()), nil
}

// dataRanges returns the ranges of m, and those of dirty in [off, end), sorted by their starts. They may overlap.
func dataRanges(m extent.Map, dirty pageset.Set, off, end int64) []writeback.Range {
	data := make([]writeback.Range, 0, len(m))
	for _, e := range m {
		data = append(data, writeback.Range{Off: e.Off, End: e.End()})
	}
	for from, to := range dirty.Within(off, end) {
		data = append(data, writeback.Range{Off: from, End: to})
	}
	slices.SortFunc(data, func(a, b writeback.Range) int { return cmp.Compare(a.Off, b.Off) })
	return data
}

// findDataOrHole returns the first offset in [off, end) that lies in one of the sorted ranges data, or, if hole is
// true, in none of them. It returns false if there is no such offset.
func findDataOrHole(data []writeback.Range, off, end int64, hole bool) (int64, bool) {
	for _, e := range data {
		if e.End <= off {
			continue
		}
		if !hole {
			return max(off, e.Off), max(off, e.Off) < end
		}
		if e.Off > off {
			return off, true
		}
		off = e.End
	}
	return off, hole && off < end
}
