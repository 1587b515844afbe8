package hook

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock"
)

// Events reach the hook through the daemon and the log. This file reports the failures that block that path. Its calls
// of the hook never wait for the data directory, whose disk may be dead or hang.

const (
	peerFailed = "peer failed" // the kind of the events that only this peer's hook gets

	stuckAfter         = 10 * time.Second // how long an event about a disk waits for the log
	silentAfter        = 2 * time.Minute  // a daemon is reported if it does not answer for this time
	firstAnswerTimeout = 15 * time.Minute // likewise before its first answer, because it may be rebuilding its state
	crashLoopThreshold = 3                // crashes in a row that count as a loop
	crashResetAfter    = time.Hour        // time without a crash that ends a row
)

// notifyFailure tells the hook of a failure of this peer, and reports whether that has succeeded.
func (n *AlertNotifier) notifyFailure(ctx context.Context, text string) bool {
	return n.target != "" && n.notify(ctx, admin.Event{
		Time:     time.Now().UTC(),
		Kind:     peerFailed,
		Severity: admin.SeverityError,
		Text:     text + "; next: read its log, and run dfsd doctor --data " + n.dataDir,
	})
}

func (n *AlertNotifier) peerName() string {
	host, _ := os.Hostname()
	return cmp.Or(n.configuredName, host)
}

// RecordCrash notes that the daemon has ended and will be restarted.
func (n *AlertNotifier) RecordCrash() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.lastCrash) > crashResetAfter {
		n.consecutiveCrashes = 0
	}
	n.consecutiveCrashes++
	n.lastCrash = time.Now()
	if n.consecutiveCrashes == crashLoopThreshold {
		n.crashLoopDue.Store(true)
	}
}

// watchDaemon reports crash loops, a silent daemon and stuck events about disks, until ctx ends. It counts ticks
// instead of reading the clock, so that a machine's sleep is no silence.
func (n *AlertNotifier) watchDaemon(ctx context.Context) {
	var poller sync.WaitGroup
	defer poller.Wait()
	answers := make(chan []admin.Event)
	poller.Go(func() { n.pollEvents(ctx, answers) }) // even the look-up of the socket can hang

	tick := time.NewTicker(pollInterval)
	defer tick.Stop()

	var waitTimes map[int64]time.Duration
	for silentFor, limit := time.Duration(0), firstAnswerTimeout; ; {
		select {
		case <-ctx.Done():
			return
		case events := <-answers:
			silentFor = 0
			limit = silentAfter
			waitTimes = n.notifyStuckEvents(ctx, events, waitTimes)
		case <-tick.C:
			if n.crashLoopDue.Swap(false) {
				n.notifyFailure(ctx, fmt.Sprintf("its daemon has crashed %d times, and is restarted again",
					crashLoopThreshold))
			}
			silentFor += pollInterval
			if silentFor == limit {
				n.notifyFailure(ctx, fmt.Sprintf("its daemon has not answered for %.0f minutes", limit.Minutes()))
			}
		}
	}
}

// pollEvents sends the daemon's events whenever it answers.
func (n *AlertNotifier) pollEvents(ctx context.Context, answers chan<- []admin.Event) {
	for clock.Sleep(ctx, pollInterval) {
		if doc, err := n.fetchEvents(ctx, 0); err == nil {
			select {
			case answers <- doc.Events:
			case <-ctx.Done():
			}
		}
	}
}

// notifyStuckEvents passes on the events about disks that deliverNewEvents has not reached in time. It takes and
// returns how long each has waited, by its time.
func (n *AlertNotifier) notifyStuckEvents(
	ctx context.Context, events []admin.Event, prevWaitTimes map[int64]time.Duration,
) map[int64]time.Duration {
	waitTimes := map[int64]time.Duration{}
	state := n.state.Load()
	for _, e := range events {
		if e.Kind != "disk" || (e.Number != 0 && (state == nil || e.Number <= state.Told)) {
			continue
		}
		eventTime := e.Time.UnixNano()
		waitTimes[eventTime] = prevWaitTimes[eventTime] + pollInterval
		if waitTimes[eventTime] == stuckAfter && n.claimEvent(e) {
			n.notify(ctx, e)
		}
	}
	return waitTimes
}

// claimEvent reports whether the caller is the first to pass on e. Both deliverNewEvents and watchDaemon pass on events
// about disks.
func (n *AlertNotifier) claimEvent(e admin.Event) bool {
	const remembered = 1024 // as many as the daemon lists
	if e.Kind != "disk" {
		return true
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.ContainsFunc(n.claimedDiskEvents, func(c admin.Event) bool {
		return c.Time.Equal(e.Time) && (c.Number == 0 || e.Number == 0 || c.Number == e.Number)
	}) {
		return false
	}
	n.claimedDiskEvents = append(n.claimedDiskEvents[max(0, len(n.claimedDiskEvents)-remembered):], e)
	return true
}
