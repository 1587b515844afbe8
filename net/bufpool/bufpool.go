// Package bufpool keeps the memory of file data between uses. New memory must be cleared, mapped and later collected,
// which costs more than to encrypt it. All layers share these buffers, so a daemon keeps few of them. The garbage
// collector frees those that stay unused.
package bufpool

import (
	"math/bits"
	"sync"
)

// Buffers have the capacities of the powers of two from 2^minShift to 2^maxShift, and a 64th more. The tags of
// encrypted blocks need that rest.
const (
	minShift = 14
	maxShift = 22

	// Max is the length of the longest buffer that is kept.
	Max = 1<<maxShift + 1<<maxShift/64
)

var pools [maxShift - minShift + 1]sync.Pool // of *[]byte

// sizeClass returns the pool for n bytes and the capacity of its buffers, or nil if such buffers are not kept.
func sizeClass(n int) (pool *sync.Pool, capacity int) {
	if n <= 1<<(minShift-1) || n > Max {
		return nil, n
	}
	shift := max(minShift, bits.Len(uint(n))-1)
	if n > capacityOf(shift) {
		shift++
	}
	return &pools[shift-minShift], capacityOf(shift)
}

func capacityOf(shift int) int { return 1<<shift + 1<<shift/64 }

// Get returns n bytes with any contents.
func Get(n int) []byte {
	if b := TryGet(n); b != nil {
		return b
	}
	_, capacity := sizeClass(n)
	return make([]byte, n, capacity)
}

// TryGet is Get, but returns nil instead of new memory.
func TryGet(n int) []byte {
	if pool, _ := sizeClass(n); pool != nil {
		if b, ok := pool.Get().(*[]byte); ok {
			return (*b)[:n]
		}
	}
	return nil
}

// Put gives back a buffer that Get has returned. Nothing may refer to it any more.
func Put(b []byte) {
	if pool, capacity := sizeClass(cap(b)); pool != nil && capacity == cap(b) {
		pool.Put(&b)
	}
}

func withBuffer(n int, use func([]byte)) {
	b := Get(n)
	defer Put(b)
	use(b)
}
