package bufpool

import (
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	hugeBytes = 2 << 20 // a huge page, where pages have 4 KiB
	hugeMax   = 8
)

// hugeBuffer is a buffer outside the heap. It is unmapped when the garbage collector frees this value.
type hugeBuffer struct{ bytes []byte }

var (
	hugePool   sync.Pool // of *hugeBuffer
	hugeMapped atomic.Int32
)

// WithContiguous lends n bytes with any contents until use returns. If possible, they lie in one huge page. A disk
// fills that in one piece, instead of 256 pieces for each MiB.
func WithContiguous(n int, use func([]byte)) {
	h := getHuge(n)
	if h == nil {
		withBuffer(n, use)
		return
	}
	defer hugePool.Put(h)
	use(h.bytes[:n])
}

// getHuge returns nil if n bytes do not fit, or if no buffer is left.
func getHuge(n int) *hugeBuffer {
	if n > hugeBytes {
		return nil
	}
	if h, ok := hugePool.Get().(*hugeBuffer); ok {
		return h
	}

	if hugeMapped.Add(1) > hugeMax {
		hugeMapped.Add(-1)
		return nil
	}

	// The mapping need not be aligned, but one of twice the size contains an aligned part. The rest is never touched.
	mapping, err := unix.Mmap(-1, 0, 2*hugeBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		hugeMapped.Add(-1)
		return nil
	}

	h := &hugeBuffer{mapping[-uintptr(unsafe.Pointer(&mapping[0]))%hugeBytes:][:hugeBytes:hugeBytes]}
	_ = unix.Madvise(h.bytes, unix.MADV_HUGEPAGE) // a kernel without huge pages gives small ones
	runtime.AddCleanup(h, func(mapping []byte) {
		_ = unix.Munmap(mapping) // it cannot fail for a whole mapping
		hugeMapped.Add(-1)
	}, mapping)
	return h
}
