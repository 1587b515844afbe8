package echo

import (
	"time"

	"dfs/fs/meta"
)

// visitFor is longer than even a starved thread needs from a look-up to the end of its call.
const visitFor = time.Second

// Visits are the look-ups of a directory whose name waits for an event.
type Visits struct {
	Recent   map[uint32]time.Time // the latest one of each thread
	Stranger bool                 // /proc has hidden one of the threads, and so may hide its children
}

// Visit notes such a look-up, before its reply.
func (q *Queue) Visit(entry meta.Entry, thread uint32, stranger bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, waits := q.names[entry]
	if !waits {
		return
	}
	n.visits = Visits{n.visits.recent(), n.visits.Stranger || stranger}
	n.visits.Recent[thread] = time.Now()
	q.names[entry] = n
}

// Visits returns the look-ups of a name.
func (q *Queue) Visits(entry meta.Entry) Visits {
	q.mu.Lock()
	defer q.mu.Unlock()
	v := q.names[entry].visits
	return Visits{v.recent(), v.Stranger}
}

func (v Visits) recent() map[uint32]time.Time {
	recent := map[uint32]time.Time{}
	for thread, at := range v.Recent {
		if time.Since(at) < visitFor {
			recent[thread] = at
		}
	}
	return recent
}
