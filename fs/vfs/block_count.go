package vfs

import (
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// countBlocks returns the number of blocks of the file st, including this mount's writes that v does not have.
// Overwritten blocks count once. For that it reads the map of every window with such writes, which takes about 5 us per
// window. With a full buffer of widely scattered writes, the call takes a fraction of a second.
func (f *FS) countBlocks(v meta.View, st meta.Inode) (uint64, error) {
	committed, err := v.Blocks(st)
	if err != nil {
		return 0, err
	}

	n := f.files.pinExisting(st.Ino)
	if n == nil {
		return committed, nil
	}

	n.mu.Lock()
	written := n.file.WrittenBlocks(v.Index(), st)
	n.mu.Unlock()
	f.files.unpin(n)

	blocks := int64(committed)
	for len(written) > 0 {
		// Written ranges within one window's length share a read of the map.
		count := 1
		for count < len(written) && written[count].End-written[0].Off <= writeback.WindowBytes {
			count++
		}

		var m extent.Map
		if committed > 0 {
			if m, err = v.Extents(st.Ino, written[0].Off, written[count-1].End-written[0].Off); err != nil {
				return 0, err
			}
		}

		// Only the written blocks that the map does not have yet add to the count.
		for _, s := range written[:count] {
			blocks += (s.End - s.Off - m.Slice(s.Off, s.End-s.Off).Bytes()) / 512
		}
		written = written[count:]
	}
	return uint64(blocks), nil
}
