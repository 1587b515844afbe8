package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/net/clock"
	"dfs/sched/plane"
)

const (
	// ReloadGraceMax limits the time between TERM and KILL before a reload.
	ReloadGraceMax = time.Minute
	pauseLength    = 15 * time.Second // of PauseTaking; enough for a reload to begin
)

// Verbs of the sidecar's socket that prepare a reload. They have no request.
const (
	StopForReloadVerb  = "worker/stop"
	PauseTakingVerb    = "worker/pause"
	ResumeTakingVerb   = "worker/resume"
	BeginHandoverVerb  = "worker/handover"
	CancelHandoverVerb = "worker/handover/cancel"
)

// StopForReload ends all attempts, and waits for their programs. Unlike a shutdown, it honours a task's own grace.
// The worker takes no tasks afterwards.
func (w *Worker) StopForReload(ctx context.Context) {
	w.announceShutdown(ctx)

	w.mu.Lock()
	w.isReloading = true
	attempts := slices.Collect(maps.Values(w.attempts))
	longest := time.Duration(0)
	for _, a := range attempts {
		grace := shutdownGrace
		if a.grace != nil {
			grace = min(*a.grace, ReloadGraceMax)
		}
		a.grace = &grace
		longest = max(longest, grace)
	}
	w.endAttemptsLocked(true)
	w.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, longest+time.Second)
	defer cancel()
	for _, a := range attempts {
		for !a.isDone() && !a.reportingFinish.Load() && ctx.Err() == nil { // the report may wait for the cluster
			clock.Sleep(ctx, stepPauseMin)
		}
	}
}

// PauseTaking lets the worker take only the children of its attempts for some seconds, and names the jobs that it still
// has. The pause ends by itself, so a caller that dies leaves nothing behind.
func (w *Worker) PauseTaking() (jobs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pausedUntil = w.clock() + pauseLength
	return w.jobNamesLocked()
}

// ResumeTaking ends the pause of PauseTaking.
func (w *Worker) ResumeTaking() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pausedUntil = 0
	w.requestStep()
}

func (w *Worker) isPaused() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.clock() < w.pausedUntil
}

func (w *Worker) takesNothing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isReloading || w.inHandoverLocked()
}

// childrenOfAttempts returns the ready tasks that the attempts of a peer have spawned, and may be waiting for.
func childrenOfAttempts(reply plane.Reply, peer string) []plane.Ready {
	isParent := map[uint64]bool{}
	for _, a := range reply.Attempts {
		if a.Peer == peer && a.PID != 0 {
			isParent[a.PID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(reply.Work), func(t plane.Ready) bool { return !isParent[t.Parent] })
}

// jobNamesLocked names the attempts whose end is not in the log yet, oldest first.
func (w *Worker) jobNamesLocked() (names []string) {
	for _, token := range slices.Sorted(maps.Keys(w.attempts)) {
		a := w.attempts[token]
		switch {
		case a.isDone():
		case !a.launched:
			names = append(names, fmt.Sprint(a.ID))
		case a.repeatable:
			names = append(names, fmt.Sprintf("%d (%s)", a.ID, a.name))
		default:
			names = append(names, fmt.Sprintf("%d (%s; cannot start again)", a.ID, a.name))
		}
	}
	return names
}
