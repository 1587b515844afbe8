package watch

import (
	"sync"

	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/clock"
)

// TouchedInodes collects the inodes whose entries, attributes or maps have changed, for one follower that reads them
// again. Unlike an EventRing it also has the changes that programs do not see, such as data that was rewritten into
// stripes. It is safe for concurrent use. The zero value collects nothing until Follow.
type TouchedInodes struct {
	mu         sync.Mutex
	wake       chan<- struct{} // nil: nobody follows
	inos       map[meta.Ino]struct{}
	overflowed bool // any inode may have changed
}

var _ state.Subscriber = (*TouchedInodes)(nil)

// Follow begins to collect, and wakes the channel after each change. nil ends that.
func (t *TouchedInodes) Follow(wake chan<- struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wake = wake
}

// Applied implements state.Subscriber.
func (t *TouchedInodes) Applied(a state.AppliedEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.wake == nil {
		return
	}
	for _, c := range a.Changes {
		change, ok := c.What.(*meta.Change)
		if !ok {
			continue
		}
		t.addLocked(change.Attrs...)
		t.addLocked(change.Remapped...)
		for _, d := range change.Data {
			t.addLocked(d.Ino)
		}
		for _, n := range change.Names {
			t.addLocked(n.Dir)
		}
		clock.Wake(t.wake)
	}
}

func (t *TouchedInodes) addLocked(inos ...meta.Ino) {
	t.overflowed = t.overflowed || len(t.inos) >= RingCapacity
	if t.overflowed {
		return
	}
	if t.inos == nil {
		t.inos = map[meta.Ino]struct{}{}
	}
	for _, ino := range inos {
		t.inos[ino] = struct{}{}
	}
}

// Reset implements state.Subscriber.
func (t *TouchedInodes) Reset(uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.overflowed = true
	clock.Wake(t.wake)
}

// Take returns the inodes that were touched since the last call. If they were more than RingCapacity, or are not known,
// all is true. A view that is opened after the call has their changes.
func (t *TouchedInodes) Take() (inos map[meta.Ino]struct{}, all bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	inos, all = t.inos, t.overflowed
	t.inos = nil
	t.overflowed = false
	return inos, all
}
