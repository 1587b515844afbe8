package fuse

import (
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/meta"
)

// The kernel asks for attributes with every listing. Programs such as find need only the names, and the attributes
// take a quarter of their time. The daemon cannot see whether a program uses attributes, because the kernel answers
// from its cache. So during a walk through many directories it leaves them out, until a file's attributes are asked
// for. A wrong guess costs a look-up for each name of one reply.

const (
	walkBegins = 32          // listings that make a walk
	walkRetry  = 1024        // listings with attributes after a wrong guess
	walkPause  = time.Second // without a listing; it ends a walk
)

// walks decides which listings begin without attributes. The zero value works. It is safe for concurrent use.
type walks struct {
	bare atomic.Bool // the last listing began without attributes

	mu   sync.Mutex
	last time.Time // of the last listing
	left int       // listings that still get attributes
}

// begin notes a new listing, and reports whether its first reply gets attributes.
func (w *walks) begin(now time.Time) (attributes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.last) > walkPause {
		w.left = walkBegins
	}
	attributes = w.left > 0
	w.last, w.left = now, max(w.left-1, 0)
	w.bare.Store(!attributes)
	return attributes
}

// asked notes that the kernel has asked for the attributes of an inode. Every walk needs those of directories.
func (w *walks) asked(of meta.Type) {
	if of == meta.Dir || !w.bare.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.left = walkRetry
	w.bare.Store(false)
}
