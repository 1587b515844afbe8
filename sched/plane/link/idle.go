package link

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/cluster/machine"
	"dfs/net/clock"
	"dfs/sched/plane"
)

// Rester is a Daemon that lets a sidecar without tasks sleep.
type Rester interface {
	// ReportWhileIdle is ReportCapacity for as long as the call lasts. Meanwhile the daemon measures the load and the
	// free memory itself. ReportWhileIdle returns when ctx ends, the connection breaks, or tasks may have changed. The
	// last makes the report of a hung sidecar expire as soon as it matters.
	ReportWhileIdle(ctx context.Context, w plane.Report) error
}

var _ Rester = (*Remote)(nil)

// ReportWhileIdle implements Rester.
func (r *Remote) ReportWhileIdle(ctx context.Context, report plane.Report) error {
	_, _, err := r.post(ctx, "/rest", plane.EncodeReport(report))
	return err
}

// LastReport is the daemon's record of its sidecar's capacity. The zero value works. Safe for concurrent use.
type LastReport struct {
	mu         sync.Mutex
	report     plane.Report
	reportedAt time.Duration // by clock.Boot
	idleCalls  int           // calls of Rest
	meter      Meter
}

// Set implements Daemon.ReportCapacity.
func (l *LastReport) Set(report plane.Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report = report
	l.reportedAt = clock.Boot()
}

// Rest implements Rester.ReportWhileIdle for a daemon whose changes come from hub.
func (l *LastReport) Rest(ctx context.Context, report plane.Report, hub *Hub) error {
	l.mu.Lock()
	l.report = report
	l.idleCalls++
	l.meter.Restart()
	l.mu.Unlock()

	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.reportedAt = clock.Boot()
		l.idleCalls--
	}()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sawFirstCall := false // the first call always gets nil
	return hub.Follow(ctx, func(topics []string) {
		if sawFirstCall && (topics == nil || slices.Contains(topics, plane.TopicTasks)) {
			cancel()
		}
		sawFirstCall = true
	})
}

// Get returns the report, or the zero value if it has expired.
func (l *LastReport) Get() plane.Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.idleCalls > 0 && l.meter.isDue():
		l.report.OtherLoad = l.meter.OtherLoad(0)
		l.report.Memory = machine.MemoryFree()
	case l.idleCalls == 0 && clock.Boot()-l.reportedAt > ReportTTL:
		return plane.Report{}
	}
	return l.report
}
