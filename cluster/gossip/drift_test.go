package gossip

import (
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

// Small changes of load and free space wait some rounds. All other changes count at once.
func TestSmallReportChangesAreDelayed(t *testing.T) {
	first := PeerSelfReport{
		Stored:   900e6,
		Capacity: 1000e6,
		Free:     1e9,
		Load:     0.5,
		Work:     TaskCapacity{Busy: 10, Memory: 1e9},
	}
	for name, c := range map[string]struct {
		change  func(*PeerSelfReport)
		delayed bool
	}{
		"drift": {func(r *PeerSelfReport) {
			r.Free = 999e6
			r.Capacity = 1000.1e6
			r.Load = 0.52
			r.Work.Busy = 30
			r.Work.Memory = 1001e6
		}, true},
		"free": {func(r *PeerSelfReport) { r.Free = 990e6 }, false},
		"room": {func(r *PeerSelfReport) { r.Capacity = 999e6 }, false},
		"kept": {func(r *PeerSelfReport) {
			r.Capacity = 1000.1e6
			r.Reserve = 0.1e6
		}, true},
		"lost":   {func(r *PeerSelfReport) { r.Reserve = 1e6 }, false},
		"load":   {func(r *PeerSelfReport) { r.Load = 0.6 }, false},
		"busy":   {func(r *PeerSelfReport) { r.Work.Busy = 100 }, false},
		"memory": {func(r *PeerSelfReport) { r.Work.Memory = 990e6 }, false},
		"stored": {func(r *PeerSelfReport) { r.Stored++ }, false},
	} {
		clocktest.Run(t, func(t *testing.T) {
			g := &Gossip{opts: Options{Refresh: time.Second}}
			next := first
			c.change(&next)
			g.SetReport(first)
			g.SetReport(next)
			if (g.report == first) != c.delayed {
				t.Errorf("%s: the report is %+v", name, g.report)
			}

			time.Sleep(driftRounds * time.Second)
			g.SetReport(next)
			if g.report != next {
				t.Errorf("%s: later the report is %+v", name, g.report)
			}
		})
	}
}
