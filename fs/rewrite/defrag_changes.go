package rewrite

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"dfs/cluster/state"
	"dfs/fs/meta"
)

// changedMax limits the windows that Changes remembers, to about 10 MiB.
const changedMax = 1 << 18

// Changes remembers the windows that may be fragmented, so that Defragment need not walk over the whole drive. These
// are the windows that have got pieces since the last walk began, and those that the walk found fragmented. The zero
// value knows nothing, so the next walk covers everything. It is safe for concurrent use.
type Changes struct {
	mu      sync.Mutex
	windows map[fileWindow]struct{} // nil: any window may be fragmented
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
	for _, change := range e.Changes {
		what, ok := change.What.(*meta.Change)
		if !ok {
			continue
		}
		for _, added := range what.Added {
			if added.Ino != meta.Striped {
				c.add(fileWindow{added.Ino, (added.Extent.End() - 1) / meta.WindowBytes * meta.WindowBytes})
			}
		}
	}
}

// Reset implements state.Subscriber.
func (c *Changes) Reset(uint64) { c.forget() }

func (c *Changes) add(w fileWindow) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.windows == nil || len(c.windows) >= changedMax {
		c.windows = nil
		return
	}
	c.windows[w] = struct{}{}
}

// forget makes the next walk cover everything.
func (c *Changes) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.windows = nil
}

// take begins a walk. It returns the windows that the walk must cover, in order, unless it must cover everything.
func (c *Changes) take() (windows []fileWindow, everything bool) {
	c.mu.Lock()
	taken := c.windows
	c.windows = map[fileWindow]struct{}{}
	c.mu.Unlock()
	return slices.SortedFunc(maps.Keys(taken), fileWindow.compare), taken == nil
}
