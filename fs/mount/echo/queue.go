package echo

import (
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

// queueMax is the number of events that may wait. They take about 25 MB.
const queueMax = 1 << 16

// A flood lasts while floodEvents have arrived within the last floodWindow.
const floodEvents, floodWindow = 200, time.Second

// queuedEvent is a change of one name, or the joined changes of one inode's bytes and attributes.
type queuedEvent struct {
	ino      meta.Ino
	typ      meta.InodeType
	from, to meta.NameInDir // both are zero for changes of the inode

	// Queue.mu guards these.
	latest latestInodeChange
	done   bool

	// Only the Replayer uses these.
	failedTries     int       // that have failed
	lastTry         time.Time // when it was last left for another try
	notifiedChanges int       // latestInodeChange.changes at its last ATTRIB
	busySince       time.Time // when it was first refused as Busy
	countedAsGap    bool      // it has been counted as a gap for that
}

func (e *queuedEvent) isNameEvent() bool { return e.from.Dir != 0 || e.to.Dir != 0 }

// latestInodeChange is the part of an event that further changes of the inode replace.
type latestInodeChange struct {
	index      uint64 // in the log
	at         time.Time
	changes    int
	writer     FileWriterSessions // zero: no CLOSE_WRITE is due
	wroteBytes bool               // the writer has changed bytes, and not just given the file a name
}

// pendingName is the state of a name that has events.
type pendingName struct {
	eventCount  int
	wasLookedUp bool
	dirLookups  DirLookupTimesByThread
}

// Queue has the events that wait for their replay, in the order of the log. It never blocks, and is safe for concurrent
// use. It takes no events until its Replayer runs. The exported methods of a nil Queue do nothing.
type Queue struct {
	wake chan struct{}

	mu              sync.Mutex
	isAccepting     bool
	events          []*queuedEvent
	byInode         map[meta.Ino]*queuedEvent
	nameEventCounts map[meta.Ino]int // the events of each inode's names
	names           map[meta.NameInDir]pendingName
	addedCount      int                    // events since the start
	arrivalTimes    [floodEvents]time.Time // of the latest events, as a ring
	hasLostEvents   bool                   // events are missing since the last call of pendingEvents
}

// NewQueue returns an empty Queue.
func NewQueue() *Queue {
	return &Queue{
		wake:            make(chan struct{}, 1),
		byInode:         map[meta.Ino]*queuedEvent{},
		nameEventCounts: map[meta.Ino]int{},
		names:           map[meta.NameInDir]pendingName{},
	}
}

// Add queues the events of another mount's change. Call it before any request can see that change.
func (q *Queue) Add(c *meta.Change) {
	if q == nil || len(c.Events) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.isAccepting {
		return
	}

	now := time.Now()
	for _, e := range c.Events {
		switch e.Kind {
		case meta.EventChange:
			q.inodeChangeLocked(e.Ino, e.Type, c.Index, now).changes++
		case meta.EventReplace: // the rename that follows tells of it
		default:
			q.appendLocked(&queuedEvent{
				ino:  e.Ino,
				typ:  e.Type,
				from: e.From,
				to:   e.To,
				latest: latestInodeChange{
					index:  c.Index,
					at:     now,
					writer: FileWriterSessions{Session: c.Session, Others: true},
				},
			})
		}
	}

	for _, d := range c.Data {
		if e := q.byInode[d.Ino]; e != nil && e.latest.index == c.Index {
			e.latest.noteWrite(c.Session)
		}
	}
}

func (c *latestInodeChange) noteWrite(session uint64) {
	c.writer = FileWriterSessions{
		Session: session,
		Others:  c.wroteBytes && c.writer != FileWriterSessions{Session: session},
	}
	c.wroteBytes = true
}

// inodeChangeLocked returns the event state of an inode, for the caller to add to.
func (q *Queue) inodeChangeLocked(ino meta.Ino, typ meta.InodeType, index uint64, now time.Time) *latestInodeChange {
	e := q.byInode[ino]
	if e == nil {
		e = &queuedEvent{ino: ino, typ: typ}
		q.appendLocked(e)
	}
	e.latest.index = max(e.latest.index, index)
	e.latest.at = now
	clock.Wake(q.wake)
	return &e.latest
}

func (q *Queue) appendLocked(e *queuedEvent) {
	clock.Wake(q.wake)

	// The ring keeps the times of the last floodEvents arrivals, so its oldest one tells whether there is a flood.
	q.arrivalTimes[q.addedCount%floodEvents] = time.Now()
	q.addedCount++
	if len(q.events) >= queueMax {
		q.hasLostEvents = true
		return
	}

	q.events = append(q.events, e)
	if e.isNameEvent() {
		q.countNameEventLocked(e, 1)
	} else {
		q.byInode[e.ino] = e
	}
}

func (q *Queue) countNameEventLocked(e *queuedEvent, delta int) {
	q.nameEventCounts[e.ino] += delta
	if q.nameEventCounts[e.ino] == 0 {
		delete(q.nameEventCounts, e.ino)
	}

	for _, entry := range []meta.NameInDir{e.from, e.to} {
		n := q.names[entry]
		n.eventCount += delta
		if n.eventCount == 0 || entry.Dir == 0 {
			delete(q.names, entry)
		} else {
			q.names[entry] = n
		}
	}
}

// noteCreated makes a CLOSE_WRITE due for a file that has got CREATE. Importers wait for it, also if the file was
// written elsewhere or without a name.
func (q *Queue) noteCreated(ino meta.Ino, creation latestInodeChange) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byInode[ino] == nil {
		q.inodeChangeLocked(ino, meta.File, creation.index, creation.at)
	}
	if e := q.byInode[ino]; e != nil && !e.latest.wroteBytes {
		e.latest.writer = creation.writer
	}
}

