package worker

import (
	"context"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// EvictionReporter is a Process that the kernel may kill because the machine, and not the task, is out of memory.
type EvictionReporter interface {
	// WasEvicted reports whether the program failed for that reason. Call it after Wait.
	WasEvicted() bool
}

// loseIfEvicted reports an evicted attempt as lost, so that it costs the task no retry. It returns false if the caller
// must still report the end: also if the loss would end the task, because only a Finish op names the cause.
func (w *Worker) loseIfEvicted(ctx context.Context, a *localAttempt) bool {
	w.mu.Lock()
	reporter, ok := a.proc.(EvictionReporter)
	mayBeLost := a.mayBeLost
	w.mu.Unlock()
	if !ok || !mayBeLost || !reporter.WasEvicted() {
		return false
	}

	w.opts.Logger.Warn("the machine is out of memory, and the kernel has killed a task", "task", a.ID)
	for ctx.Err() == nil {
		opCtx, cancel := context.WithTimeout(ctx, opTimeout)
		_, err := w.opts.Daemon.Propose(opCtx, &plane.Lose{ID: a.ID, Token: a.Token})
		cancel()
		if kind := fault.KindOf(err); kind != fault.Unreachable && kind != fault.Timeout {
			return err == nil || kind == fault.Stale
		}
		clock.Sleep(ctx, retryDelay)
	}
	return false
}
