package plane

import (
	"cmp"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// Keys of sessions that wait for a message of named senders:
//
//	03 'l' name 00 session
const keyListener = 'l'

// Listener is a session that waits for a message of a queue, and has said where the message can come from. The possible
// sources are the processes that it names, and the processes that hold a message of the queue and may give it back. One
// message is enough, so the session is deadlocked only if all these processes are deadlocked. A session that accepts
// messages from anybody is not a Listener, because no graph can show that nobody will send.
type Listener struct {
	Queue   string
	Session uint64
	Ask     uint64
	From    []string // processes of the wait-for graph; in an answer also those that hold a message of the queue
	Open    bool     // of an answer: the session can go on, whatever they do
}

func (l *Listener) fields(f *wire.FieldCodec) {
	wire.String(f, &l.Queue, NameMax)
	wire.Uints(f, &l.Session)
	wire.Uints(f, &l.Ask)
	wire.List(f, &l.From, replyItemsMax, func(s *string) { wire.String(f, s, OwnerMax) })
	wire.Bools(f, &l.Open)
}

// Listen makes a session a Listener. It stays one until it receives a message from the queue, until it ends, or until a
// second Listen with the same Ask has Stop set. If the first Listen reaches the log after the second, it is refused
// with fault.Stale.
type Listen struct {
	Name         string
	Session, Ask uint64
	From         []string
	Stop         bool
}

func (o *Listen) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Session)
	wire.Uints(f, &o.Ask)
	wire.List(f, &o.From, SendersMax+1, func(s *string) { wire.String(f, s, OwnerMax) })
	wire.Bools(f, &o.Stop)
}

func (o *Listen) check() error {
	if len(o.From) > SendersMax {
		return limitError("queue", SendersMax, "senders that are waited for")
	}
	for _, name := range o.From {
		if err := checkName("queue", name); err != nil {
			return err
		}
	}
	return checkReference("queue", o.Name)
}

func (o *Listen) apply(m *stateMutator) (Result, error) {
	if o.Stop {
		if nameErr := checkName("queue", o.Name); nameErr != nil {
			if _, err := m.loadQueue(o.Name); err != nil {
				return Result{}, nameErr // earlier releases refuse the op, so it must change nothing
			}
		}

		m.recordCancelledWait(o.Session, o.Ask)
		var l Listener
		if m.load(key(keyListener, o.Name, nameTerminator, o.Session), &l) && l.Ask == o.Ask {
			m.endListen(o.Name, o.Session)
		}
		return Result{}, nil
	}

	if _, err := m.loadQueue(o.Name); err != nil {
		return Result{}, err
	}

	s, err := m.loadSession(o.Session)
	if err != nil {
		return Result{}, err
	}
	if slices.Contains(s.CancelledWaits, o.Ask) {
		return Result{}, fault.New("queue", fault.Stale, "the wait for a message of %s was taken back", o.Name)
	}

	if err := m.addOwned(o.Session, keyListener, o.Name); err != nil {
		return Result{}, err
	}
	m.save(key(keyListener, o.Name, nameTerminator, o.Session), &Listener{
		Queue:   o.Name,
		Session: o.Session,
		Ask:     o.Ask,
		From:    o.From,
	})
	return Result{}, nil
}

// endListen ends the wait of a session for a message, if there is one.
func (m *stateMutator) endListen(queue string, session uint64) {
	m.removeOwned(session, keyListener, queue)
	m.delete(key(keyListener, queue, nameTerminator, session))
}

// listeners returns the sessions that wait for named senders, with everything that may end their wait.
func (v View) listeners(sessions []Session) (listeners []Listener, err error) {
	err = forEachRecord(v.reader, key(keyListener), nil, replyItemsMax, func(l *Listener) bool {
		listeners = append(listeners, *l)
		return true
	})
	for i := range listeners {
		if err == nil {
			err = v.addHolders(&listeners[i], sessions)
		}
	}
	return listeners, err
}

// addHolders adds the processes that hold a message of the queue, because they may give it back. A message that no
// session holds comes back by itself.
func (v View) addHolders(l *Listener, sessions []Session) error {
	var q Queue
	exists, err := loadRecord(v.reader, key(keyQueue, l.Queue), &q)
	if err != nil {
		return err
	}

	l.Open = !exists || q.Ready > 0
	if l.Open {
		return nil
	}

	inFlight, err := v.InFlight(q, answerItemsMax+1)
	l.Open = len(inFlight) > answerItemsMax
	if l.Open {
		return err // there are too many to list
	}

	for _, msg := range inFlight {
		i, known := slices.BinarySearchFunc(sessions, msg.Holder, func(s Session, id uint64) int {
			return cmp.Compare(s.ID, id)
		})
		if !known {
			l.Open = true
			break
		}
		if name := sessions[i].Process(); !slices.Contains(l.From, name) {
			l.From = append(l.From, name)
		}
	}
	return err
}
