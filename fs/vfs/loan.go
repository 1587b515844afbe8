package vfs

import (
	"cmp"
	"slices"
	"sync"
)

// Loan lets a read leave bytes in the read-ahead cache, so that a mount can pass them to the kernel without a copy. The
// zero value is empty.
type Loan struct {
	mu    sync.Mutex // a read fills several extents at once
	ahead *ahead
	parts []lent
}

// lent is a part of a step that stands for the bytes at an offset of the file.
type lent struct {
	off  int64
	data []byte
	from *fetched
}

// add keeps data, which belongs to x, until Return. The caller is a user of x.
func (l *Loan) add(a *ahead, x *fetched, off int64, data []byte) {
	a.mu.Lock()
	x.users++
	a.mu.Unlock()

	l.mu.Lock()
	defer l.mu.Unlock()
	l.ahead = a
	l.parts = append(l.parts, lent{off, data, x})
}

// Empty reports whether the read has put all bytes into its buffer.
func (l *Loan) Empty() bool { return len(l.parts) == 0 }

// Parts returns the bytes of the read at off whose buffer is p, in order. They must not be changed.
func (l *Loan) Parts(off int64, p []byte) (parts [][]byte) {
	slices.SortFunc(l.parts, func(a, b lent) int { return cmp.Compare(a.off, b.off) })
	at := 0
	for _, part := range l.parts {
		begin := int(part.off - off)
		parts = append(parts, p[at:begin], part.data)
		at = begin + len(part.data)
	}
	return append(parts, p[at:])
}

// Return ends the use of the parts, and empties l.
func (l *Loan) Return() {
	if l == nil || l.Empty() {
		return
	}
	l.ahead.mu.Lock()
	defer l.ahead.mu.Unlock()
	for _, part := range l.parts {
		part.from.leaveLocked()
	}
	l.parts = nil
}
