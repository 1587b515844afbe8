package control

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"dfs/net/clock"
	"dfs/net/localrpc"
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

// attach cancels tasks if their client is killed. The client keeps this request open while it shows the tasks' output.
// An interim answer tells it that it is being watched.
func (t *tasks) attach(w http.ResponseWriter, r *http.Request) {
	var a Attach
	if _, err := localrpc.Read(w, r, "plane", askMax, &a); err != nil {
		localrpc.Refuse(w, err)
		return
	}
	start := started(a.PID)
	w.WriteHeader(http.StatusContinue)
	<-r.Context().Done()
	t.cancelIfKilled(r.Context(), a, start)
	localrpc.Answer(w, Done{Schema: Schema}, nil)
}

// cancelIfKilled cancels the unfinished tasks if process a.PID dies within diesWithin. The end of its request proves
// nothing: the client may have withdrawn it, or the sidecar may be shutting down.
func (t *tasks) cancelIfKilled(ctx context.Context, a Attach, start string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endWithin)
	defer cancel()
	left := slices.DeleteFunc(a.IDs, func(id string) bool { return t.hasEnded(ctx, id) })
	for late := time.Now().Add(diesWithin); len(left) > 0 && started(a.PID) == start; {
		if time.Now().After(late) || !clock.Sleep(ctx, diesLook) {
			return
		}
	}
	for _, id := range slices.Backward(left) { // the last one first, so that waiting tasks of an array do not start
		if _, err := t.cancel(ctx, TaskName{ID: id, Now: true}); err != nil && !t.hasEnded(ctx, id) {
			t.log.logger.Warn("cannot cancel the task of a killed process", "task", id, "pid", a.PID, "err", err)
		}
	}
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
