package hook

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock"
)

// This file repeats the warnings and errors that have not reached the hook. After a power cut, for example, the
// internet often comes back long after the peer.

const (
	retryDelayMin = 10 * time.Second // the pause doubles, and begins anew with each start
	retryDelayMax = time.Hour
	retriesMax    = 32 // they take a day. A count leaves out the time for which the machine is off
	alertsMax     = 100
)

// pendingAlert is an event that waits for another call.
type pendingAlert struct {
	Event   admin.Event `json:"event"`
	Retries int         `json:"retries"`

	retryDelay  time.Duration
	nextAttempt time.Time
}

// alertQueue is the list of waiting events, the oldest first.
type alertQueue struct {
	mu      sync.Mutex
	alerts  []*pendingAlert
	unsaved bool
}

// add appends an alert. A full list gives up its oldest warning, or else the new alert: first errors name the cause.
func (q *alertQueue) add(a pendingAlert) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a.retryDelay = retryDelayMin
	a.nextAttempt = time.Now().Add(retryDelayMin)
	q.alerts = append(q.alerts, &a)
	q.unsaved = true
	if len(q.alerts) > alertsMax {
		i := slices.IndexFunc(q.alerts, func(b *pendingAlert) bool {
			return b.Event.Severity != admin.SeverityError || b == &a
		})
		q.alerts = slices.Delete(q.alerts, i, i+1)
	}
}

func (q *alertQueue) dueAlerts() []*pendingAlert {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(q.alerts), func(a *pendingAlert) bool {
		return time.Now().Before(a.nextAttempt)
	})
}

// recordAttempt records a call, and reports whether it was the last one.
func (q *alertQueue) recordAttempt(a *pendingAlert, arrived bool) (last bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a.Retries++
	a.retryDelay = min(2*a.retryDelay, retryDelayMax)
	q.unsaved = true
	a.nextAttempt = time.Now().Add(a.retryDelay)
	if last = arrived || a.Retries >= retriesMax; last {
		q.alerts = slices.DeleteFunc(q.alerts, func(b *pendingAlert) bool { return b == a })
	}
	return last
}

func (q *alertQueue) hasUnsaved() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.unsaved
}

// takeSnapshot returns the list for hookFile.
func (q *alertQueue) takeSnapshot() (alerts []pendingAlert) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, a := range q.alerts {
		alerts = append(alerts, *a)
	}
	q.unsaved = false
	return alerts
}

// retryLoop repeats failed calls until ctx ends. It delays no new event, and never waits for the data directory.
func (n *AlertNotifier) retryLoop(ctx context.Context) {
	for clock.Sleep(ctx, pollInterval) {
		for _, a := range n.retryQueue.dueAlerts() {
			err := n.callHook(ctx, a.Event, nil)
			if err != nil && ctx.Err() != nil {
				return
			}
			if n.retryQueue.recordAttempt(a, err == nil) && err != nil {
				n.log.Warn("an event has not reached the hook for a day, and is discarded", "kind", a.Event.Kind,
					"text", a.Event.Text, "err", err)
			}
		}
	}
}

// saveAlerts writes hookFile if the waiting events have changed.
func (n *AlertNotifier) saveAlerts() error {
	if state := n.state.Load(); state != nil && n.retryQueue.hasUnsaved() {
		return n.saveState(*state)
	}
	return nil
}
