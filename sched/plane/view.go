package plane

import (
	"encoding/binary"

	"dfs/net/fault"
	"dfs/osmodel/kv"
)

// View answers questions about the state as of one index. It is as safe for concurrent use as its reader.
type View struct{ reader stateReader }

// NewView returns the state in r. The caller closes r.
func NewView(r stateReader) View { return View{r} }

// Stopped reports whether the plane has stopped, and why.
func (v View) Stopped() (why string, stopped bool, err error) { return stopReason(v.reader) }

// Get returns an entry of the shared memory.
func (v View) Get(k string) (e kv.Entry, ok bool, err error) {
	var o ownedEntry
	ok, err = loadRecord(v.reader, key(keyEntry, k), &o)
	return kv.Entry(o.kvEntry), ok, err
}

// List returns at most limit entries whose keys start with prefix and come after the given key, in order.
func (v View) List(prefix, after string, limit int) (entries []kv.Entry, err error) {
	from := key(keyEntry, after)
	if after != "" {
		from = append(from, 0)
	}
	err = forEachRecord(v.reader, key(keyEntry, prefix), from, limit, func(e *ownedEntry) bool {
		entries = append(entries, kv.Entry(e.kvEntry))
		return true
	})
	return entries, err
}

// Revision returns the newest revision of the shared memory.
func (v View) Revision() (uint64, error) {
	c, err := v.counters()
	return c.Revision, err
}

// Since returns the events of the given revision and later ones. Revisions are whole, and there is at least one; the
// list ends after about limit events or a number of bytes. fault.Stale: some of the events are removed.
func (v View) Since(from uint64, limit int) (events []kv.Event, err error) {
	c, err := v.counters()
	if err != nil {
		return nil, err
	}
	if from <= c.Compacted && c.Compacted > 0 {
		return nil, fault.New("kv watch", fault.Stale, "revision %d: the history begins at %d", from, c.Compacted+1)
	}

	size := 0
	limitReached := false
	err = forEachRecord(v.reader, key(keyEvent), key(keyEvent, from), noLimit, func(e *kvEvent) bool {
		if limitReached = limitReached || (len(events) > 0 && e.Modified != events[len(events)-1].Modified &&
			(len(events) >= limit || size > answerBytesMax)); limitReached {
			return false
		}
		size += len(e.Key) + len(e.Value)
		events = append(events, kv.Event(*e))
		return true
	})
	return events, err
}

// Session returns a session. Its error is of kind fault.NotExist.
func (v View) Session(id uint64) (s Session, err error) {
	return s, loadExisting(v.reader, key(keySession, id), &s, "session")
}

// Sessions returns all sessions, oldest first.
func (v View) Sessions() (sessions []Session, err error) {
	err = forEachRecord(v.reader, key(keySession), nil, SessionsMax, func(s *Session) bool {
		sessions = append(sessions, *s)
		return true
	})
	return sessions, err
}

// Alarms returns all alarms by id.
func (v View) Alarms() (alarms []Alarm, err error) {
	err = forEachRecord(v.reader, key(keyAlarm), nil, noLimit, func(a *Alarm) bool {
		alarms = append(alarms, *a)
		return true
	})
	return alarms, err
}

// Semaphore returns a semaphore. Its error is of kind fault.NotExist.
func (v View) Semaphore(name string) (s Semaphore, err error) {
	return s, loadExisting(v.reader, key(keySemaphore, name), &s, "semaphore "+name)
}

// Semaphores returns all semaphores by name.
func (v View) Semaphores() (semaphores []Semaphore, err error) {
	err = forEachRecord(v.reader, key(keySemaphore), nil, SemaphoresMax, func(s *Semaphore) bool {
		semaphores = append(semaphores, *s)
		return true
	})
	return semaphores, err
}

// Queue returns a queue. Its error is of kind fault.NotExist.
func (v View) Queue(name string) (q Queue, err error) {
	return q, loadExisting(v.reader, key(keyQueue, name), &q, "queue "+name)
}

// Queues returns all queues by name.
func (v View) Queues() (queues []Queue, err error) {
	err = forEachRecord(v.reader, key(keyQueue), nil, QueuesMax, func(q *Queue) bool {
		queues = append(queues, *q)
		return true
	})
	return queues, err
}

// Ready returns at most limit messages of a queue that any session may receive, in order.
func (v View) Ready(q Queue, limit int) (messages []Message, err error) {
	prefix := key(keyMessage, q.Name, nameTerminator, uint64(0))
	err = forEachRecord(v.reader, prefix, binary.BigEndian.AppendUint64(prefix[:len(prefix):len(prefix)], q.Low), limit,
		func(m *Message) bool {
			messages = append(messages, *m)
			return true
		})
	return messages, err
}

// InFlight returns at most limit received messages of a queue that are not settled.
func (v View) InFlight(q Queue, limit int) (messages []Message, err error) {
	err = forEachRecord(v.reader, key(keyInFlight, q.Name, nameTerminator), nil, limit, func(m *Message) bool {
		messages = append(messages, *m)
		return true
	})
	return messages, err
}

// HasCopy reports whether a session can receive a copy of a broadcast.
func (v View) HasCopy(queue string, session uint64) (has bool, err error) {
	err = forEachRecord(v.reader, key(keyMessage, queue, nameTerminator, session), nil, 1, func(*Message) bool {
		has = session != 0
		return true
	})
	return has, err
}

// Bank returns the bank.
func (v View) Bank() (b Bank, err error) {
	_, err = loadRecord(v.reader, key(keyBank), &b)
	return b, err
}

// Arena returns a simulated memory. Its error is of kind fault.NotExist.
func (v View) Arena(name string) (a Arena, err error) {
	return a, loadExisting(v.reader, key(keyArena, name), &a, "memory "+name)
}

// Arenas returns all simulated memories by name.
func (v View) Arenas() (arenas []Arena, err error) {
	err = forEachRecord(v.reader, key(keyArena), nil, ArenasMax, func(a *Arena) bool {
		arenas = append(arenas, *a)
		return true
	})
	return arenas, err
}

func (v View) counters() (c stateCounters, err error) {
	_, err = loadRecord(v.reader, countersKey, &c)
	return c, err
}

const noLimit = 1 << 30

// forEachRecord decodes at most limit values of the keys below prefix, starting at from (nil: at the first), until fn
// returns false.
func forEachRecord[T any, P interface {
	*T
	encodable
}](r stateReader, prefix, from []byte, limit int, fn func(P) bool) error {
	var decodeErr error
	err := r.Scan(prefix, from, func(_, v []byte) bool {
		if limit <= 0 {
			return false
		}
		limit--

		record := P(new(T))
		if decodeErr = decode(v, record); decodeErr != nil {
			decodeErr = fault.WrapKind("plane read", fault.Corrupt, decodeErr)
			return false
		}
		return fn(record)
	})
	if err != nil {
		return err
	}
	return decodeErr
}

func loadExisting(r stateReader, k []byte, m encodable, what string) error {
	ok, err := loadRecord(r, k, m)
	if err == nil && !ok {
		err = fault.New("plane", fault.NotExist, "%s", what)
	}
	return err
}
