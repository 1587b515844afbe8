package plane

import (
	"encoding/binary"
	"slices"
	"time"

	"dfs/net/fault"
	"dfs/net/wire"
)

// Session represents a client, and lasts as long as it is renewed. When the session ends, the log releases everything
// that the client holds: permits, messages, claims, keys and tasks.
type Session struct {
	ID             uint64
	TTL            int64    // nanoseconds without a renewal after which it ends
	Owner          string   // the process of the client; sessions with one owner are one process in the wait-for graph
	Home           string   // the peer whose sidecar renews it; "": none
	Owned          uint64   // number of things that it holds
	CancelledWaits []uint64 // its newest cancelled waits, which are refused if they arrive late
}

func (s *Session) fields(f *wire.FieldCodec) {
	wire.Uints(f, &s.ID)
	wire.Ints(f, &s.TTL)
	wire.String(f, &s.Owner, OwnerMax)
	wire.String(f, &s.Home, OwnerMax)
	wire.Uints(f, &s.Owned)
	wire.List(f, &s.CancelledWaits, cancelledWaitsMax, func(v *uint64) { wire.Uints(f, v) })
}

// Process returns the name of the process in the wait-for graph.
func (s Session) Process() string {
	if s.Owner != "" {
		return s.Owner
	}
	return sessionName(s.ID)
}

// Open opens a session. Result: ID.
type Open struct {
	TTL   int64
	Owner string
	Home  string
}

func (o *Open) fields(f *wire.FieldCodec) {
	wire.Ints(f, &o.TTL)
	wire.String(f, &o.Owner, OwnerMax)
	wire.String(f, &o.Home, OwnerMax)
}

func (o *Open) check() error {
	for _, name := range []string{o.Owner, o.Home} {
		if name != "" {
			if err := checkName("session", name); err != nil {
				return err
			}
		}
	}
	return checkTTL("session", o.TTL)
}

func (o *Open) apply(m *stateMutator) (Result, error) {
	c := m.counters()
	if c.Sessions >= SessionsMax {
		return Result{}, limitError("session", SessionsMax, "sessions")
	}
	c.Sessions++
	s := Session{ID: m.nextToken(), TTL: o.TTL, Owner: o.Owner, Home: o.Home}
	m.save(key(keySession, s.ID), &s)
	m.armAlarm(Alarm{ID: s.ID, After: s.TTL})
	return Result{ID: s.ID}, nil
}

// Renew renews sessions. Result: Gone has those that have ended.
type Renew struct{ Sessions []uint64 }

func (o *Renew) fields(f *wire.FieldCodec) {
	wire.List(f, &o.Sessions, idsPerOpMax, func(v *uint64) { wire.Uints(f, v) })
}
func (*Renew) check() error { return nil }

func (o *Renew) apply(m *stateMutator) (Result, error) { return m.renewSessions(o.Sessions, 0), nil }

// RenewFor is like Renew, but the sessions last at least Time. Their TTLs stay, and count again from the next Renew.
type RenewFor struct {
	Renew
	Time int64
}

func (o *RenewFor) fields(f *wire.FieldCodec) {
	o.Renew.fields(f)
	wire.Ints(f, &o.Time)
}
func (o *RenewFor) check() error { return checkTTL("session", o.Time) }

func (o *RenewFor) apply(m *stateMutator) (Result, error) {
	return m.renewSessions(o.Sessions, o.Time), nil
}

func (m *stateMutator) renewSessions(ids []uint64, atLeast int64) (res Result) {
	for _, id := range ids {
		var s Session
		if m.load(key(keySession, id), &s) {
			m.armAlarm(Alarm{ID: id, After: max(s.TTL, atLeast)})
			m.recordRenewal(&s)
		} else {
			res.Gone = append(res.Gone, id)
		}
	}
	return res
}

// Close ends a session. If it has ended already, nothing happens.
type Close struct{ Session uint64 }

