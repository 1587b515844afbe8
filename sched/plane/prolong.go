package plane

import "dfs/net/wire"

// Prolong renews a session like Renew, and raises its TTL. It never lowers the TTL, because its holder may rely on the
// result of a newer op. Result: Count is the TTL, or Gone has the session.
type Prolong struct {
	Session uint64
	TTL     int64
}

func (o *Prolong) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.Session)
	wire.Ints(f, &o.TTL)
}
func (o *Prolong) check() error { return checkTTL("session", o.TTL) }

func (o *Prolong) apply(m *stateMutator) (Result, error) {
	var s Session
	if !m.load(key(keySession, o.Session), &s) {
		return Result{Gone: []uint64{o.Session}}, nil
	}
	s.TTL = max(s.TTL, o.TTL)
	m.save(key(keySession, s.ID), &s)
	m.armAlarm(Alarm{ID: s.ID, After: s.TTL})
	m.recordRenewal(&s)
	return Result{Count: s.TTL}, nil
}
