package writeback

import "sync"

// largeRunBytes is the size from which a run (a range of consecutive written bytes) gets memory for a whole window.
// Such a run will probably keep growing, and each reallocation would copy it.
const largeRunBytes = 1 << 20

// windowPool keeps spare arrays of WindowBytes for reuse. The garbage collector frees those that stay unused for long.
var windowPool = sync.Pool{New: func() any { return new([WindowBytes]byte) }}

// growSlice returns data with room for n more bytes. The capacity doubles, but not beyond limit.
func growSlice(data []byte, n int, limit int64) []byte {
	if cap(data)-len(data) >= n {
		return data
	}
	size := min(int64(max(2*cap(data), len(data)+n)), limit)
	if size >= largeRunBytes {
		return append(windowPool.Get().(*[WindowBytes]byte)[:0], data...)
	}
	return append(make([]byte, 0, size), data...)
}

// recycleWindows puts the window-sized arrays of these runs back into the pool of spare arrays. The caller ensures that
// no reader still uses them.
func recycleWindows(runs []byteRun) {
	for i := range runs {
		if cap(runs[i].data) == WindowBytes {
			windowPool.Put((*[WindowBytes]byte)(runs[i].data[:WindowBytes]))
			runs[i].data = nil
		}
	}
}
