package echo

import (
	"time"

	"dfs/fs/meta"
)

// lookupLifetime is longer than even a starved thread needs from a look-up to the end of its call.
const lookupLifetime = time.Second

// DirLookupTimesByThread are the look-ups of a directory whose name waits for an event.
type DirLookupTimesByThread struct {
	Recent   map[uint32]time.Time // the latest one of each thread
	Stranger bool                 // /proc has hidden one of the threads, and so may hide its children
}

// NoteDirLookup notes such a look-up, before its reply.
func (q *Queue) NoteDirLookup(entry meta.NameInDir, thread uint32, hiddenThread bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, waits := q.names[entry]
	if !waits {
		return
	}
	n.dirLookups = DirLookupTimesByThread{n.dirLookups.recentLookups(), n.dirLookups.Stranger || hiddenThread}
	n.dirLookups.Recent[thread] = time.Now()
	q.names[entry] = n
}

// DirLookups returns the look-ups of a name.
func (q *Queue) DirLookups(entry meta.NameInDir) DirLookupTimesByThread {
	q.mu.Lock()
	defer q.mu.Unlock()
	v := q.names[entry].dirLookups
	return DirLookupTimesByThread{v.recentLookups(), v.Stranger}
}

func (l DirLookupTimesByThread) recentLookups() map[uint32]time.Time {
	recent := map[uint32]time.Time{}
	for thread, at := range l.Recent {
		if time.Since(at) < lookupLifetime {
			recent[thread] = at
		}
	}
	return recent
}
