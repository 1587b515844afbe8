package writeback

import (
	"dfs/blockstore"
	"dfs/fs/extent"
)

// blockRange is a range of whole blocks around neighbouring runs of written bytes. Its off and size are multiples of
// blockstore.Size, and it lies within one window.
type blockRange struct {
	off, size int64
	runs      []byteRun // inside [off, off+size), in order
}

// blockRangesOf returns the block ranges that cover the sorted runs. It rounds each run out to whole blocks, and joins
// runs that then touch within one window.
func blockRangesOf(runs []byteRun) []blockRange {
	var ranges []blockRange
	for i := range runs {
		off, end := extent.Floor(runs[i].off), extent.Ceil(runs[i].end())
		if k := len(ranges) - 1; k >= 0 && ranges[k].off+ranges[k].size >= off &&
			ranges[k].off/WindowBytes == off/WindowBytes {
			ranges[k].size = end - ranges[k].off
			ranges[k].runs = append(ranges[k].runs, runs[i])
			continue
		}
		ranges = append(ranges, blockRange{off: off, size: end - off, runs: runs[i : i+1 : i+1]})
	}
	return ranges
}

// blockRangesAt returns the block ranges for data at the file offset off: one for each window that data touches.
func blockRangesAt(off int64, data []byte) []blockRange {
	var runs []byteRun
	for len(data) > 0 {
		k := min(int64(len(data)), (off/WindowBytes+1)*WindowBytes-off)
		runs = append(runs, byteRun{off: off, data: data[:k]})
		data, off = data[k:], off+k
	}
	return blockRangesOf(runs)
}

// partialOffsets returns the offsets of the blocks that br's runs cover only in part.
func (br blockRange) partialOffsets() []int64 {
	var offsets []int64
	add := func(block int64) {
		if len(offsets) == 0 || offsets[len(offsets)-1] != block {
			offsets = append(offsets, block)
		}
	}

	checkedUpTo := br.off // the bytes before this offset have been checked
	for _, r := range br.runs {
		if r.off > checkedUpTo {
			// The gap before r touches at most two blocks, because runs with a whole block between them are in
			// different block ranges.
			for b := extent.Floor(checkedUpTo); b < r.off; b += blockstore.Size {
				add(b)
			}
		}
		checkedUpTo = r.end()
	}
	if end := br.off + br.size; checkedUpTo < end {
		add(extent.Floor(checkedUpTo))
	}
	return offsets
}

// covers reports whether br's runs contain all of [from, to).
func (br blockRange) covers(from, to int64) bool {
	for _, r := range br.runs {
		if r.off <= from {
			from = max(from, r.end())
		}
	}
	return from >= to
}

// fill returns the contents of br's blocks. Bytes that the runs do not cover come from oldBytes, which has the file's
// old blocks by offset. A block that is not there counts as zeros. The result may be the memory of br's only run.
func (br blockRange) fill(oldBytes map[int64][]byte) []byte {
	if len(br.runs) == 1 && int64(len(br.runs[0].data)) == br.size {
		return br.runs[0].data
	}
	data := make([]byte, br.size)
	br.fillInto(data, oldBytes)
	return data
}

// fillInto is like blockRange.fill, but writes the result into data, which must be br.size zero bytes.
func (br blockRange) fillInto(data []byte, oldBytes map[int64][]byte) {
	for off, b := range oldBytes {
		if off >= br.off && off < br.off+br.size {
			copy(data[off-br.off:], b)
		}
	}
	for _, r := range br.runs {
		copy(data[r.off-br.off:], r.data)
	}
}
