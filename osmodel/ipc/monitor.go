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
	discipline      Discipline
	holder          string
	entryQueue      []string // wait to enter, for the first time or again
	urgentQueue     []string // Hoare: signallers that wait; they enter before the others, the last one first
	conditionQueues map[string][]string
}

// NewMonitor makes a free monitor.
func NewMonitor(discipline Discipline) *Monitor {
	return &Monitor{discipline: discipline, conditionQueues: map[string][]string{}}
}

// Inside returns the caller in the monitor, "" if it is free.
func (m *Monitor) Inside() string { return m.holder }

func (m *Monitor) isWaiting(who string) bool {
	if slices.Contains(m.entryQueue, who) || slices.Contains(m.urgentQueue, who) {
		return true
	}
	for _, c := range m.conditionQueues {
		if slices.Contains(c, who) {
			return true
		}
	}
	return false
}

// Enter enters the monitor, or waits. ErrDeadlock means that who is inside already.
func (m *Monitor) Enter(who string) (blocked bool, err error) {
	switch {
	case m.holder == who:
		return false, ErrDeadlock
	case m.isWaiting(who):
		return false, ErrWaiting
	case m.holder == "":
		m.holder = who
		return false, nil
	}
	m.entryQueue = append(m.entryQueue, who)
	return true, nil
}

// Leave leaves the monitor and lets the next caller in.
func (m *Monitor) Leave(who string) ([]Wake, error) {
	if m.holder != who {
		return nil, ErrNotOwner
	}
	return m.admitNext(), nil
}

func (m *Monitor) admitNext() []Wake {
	switch {
	case len(m.urgentQueue) > 0:
		m.holder = m.urgentQueue[len(m.urgentQueue)-1]
		m.urgentQueue = m.urgentQueue[:len(m.urgentQueue)-1]
	case len(m.entryQueue) > 0:
		m.holder = m.entryQueue[0]
		m.entryQueue = m.entryQueue[1:]
	default:
		m.holder = ""
		return nil
	}
	return []Wake{{Who: m.holder}}
}

// Wait leaves the monitor until condition is signalled. When who is inside again, a later call returns it among its
// wakes.
func (m *Monitor) Wait(who, condition string) ([]Wake, error) {
	if m.holder != who {
		return nil, ErrNotOwner
	}
	m.conditionQueues[condition] = append(m.conditionQueues[condition], who)
	return m.admitNext(), nil
}

// Signal ends the wait of one caller for condition; if there is none it does nothing. With Hoare the signaller then
// waits: blocked is true.
func (m *Monitor) Signal(who, condition string) (blocked bool, wakes []Wake, err error) {
	if m.holder != who {
		return false, nil, ErrNotOwner
	}
	waiting := m.conditionQueues[condition]
	if len(waiting) == 0 {
		return false, nil, nil
	}
	first := waiting[0]
	m.conditionQueues[condition] = waiting[1:]
	if m.discipline == Mesa {
		m.entryQueue = append(m.entryQueue, first)
		return false, nil, nil
	}
	m.urgentQueue = append(m.urgentQueue, who)
	m.holder = first
	return true, []Wake{{Who: first}}, nil
}

// Broadcast ends all waits for condition. A Hoare monitor has no broadcast: ErrInvalid.
func (m *Monitor) Broadcast(who, condition string) error {
	switch {
	case m.holder != who:
		return ErrNotOwner
	case m.discipline == Hoare:
		return ErrInvalid
	}
	m.entryQueue = append(m.entryQueue, m.conditionQueues[condition]...)
	delete(m.conditionQueues, condition)
	return nil
}
