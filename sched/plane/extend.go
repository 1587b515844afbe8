package plane

import (
	"encoding/binary"
	"time"

	"dfs/net/wire"
)

// The key of a session's extensions.
//
//	03 'n' session
const keyExtensions = 'n'

// ExtensionsMax limits the attempts of one ExtendAttempts op.
const ExtensionsMax = idsPerOpMax

// overdueStep is the longest time between two alarms of an overdue session. A cancelled task ends at the next one.
const overdueStep = 10 * time.Second

// ExtendAttempts renews a session like Prolong, and lets some of its attempts outlast its TTL. If no renewal follows,
// the session is overdue: it loses each attempt when that attempt's extension is over, and ends with the last one. The
// next renewal of any kind replaces the extensions, and Excuse removes them. So a worker must not rely on them, and
// must read which attempts are left before it continues a program.
type ExtendAttempts struct {
	Prolong
	Extensions []Extension
}

// Extension is the time by which an attempt outlasts the TTL of its session.
type Extension struct {
	Token uint64
	Time  int64
}

func extensionsField(f *wire.FieldCodec, list *[]Extension) {
	wire.List(f, list, ExtensionsMax, func(e *Extension) {
		wire.Uints(f, &e.Token)
		wire.Ints(f, &e.Time)
	})
}

func (o *ExtendAttempts) fields(f *wire.FieldCodec) {
	o.Prolong.fields(f)
	extensionsField(f, &o.Extensions)
}

func (o *ExtendAttempts) apply(m *stateMutator) (Result, error) {
	res, err := o.Prolong.apply(m)
	if err == nil && len(res.Gone) == 0 {
		m.saveExtensions(o.Session, &sessionExtensions{Extensions: o.Extensions})
	}
	return res, err
}

// sessionExtensions is the record of the last ExtendAttempts op of a session.
type sessionExtensions struct {
	Stamp      uint64 // of the session's alarm; another renewal changes that, and so outdates this record
	Overdue    int64  // the time since the end of the TTL when that alarm rings
	Extensions []Extension
}

func (e *sessionExtensions) fields(f *wire.FieldCodec) {
	wire.Uints(f, &e.Stamp)
	wire.Ints(f, &e.Overdue)
	extensionsField(f, &e.Extensions)
}

// saveExtensions ties e to the present alarm of a session.
func (m *stateMutator) saveExtensions(session uint64, e *sessionExtensions) {
	var alarm Alarm
	m.load(key(keyAlarm, session), &alarm)
	e.Stamp = alarm.Stamp
	m.save(key(keyExtensions, session), e)
}

func (m *stateMutator) deleteExtensions(session uint64) {
	if m.load(key(keyExtensions, session), &sessionExtensions{}) {
		m.delete(key(keyExtensions, session))
	}
}

// expireSession is called when an alarm rings. If the alarm is that of a session, the session loses the attempts whose
// time is over. It ends unless an attempt is left.
func (m *stateMutator) expireSession(alarm Alarm) {
	var record sessionExtensions
	if !m.load(key(keyExtensions, alarm.ID), &record) || record.Stamp != alarm.Stamp {
		m.endSession(alarm.ID)
		return
	}

	timeLeft := map[uint64]int64{}
	for _, e := range record.Extensions {
		timeLeft[e.Token] = e.Time - record.Overdue
	}

	prefix := key(keyOwned, alarm.ID, byte(keyTask))
	ownedKeys, _ := m.scanKeys(prefix, nil, OwnedMax)
	step := nanos(overdueStep)
	anyLeft := false
	for _, k := range ownedKeys {
		var a Attempt
		id := binary.BigEndian.Uint64(k[len(prefix):])
		if !m.load(key(keyAttempt, id), &a) || a.Cancelled || timeLeft[a.Token] <= 0 {
			m.loseTask(id)
			continue
		}
		step = min(step, timeLeft[a.Token])
		anyLeft = true
	}
	if !anyLeft {
		m.endSession(alarm.ID)
		return
	}

	m.armAlarm(Alarm{ID: alarm.ID, After: step})
	record.Overdue += step
	m.saveExtensions(alarm.ID, &record)
}
