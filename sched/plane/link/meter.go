package link

import (
	"time"

	"dfs/cluster/machine"
	"dfs/net/clock"
)

// Meter measures the CPU load that does not come from tasks. The zero value works.
type Meter struct {
	at, busy, own time.Duration // time of the last reading, and its values
	load          uint64
}

const (
	loadResolution   = 50                     // thousandths of a CPU: smaller changes are not reported
	meterIntervalMin = 500 * time.Millisecond // the kernel counts in steps of 10 ms, which distort a shorter interval
)

// Restart begins a new interval. No task may be running.
func (m *Meter) Restart() {
	m.at = clock.Boot()
	m.busy = machine.BusyTime()
	m.own = 0
}

func (m *Meter) isDue() bool { return m.at == 0 || clock.Boot()-m.at >= meterIntervalMin }

// OtherLoad returns the CPU load that did not come from tasks since the last reading, in thousandths of a CPU. own is
// the CPU time that the running tasks have used so far.
func (m *Meter) OtherLoad(own time.Duration) uint64 {
	if !m.isDue() {
		return m.load
	}

	last := *m
	*m = Meter{at: clock.Boot(), busy: machine.BusyTime(), own: own}
	if last.at != 0 {
		used := m.busy - last.busy - max(0, m.own-last.own) // the time of an ended task counts as other work
		share := 1000 * max(0, used) / (m.at - last.at)
		m.load = uint64((share + loadResolution/2) / loadResolution * loadResolution)
	}
	return m.load
}
