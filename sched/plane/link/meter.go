package link

import (
	"time"

	"dfs/cluster/machine"
	"dfs/net/clock"
)

// Meter measures the CPU load that does not come from tasks. The zero value works.
type Meter struct {
	readAt, busyTime, taskTime time.Duration // time of the last reading, and its values
	lastLoad                   uint64
}

const (
	loadResolution   = 50                     // thousandths of a CPU: smaller changes are not reported
	meterIntervalMin = 500 * time.Millisecond // the kernel counts in steps of 10 ms, which distort a shorter interval
)

// Restart begins a new interval. No task may be running.
func (m *Meter) Restart() {
	m.readAt = clock.Boot()
	m.busyTime = machine.BusyTime()
	m.taskTime = 0
}

func (m *Meter) isDue() bool { return m.readAt == 0 || clock.Boot()-m.readAt >= meterIntervalMin }

// OtherLoad returns the CPU load that did not come from tasks since the last reading, in thousandths of a CPU. taskTime
// is the CPU time that the running tasks have used so far.
func (m *Meter) OtherLoad(taskTime time.Duration) uint64 {
	if !m.isDue() {
		return m.lastLoad
	}

	previous := *m
	*m = Meter{readAt: clock.Boot(), busyTime: machine.BusyTime(), taskTime: taskTime}
	if previous.readAt != 0 {
		// The time of an ended task counts as other work.
		otherTime := m.busyTime - previous.busyTime - max(0, m.taskTime-previous.taskTime)
		share := 1000 * max(0, otherTime) / (m.readAt - previous.readAt)
		m.lastLoad = uint64((share + loadResolution/2) / loadResolution * loadResolution)
	}
	return m.lastLoad
}
