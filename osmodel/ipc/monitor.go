package ipc

import "slices"

// Discipline is the effect of a signal in a monitor.
type Discipline uint8

// The disciplines.
const (
	// the signaller goes on; the signalled caller enters again later and must check its condition again
	Mesa  Discipline = iota
	Hoare            // the signalled caller runs at once, so its condition still holds; the signaller waits
)

// Monitor is a lock with conditions. One caller at a time is inside.
type Monitor struct {
	discipline Discipline
	inside     string
	entry      []string // wait to enter, for the first time or again
	urgent     []string // Hoare: signallers that wait; they enter before the others, the last one first
	conditions map[string][]string
}

// NewMonitor makes a free monitor.
func NewMonitor(discipline Discipline) *Monitor {
	return &Monitor{discipline: discipline, conditions: map[string][]string{}}
}

// Inside returns the caller in the monitor, "" if it is free.
func (m *Monitor) Inside() string { return m.inside }

func (m *Monitor) isWaiting(who string) bool {
	if slices.Contains(m.entry, who) || slices.Contains(m.urgent, who) {
		return true
	}
	for _, c := range m.conditions {
		if slices.Contains(c, who) {
			return true
		}
	}
	return false
}

// Enter enters the monitor, or waits. ErrDeadlock means that who is inside already.
func (m *Monitor) Enter(who string) (blocked bool, err error) {
	switch {
	case m.inside == who:
		return false, ErrDeadlock
	case m.isWaiting(who):
		return false, ErrWaiting
	case m.inside == "":
		m.inside = who
		return false, nil
	}
	m.entry = append(m.entry, who)
	return true, nil
}

// Leave leaves the monitor and lets the next caller in.
func (m *Monitor) Leave(who string) ([]Wake, error) {
	if m.inside != who {
		return nil, ErrNotOwner
	}
	return m.admitNext(), nil
}

func (m *Monitor) admitNext() []Wake {
	switch {
	case len(m.urgent) > 0:
		m.inside = m.urgent[len(m.urgent)-1]
		m.urgent = m.urgent[:len(m.urgent)-1]
	case len(m.entry) > 0:
		m.inside = m.entry[0]
		m.entry = m.entry[1:]
	default:
		m.inside = ""
		return nil
	}
	return []Wake{{Who: m.inside}}
}

// Wait leaves the monitor until condition is signalled. When who is inside again, a later call returns it among its
// wakes.
func (m *Monitor) Wait(who, condition string) ([]Wake, error) {
	if m.inside != who {
		return nil, ErrNotOwner
	}
	m.conditions[condition] = append(m.conditions[condition], who)
	return m.admitNext(), nil
}

// Signal ends the wait of one caller for condition; if there is none it does nothing. With Hoare the signaller then
// waits: blocked is true.
func (m *Monitor) Signal(who, condition string) (blocked bool, wakes []Wake, err error) {
	if m.inside != who {
		return false, nil, ErrNotOwner
	}
	waiting := m.conditions[condition]
	if len(waiting) == 0 {
		return false, nil, nil
	}
	first := waiting[0]
	m.conditions[condition] = waiting[1:]
	if m.discipline == Mesa {
		m.entry = append(m.entry, first)
		return false, nil, nil
	}
	m.urgent = append(m.urgent, who)
	m.inside = first
	return true, []Wake{{Who: first}}, nil
}

// Broadcast ends all waits for condition. A Hoare monitor has no broadcast: ErrInvalid.
func (m *Monitor) Broadcast(who, condition string) error {
	switch {
	case m.inside != who:
		return ErrNotOwner
	case m.discipline == Hoare:
		return ErrInvalid
	}
	m.entry = append(m.entry, m.conditions[condition]...)
	delete(m.conditions, condition)
	return nil
}