func (o *Close) fields(f *wire.FieldCodec) { wire.Uints(f, &o.Session) }
func (*Close) check() error                { return nil }

func (o *Close) apply(m *stateMutator) (Result, error) {
	m.endSession(o.Session)
	return Result{}, nil
}

// loadSession returns a session, or fault.Stale if the session has ended. (fault.Ended is reserved for sessions of
// daemons.)
func (m *stateMutator) loadSession(id uint64) (Session, error) {
	var s Session
	if !m.load(key(keySession, id), &s) {
		return s, fault.New("plane", fault.Stale, "session %d has ended", id)
	}
	return s, nil
}

// recordCancelledWait records a cancelled wait in its session, so that the Wait op is refused if it arrives late.
func (m *stateMutator) recordCancelledWait(id, waitID uint64) {
	var s Session
	if !m.load(key(keySession, id), &s) {
		return
	}
	s.CancelledWaits = append(s.CancelledWaits, waitID)
	s.CancelledWaits = s.CancelledWaits[max(0, len(s.CancelledWaits)-cancelledWaitsMax):]
	m.save(key(keySession, id), &s)
}

// addOwned notes that a session holds something. Its errors are of kind fault.Stale or fault.Quota.
func (m *stateMutator) addOwned(id uint64, kind byte, name string) error {
	s, err := m.loadSession(id)
	if err != nil {
		return err
	}

	k := key(keyOwned, id, kind, name)
	if _, ok, err := m.tx.Get(k); err != nil || ok {
		return err
	}
	if s.Owned >= OwnedMax {
		return limitError("session", OwnedMax, "things of one session")
	}

	s.Owned++
	m.save(key(keySession, id), &s)
	m.putRaw(k, nil)
	return nil
}

// removeOwned is the opposite of addOwned. Nothing happens if the session has ended, or does not hold this.
func (m *stateMutator) removeOwned(id uint64, kind byte, name string) {
	k := key(keyOwned, id, kind, name)
	_, ok, err := m.tx.Get(k)
	if err != nil {
		m.fail(err)
	}
	var s Session
	if !ok || !m.load(key(keySession, id), &s) {
		return
	}

	s.Owned--
	m.save(key(keySession, id), &s)
	m.delete(k)
}

// endSession releases everything that a session holds.
func (m *stateMutator) endSession(id uint64) {
	var s Session
	if !m.load(key(keySession, id), &s) {
		return
	}

	prefix := key(keyOwned, id)
	ownedKeys, _ := m.scanKeys(prefix, nil, OwnedMax)
	m.delete(key(keySession, id))
	m.deleteExtensions(id)
	m.disarmAlarm(id)
	m.counters().Sessions--

	var boundKeys []string
	for _, k := range ownedKeys {
		m.delete(k)
		switch kind, name := k[len(prefix)], string(k[len(prefix)+1:]); kind {
		case keyEntry:
			boundKeys = append(boundKeys, name)
		case keySemaphore:
			m.leaveSemaphore(name, id)
		case keyInFlight:
			queueEnd := len(name) - 9
			m.requeueMessage(name[:queueEnd], binary.BigEndian.Uint64([]byte(name[queueEnd+1:])))
		case keyQueue:
			m.unsubscribe(name, id)
		case keyListener:
			m.delete(key(keyListener, name, nameTerminator, id))
		case keyBank:
			m.leaveBank(name)
		case keyTask:
			m.loseTask(binary.BigEndian.Uint64([]byte(name)))
		case keyProcess:
			m.endNodeProcesses(name)
		}
	}

	// loseTask reads the renewal and the excuse, so they are deleted only now.
	m.deleteRenewal(&s)
	if m.isExcused(id) {
		m.delete(key(keyExcused, id))
	}
	m.deleteSessionKeys(boundKeys)
	slices.Sort(m.change.Topics)
}

// nanos returns a time in the form that ops have.
func nanos(d time.Duration) int64 { return int64(d) }
