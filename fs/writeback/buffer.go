package writeback

import (
	"maps"
	"slices"
	"sort"

	"dfs/blockstore"
)

// WindowBytes is the size of a window: an aligned range of a file that is buffered and flushed as a unit. It equals the
// size of the largest extent.
const WindowBytes = blockstore.MaxBlocks * blockstore.Size

// RunCost is the overhead in bytes that is counted for each separate range of written bytes (a run). So the limit on
// the buffer's memory also limits the number of tiny scattered writes.
const RunCost = 128

// byteRun is a range of consecutive written bytes.
type byteRun struct {
	off  int64
	data []byte
}

func (r byteRun) end() int64 { return r.off + int64(len(r.data)) }

// clip returns the part of r in [from, to), and whether there is one.
func (r byteRun) clip(from, to int64) (byteRun, bool) {
	from, to = max(from, r.off), min(to, r.end())
	if from >= to {
		return byteRun{}, false
	}
	return byteRun{off: from, data: r.data[from-r.off : to-r.off]}, true
}

// writeBuffer stores written bytes as runs, grouped by window. The runs of a window are sorted, disjoint and not empty,
// but may touch each other. No run crosses the border of a window. The zero value is empty.
type writeBuffer struct {
	windows map[int64][]byteRun // by the number of the window
	cost    int64               // the length of all runs, plus RunCost for each
}

func (b *writeBuffer) empty() bool { return len(b.windows) == 0 }

// write copies p to off, over the bytes that are there.
func (b *writeBuffer) write(off int64, p []byte) {
	for len(p) > 0 {
		window := off / WindowBytes
		n := min(int64(len(p)), (window+1)*WindowBytes-off)
		b.writeWindow(window, off, p[:n])
		p, off = p[n:], off+n
	}
}

// writeWindow is write for bytes that lie within the given window.
func (b *writeBuffer) writeWindow(window, off int64, p []byte) {
	if b.windows == nil {
		b.windows = map[int64][]byteRun{}
	}

	runs := b.windows[window]
	// Find the first run that p overlaps or continues. Extending it keeps sequential writes in one run.
	i := sort.Search(len(runs), func(i int) bool { return runs[i].end() >= off })
	if i < len(runs) && runs[i].off <= off {
		r := &runs[i]
		rest := p[copy(r.data[off-r.off:], p):]
		if len(rest) == 0 {
			return
		}
		r.data = append(growSlice(r.data, len(rest), (window+1)*WindowBytes-r.off), rest...)
		b.cost += int64(len(rest))
	} else {
		data := growSlice(nil, len(p), max(int64(len(p)), 1))
		runs = slices.Insert(runs, i, byteRun{off: off, data: append(data, p...)})
		b.cost += int64(len(p)) + RunCost
	}

	// Drop the later runs that p has overwritten completely, and cut the overwritten start off the next one.
	end := runs[i].end()
	next := i + 1
	for next < len(runs) && runs[next].end() <= end {
		b.cost -= int64(len(runs[next].data)) + RunCost
		next++
	}
	if next < len(runs) && runs[next].off < end {
		r := &runs[next]
		b.cost -= end - r.off
		r.data = r.data[end-r.off:]
		r.off = end
	}

	b.windows[window] = slices.Delete(runs, i+1, next)
}

// forEachIn calls fn with the parts of runs in [off, end), in order. They share the buffer's memory.
func (b *writeBuffer) forEachIn(off, end int64, fn func(byteRun)) {
	for w := off / WindowBytes; w*WindowBytes < end; w++ {
		runs := b.windows[w]
		i := sort.Search(len(runs), func(i int) bool { return runs[i].end() > off })
		for _, r := range runs[i:] {
			c, ok := r.clip(off, end)
			if !ok {
				return
			}
			fn(c)
		}
	}
}

// truncate drops the bytes at and beyond size.
func (b *writeBuffer) truncate(size int64) {
	for w, runs := range b.windows {
		if (w+1)*WindowBytes <= size {
			continue
		}
		keep := runs[:0]
		for _, r := range runs {
			b.cost -= int64(len(r.data)) + RunCost
			if c, ok := r.clip(0, size); ok {
				keep = append(keep, c)
				b.cost += int64(len(c.data)) + RunCost
			}
		}

		if len(keep) == 0 {
			delete(b.windows, w)
		} else {
			b.windows[w] = keep
		}
	}
}

// end returns the offset after the last byte, 0 if there is none.
func (b *writeBuffer) end() int64 {
	var end int64
	for _, runs := range b.windows {
		end = max(end, runs[len(runs)-1].end())
	}
	return end
}

// isFull reports whether one run fills window w.
func (b *writeBuffer) isFull(w int64) bool {
	runs := b.windows[w]
	return len(runs) == 1 && len(runs[0].data) == WindowBytes
}

// nextWindow returns the window to flush next: the lowest full window. But if the written bytes begin in the preceding
// window and continue into the full one, it returns the preceding window, so that other mounts see no gap in a growing
// file. ok is false if no window is full.
func (b *writeBuffer) nextWindow() (w int64, ok bool) {
	for i := range b.windows {
		if b.isFull(i) && (!ok || i < w) {
			w = i
			ok = true
		}
	}
	if before := b.windows[w-1]; ok && len(before) > 0 && before[len(before)-1].end() == w*WindowBytes {
		w--
	}
	return w, ok
}

// takeWindow removes window w and returns it.
func (b *writeBuffer) takeWindow(w int64) writeBuffer {
	runs := b.windows[w]
	delete(b.windows, w)
	taken := writeBuffer{windows: map[int64][]byteRun{w: runs}}
	for _, r := range runs {
		taken.cost += int64(len(r.data)) + RunCost
	}
	b.cost -= taken.cost
	return taken
}

// allRuns returns every run, in order. The runs share the buffer's memory.
func (b *writeBuffer) allRuns() (runs []byteRun) {
	if len(b.windows) == 1 {
		for _, one := range b.windows {
			return one
		}
	}
	for _, w := range slices.Sorted(maps.Keys(b.windows)) {
		runs = append(runs, b.windows[w]...)
	}
	return runs
}

// copyAfter returns a copy of the bytes after off.
func (b *writeBuffer) copyAfter(off int64) (rest writeBuffer) {
	for _, r := range b.runsAfter(off) {
		rest.write(r.off, r.data)
	}
	return rest
}

// runsAfter returns the parts of runs after off, in order. They share the buffer's memory.
func (b *writeBuffer) runsAfter(off int64) []byteRun {
	runs := b.allRuns()
	if off == 0 {
		return runs
	}
	var out []byteRun
	for _, r := range runs {
		if c, ok := r.clip(off, infinity); ok {
			out = append(out, c)
		}
	}
	return out
}
