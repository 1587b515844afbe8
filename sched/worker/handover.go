package worker

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/sched/plane/link"
)

// A reload that replaces only the daemon is an announced outage. Before it, every running attempt gets an extension,
// however young it is. Unlike a higher TTL, extensions end with the next renewal, so a later crash is noticed as early
// as ever.

const (
	// HandoverMax is how long attempts wait for the next daemon.
	HandoverMax = time.Minute

	handoverRenewalWait = 4 * time.Second // for the renewal that carries the extensions
)

// handoverState is the part of a Worker that concerns a daemon's orderly replacement.
type handoverState struct {
	until     time.Duration // the handover is under way before this time
	oldDaemon int64         // as in link.MountHealth; 0: its mount was not known to be sound
}

func (w *Worker) inHandoverLocked() bool { return w.clock() < w.handover.until }

// BeginHandover prepares the attempts for the replacement of the daemon. The worker takes no tasks until EndHandover.
func (w *Worker) BeginHandover(ctx context.Context) {
	w.mu.Lock()
	began := w.clock()
	w.handover = handoverState{until: began + 2*HandoverMax}
	w.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, handoverRenewalWait)
	defer cancel()
	for !w.confirmHandover(began) && clock.Sleep(ctx, stepPauseMin) {
	}
}

// confirmHandover reports whether the attempts have got their extensions since began.
func (w *Worker) confirmHandover(began time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.attempts) == 0 {
		return true
	}
	if w.renewedAt <= began || w.outage.lapsed {
		return false
	}
	w.handover.oldDaemon = w.outage.mountBefore.Daemon
	return true
}

// EndHandover is called when the next daemon answers. It waits until the session is safe again, because the attempts
// are judged by the rules of a handover until then. The end of ctx ends the handover at once.
func (w *Worker) EndHandover(ctx context.Context) {
	began := w.clock()
	for w.handoverAwaitsRenewal(began) && clock.Sleep(ctx, stepPauseMin) {
	}

	w.mu.Lock()
	w.handover = handoverState{}
	w.mu.Unlock()
	w.requestStep()
}

func (w *Worker) handoverAwaitsRenewal(since time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	isRenewed := w.renewedAt > since && !w.outage.lapsed
	return w.inHandoverLocked() && w.session != 0 && !isRenewed
}

// mountChangedLocked reports whether the mount has failed a call or lost its daemon since the last renewal before the
// outage. A daemon that has handed the mount over has lost nothing, and the next one counts its failures from zero.
func (w *Worker) mountChangedLocked(now link.MountHealth) bool {
	before := w.outage.mountBefore
	if now.Daemon != before.Daemon && w.inHandoverLocked() && w.handover.oldDaemon != 0 {
		return now.Failures != 0
	}
	return now.Daemon != before.Daemon || now.Failures != before.Failures
}
