package link

import (
	"time"

	"dfs/cluster/machine"
	"dfs/net/clock"
)

// Meter measures the CPU load that does not come from tasks. The zero value works.
type Meter struct {
	readAt, busy, taskTime time.Duration // time of the last reading, and its values
	load                   uint64
}

const (
	loadResolution   = 50                     // thousandths of a CPU: smaller changes are not reported
	meterIntervalMin = 500 * time.Millisecond // the kernel counts in steps of 10 ms, which distort a shorter interval
)

// Restart begins a new interval. No task may be running.
func (m *Meter) Restart() {
	m.readAt = clock.Boot()
	m.busy = machine.BusyTime()
	m.taskTime = 0
}

func (m *Meter) isDue() bool { return m.readAt == 0 || clock.Boot()-m.readAt >= meterIntervalMin }

// OtherLoad returns the CPU load that did not come from tasks since the last reading, in thousandths of a CPU. taskTime
// is the CPU time that the running tasks have used so far.
func (m *Meter) OtherLoad(taskTime time.Duration) uint64 {
	if !m.isDue() {
		return m.load
	}

	last := *m
	*m = Meter{readAt: clock.Boot(), busy: machine.BusyTime(), taskTime: taskTime}
	if last.readAt != 0 {
		used := m.busy - last.busy - max(0, m.taskTime-last.taskTime) // the time of an ended task counts as other work
		share := 1000 * max(0, used) / (m.readAt - last.readAt)
		m.load = uint64((share + loadResolution/2) / loadResolution * loadResolution)
	}
	return m.load
}
