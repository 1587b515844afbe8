package control

import (
	"context"
	"slices"
	"strconv"
	"time"

	"dfs/net/clock"
	"dfs/sched/plane"
)

const (
	diesWithin = 2 * time.Second // a killed process closes its connections a moment before it ends
	diesLook   = 50 * time.Millisecond
)

// Attach ties tasks to a process of this machine, usually the one that shows their output.
type Attach struct {
	IDs []string `json:"ids"` // whole ids
	PID int      `json:"pid"`
}

// attach cancels tasks if their client is killed. The client keeps this request open while it shows the tasks' output,
// and attach blocks until the request ends. That also happens if the client withdraws the request, or if the sidecar
// shuts down. So attach then watches process a.PID for diesWithin, and cancels the unfinished tasks only if the process
// dies.
func (t *tasks) attach(ctx context.Context, a Attach) (Done, error) {
	start := started(a.PID)
	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endWithin)
	defer cancel()
	left := slices.DeleteFunc(a.IDs, func(id string) bool { return t.hasEnded(ctx, id) })
	for late := time.Now().Add(diesWithin); len(left) > 0 && started(a.PID) == start; {
		if time.Now().After(late) || !clock.Sleep(ctx, diesLook) {
			return Done{Schema: Schema}, nil
		}
	}
	for _, id := range slices.Backward(left) { // the last one first, so that waiting tasks of an array do not start
		if _, err := t.cancel(ctx, TaskName{ID: id, Now: true}); err != nil && !t.hasEnded(ctx, id) {
			t.log.logger.Warn("cannot cancel the task of a killed process", "task", id, "pid", a.PID, "err", err)
		}
	}
	return Done{Schema: Schema}, nil
}

// hasEnded reports whether this replica knows that a task has ended.
func (t *tasks) hasEnded(ctx context.Context, id string) bool {
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return true // there is no such task
	}
	r, _, err := t.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: n}, false)
	return err == nil && first(r.Tasks).State.Ended()
}
