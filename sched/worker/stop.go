package worker

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// stopGrace is the default time between TERM and KILL.
const stopGrace = 10 * time.Second

// endAttemptLocked ends an attempt. A program that has not started is cancelled. A running program is stopped by
// stopProgramLocked.
func (w *Worker) endAttemptLocked(a *localAttempt) {
	if a.stopRequested {
		return
	}
	a.stopRequested = true
	if a.proc == nil {
		a.cancel()
		return
	}
	w.stopProgramLocked(a)
}

func (w *Worker) endAttempt(a *localAttempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endAttemptLocked(a)
}

// stopProgramLocked sends TERM to the program of an attempt. From now on the program runs even without a slot.
func (w *Worker) stopProgramLocked(a *localAttempt) {
	grace := stopGrace
	if a.grace != nil {
		grace = *a.grace
	}
	w.slots.letFinish(jobID(a.ID, a.Token))
	a.proc.Stop(grace)
}

// endAllAttempts ends all attempts when the worker shuts down.
func (w *Worker) endAllAttempts() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endAttemptsLocked(true)
}

// endAttemptsLocked ends the attempts so that other peers run their tasks. Those that may run only once are ended only
// with includeOnce.
func (w *Worker) endAttemptsLocked(includeOnce bool) {
	for _, a := range w.attempts {
		if !a.isDone() && (includeOnce || !a.atMostOnce) {
			a.givingBack = true
			w.endAttemptLocked(a)
		}
	}
}

// endIfDrained ends the attempts if this peer is being drained, except for running programs that may run only once.
// When the last program has ended, it closes the session, so that the unfinished tasks run elsewhere. It returns true
// while this peer must not take tasks: during the drain, and until the attempts that it has ended are gone.
func (w *Worker) endIfDrained(ctx context.Context, drained bool) bool {
	w.mu.Lock()
	if drained {
		w.endAttemptsLocked(false)
	}

	running := 0
	givingBack := false
	for _, a := range w.attempts {
		givingBack = givingBack || a.givingBack
		if !a.isDone() {
			running++
		}
	}
	w.mu.Unlock()

	if givingBack && running == 0 {
		w.closeSession(ctx)
		w.requestStep()
	}
	return drained || givingBack
}

func (w *Worker) isGivingBack(a *localAttempt) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return a.givingBack
}

// handOverTask lets other peers take the task of an attempt that the worker has ended. Closing the session does that,
// too, and remains if the op fails. But it would count an attempt that never started, and it waits for the last
// program.
func (w *Worker) handOverTask(ctx context.Context, a *localAttempt) {
	var op plane.Op
	w.mu.Lock()
	for _, other := range w.attempts {
		if !other.givingBack && !other.isDone() {
			op = &plane.Lose{ID: a.ID, Token: a.Token}
		}
	}
	if !a.launched {
		op = &plane.Finish{ID: a.ID, Token: a.Token, GiveBack: true}
	}
	w.mu.Unlock()

	for op != nil && ctx.Err() == nil {
		opCtx, cancel := context.WithTimeout(ctx, opTimeout)
		_, err := w.opts.Daemon.Propose(opCtx, op)
		cancel()
		if kind := fault.KindOf(err); kind != fault.Unreachable && kind != fault.Timeout {
			return
		}
		clock.Sleep(ctx, retryDelay)
	}
}

// Signal sends a signal, such as INT, to the program of a task. If grace is not nil, Signal ignores name: it sends
// TERM, and KILL after grace. The error is fault.NotExist if the task does not run on this peer.
func (w *Worker) Signal(_ context.Context, task uint64, name string, grace *time.Duration) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.attempts {
		if a.ID != task || a.isDone() || a.proc == nil {
			continue
		}
		if grace != nil {
			a.grace = grace
			a.stopRequested = true
			w.stopProgramLocked(a)
			return nil
		}
		if p, ok := a.proc.(Signaler); ok {
			return p.Signal(name)
		}
		return fault.New("signal", fault.Unsupported, "task %d receives none", task)
	}
	return fault.New("signal", fault.NotExist, "task %d does not run here", task)
}