// NoteLoss notes that events are missing.
func (q *Queue) NoteLoss() {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.hasLostEvents = q.hasLostEvents || q.isAccepting
	clock.Wake(q.wake)
}

// IsNamePending reports whether a name waits for an event, and whether the kernel has looked it up meanwhile.
func (q *Queue) IsNamePending(entry meta.NameInDir) (pending, lookedUp bool) {
	if q == nil {
		return false, false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	n, pending := q.names[entry]
	return pending, n.wasLookedUp
}

// NoteLookup notes the reply to a look-up. If the name waits for an event, the kernel must not cache it.
func (q *Queue) NoteLookup(entry meta.NameInDir) (waits bool) {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	n, waits := q.names[entry]
	if waits {
		q.names[entry] = pendingName{n.eventCount, true, n.dirLookups}
	}
	return waits
}

func (q *Queue) startAccepting(lost bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isAccepting = true
	q.hasLostEvents = lost
}

// pendingEvents returns the events, and whether some were lost since its last call.
func (q *Queue) pendingEvents() (events []*queuedEvent, lost bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.events = slices.DeleteFunc(q.events, func(e *queuedEvent) bool { return e.done })
	lost, q.hasLostEvents = q.hasLostEvents, false
	return slices.Clone(q.events), lost
}

func (q *Queue) stateOf(e *queuedEvent) latestInodeChange {
	q.mu.Lock()
	defer q.mu.Unlock()
	return e.latest
}

// awaitsName reports whether an event of one of the inode's names waits.
func (q *Queue) awaitsName(ino meta.Ino) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.nameEventCounts[ino] > 0
}

// floodEnd returns when the flood ends if no further event arrives. Without a flood, that is in the past.
func (q *Queue) floodEnd() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.arrivalTimes[q.addedCount%floodEvents].Add(floodWindow)
}

// finish removes an event, unless its state differs from the handled one.
func (q *Queue) finish(e *queuedEvent, handled latestInodeChange) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e.done = e.latest == handled
	switch {
	case !e.done:
	case e.isNameEvent():
		q.countNameEventLocked(e, -1)
	default:
		delete(q.byInode, e.ino)
	}
}
