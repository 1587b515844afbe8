package worker

import (
	"time"

	"dfs/cluster/clock"
	"dfs/cluster/machine"
)

// meter measures the CPU load that does not come from tasks.
type meter struct {
	at, busy, own time.Duration // time of the last reading, and its values
}

const coarse = 50 // thousandths of a CPU: smaller changes are not reported

// otherLoad returns the CPU load that did not come from tasks since the last call, in thousandths of a CPU. own is the
// CPU time that the running tasks have used so far.
func (m *meter) otherLoad(own time.Duration) uint64 {
	last := *m
	*m = meter{at: clock.Boot(), busy: machine.BusyTime(), own: own}
	if last.at == 0 || m.at <= last.at {
		return 0
	}
	used := m.busy - last.busy - max(0, m.own-last.own) // the time of an ended task counts as other work
	share := 1000 * max(0, used) / (m.at - last.at)
	return uint64((share + coarse/2) / coarse * coarse)
}
