// Package watch reports the creates, changes, renames and removals that programs make on any machine.
//
// Every peer applies every change, so watching needs no messages and ends no delegation. An EventRing keeps the latest
// events as the log gives them, with inode numbers. It costs the goroutine that applies the log no read. Paths and
// rights are found only when somebody asks: a Filter begins with the newest state, and takes back the later events.
package watch

import (
	"sort"
	"sync"

	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/clock"
)

// RingCapacity is the number of events in a full EventRing. They take about 7 MB with names of usual length.
const RingCapacity = 1 << 16

// LoggedEvent is an event with the index of its log entry.
type LoggedEvent struct {
	meta.FileChangeEvent
	Index uint64
}

// EventRing has the latest events. It is safe for concurrent use. Call Reset before the first entry.
type EventRing struct {
	mu       sync.Mutex
	events   []LoggedEvent
	oldest   int    // position in events
	lostUpTo uint64 // entries up to this index may have had events that are not here
	added    clock.ChangeBroadcaster
}

var _ state.Subscriber = (*EventRing)(nil)

// Applied implements state.Subscriber.
func (r *EventRing) Applied(a state.AppliedEntry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range a.Changes {
		change, ok := c.What.(*meta.Change)
		if !ok || len(change.Events) == 0 {
			continue
		}
		for _, e := range change.Events {
			if len(r.events) < RingCapacity {
				r.events = append(r.events, LoggedEvent{e, a.Index})
				continue
			}
			r.lostUpTo = r.events[r.oldest].Index
			r.events[r.oldest] = LoggedEvent{e, a.Index}
			r.oldest = (r.oldest + 1) % RingCapacity
		}
		r.added.Send()
	}
}

// Reset implements state.Subscriber.
func (r *EventRing) Reset(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = nil
	r.oldest = 0
	r.lostUpTo = index
	r.added.Send()
}

// Added returns a channel that is closed at the next event or Reset.
func (r *EventRing) Added() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.added.C()
}

// Between returns the events of the entries from first to last, which must be applied. If some may be missing, it
// returns none and false.
func (r *EventRing) Between(first, last uint64) (list []LoggedEvent, complete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if first <= r.lostUpTo {
		return nil, false
	}
	for _, part := range [][]LoggedEvent{r.events[r.oldest:], r.events[:r.oldest]} {
		from := sort.Search(len(part), func(i int) bool { return part[i].Index >= first })
		end := sort.Search(len(part), func(i int) bool { return part[i].Index > last })
		list = append(list, part[from:max(from, end)]...)
	}
	return list, true
}
