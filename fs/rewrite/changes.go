package rewrite

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/state"
	"dfs/fs/meta"
)

const (
	changedMax = 1 << 18 // limits the windows and the files that Changes remembers, to about 10 MiB each
	// A file's pack or stripe becomes sparse through changes of other files, and only a walk over everything finds it.
	// Such a walk is due when there are so few extents for each change of shared blocks.
	extentsPerShare = 256
	everythingAfter = 24 * time.Hour // it is also due after this time, if anything has changed
)

// Changes remembers where Defragment and Convert may find work, so that they need not walk over the whole drive. These
// are the places that have changed since the last walk began, and those where that walk has left work. The zero value
// knows nothing, so the next walks cover everything. It is safe for concurrent use.
type Changes struct {
	windows places[fileWindow] // that may be fragmented
	files   places[meta.Ino]   // that may not be stored as their layouts ask
	shares  atomic.Uint64      // changes of shared blocks since Convert has covered everything
}

var _ state.Subscriber = (*Changes)(nil)

// fileWindow is the window of a file that begins at off.
type fileWindow struct {
	ino meta.Ino
	off int64
}

func (w fileWindow) compare(o fileWindow) int {
	return cmp.Or(cmp.Compare(w.ino, o.ino), cmp.Compare(w.off, o.off))
}

// Applied implements state.Subscriber.
func (c *Changes) Applied(e state.Applied) {
	for _, k := range e.Keys {
		if ino, is := meta.InodeOfKey(k); is {
			c.files.add(ino)
		} else if meta.IsShareKey(k) {
			c.shares.Add(1)
		}
	}
	for _, change := range e.Changes {
		switch what := change.What.(type) {
		case *state.Facts:
			if what.Level > 0 || what.DataKeys {
				c.files.forget()
			}
		case *meta.Change:
			for _, added := range what.Added {
				if added.Ino != meta.Striped {
					c.windows.add(fileWindow{added.Ino, (added.Extent.End() - 1) / meta.WindowBytes * meta.WindowBytes})
				}
			}
		}
	}
}

// Reset implements state.Subscriber.
func (c *Changes) Reset(uint64) {
	c.windows.forget()
	c.files.forget()
}

// takeFiles begins a walk of Convert over a drive with so many extents. Its results are those of take.
func (c *Changes) takeFiles(extents uint64) (files []meta.Ino, everything bool) {
	if n := c.shares.Load(); n > 0 && n*extentsPerShare >= extents {
		c.files.forget()
	}
	if files, everything = c.files.take(cmp.Compare[meta.Ino]); everything {
		c.shares.Store(0)
	}
	return files, everything
}

// places is the set of places that the next walk must cover.
type places[P comparable] struct {
	mu    sync.Mutex
	set   map[P]struct{} // nil: everything
	whole time.Time      // beginning of the last walk over everything
	moved bool           // places have changed since then
}

func (s *places[P]) add(p P) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.set == nil || len(s.set) >= changedMax {
		s.set = nil
		return
	}
	s.set[p] = struct{}{}
}

// forget makes the next walk cover everything.
func (s *places[P]) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.set = nil
}

// take begins a walk. It returns the places that the walk must cover, in order, unless it must cover everything.
func (s *places[P]) take(compare func(a, b P) int) (list []P, everything bool) {
	s.mu.Lock()
	taken := s.set
	s.set = map[P]struct{}{}
	s.moved = s.moved || len(taken) > 0
	if everything = taken == nil || s.moved && time.Since(s.whole) >= everythingAfter; everything {
		s.whole, s.moved, taken = time.Now(), false, nil
	}
	s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(taken), compare), everything
}
