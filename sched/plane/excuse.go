package plane

import "dfs/net/wire"

// The key of an excused session.
//
//	03 'J' session
const keyExcused = 'J'

// WorkerHome returns the Session.Home of the sessions under which a peer runs tasks.
func WorkerHome(peer string) string { return "tasks:" + peer }

// Excuse announces that the peer of a session stops, reloads or sleeps. The attempts that the session loses from now on
// do not count towards LostMax, which exists for programs that crash their machines. The error is fault.Stale if the
// session has ended.
type Excuse struct{ Session uint64 }

func (o *Excuse) fields(f *wire.FieldCodec) { wire.Uints(f, &o.Session) }
func (*Excuse) check() error                { return nil }

func (o *Excuse) apply(m *stateMutator) (Result, error) {
	if _, err := m.loadSession(o.Session); err != nil {
		return Result{}, err
	}
	m.save(key(keyExcused, o.Session), o)
	m.deleteExtensions(o.Session)
	return Result{}, nil
}

func (m *stateMutator) isExcused(session uint64) bool {
	return m.load(key(keyExcused, session), &Excuse{})
}
