package control

import (
	"context"
	"net/http"
	"time"

	"dfs/net/clock"
	"dfs/net/localrpc"
)

const (
	exitWaitMax      = 2 * time.Second // a killed process closes its connections a moment before it ends
	exitPollInterval = 50 * time.Millisecond
)

// Attach ties tasks to a process of this machine, usually the one that shows their output.
type Attach struct {
	IDs []string `json:"ids"` // whole ids
	PID int      `json:"pid"`
}

// attach cancels tasks if their client is killed. The client keeps this request open while it shows the tasks' output.
// An interim answer tells it that it is being watched.
func (t *taskHandler) attach(w http.ResponseWriter, r *http.Request) {
	var req Attach
	if _, err := localrpc.ReadRequest(w, r, "plane", requestBytesMax, &req); err != nil {
		localrpc.WriteError(w, err)
		return
	}

	startStamp := processStartStamp(req.PID)
	w.WriteHeader(http.StatusContinue)
	<-r.Context().Done()
	t.cancelIfKilled(r.Context(), req, startStamp)
	localrpc.WriteReply(w, Done{Schema: Schema}, nil)
}

// cancelIfKilled cancels the unfinished tasks if process req.PID dies within exitWaitMax. The end of its request proves
// nothing: the client may have withdrawn it, or the sidecar may be shutting down.
func (t *taskHandler) cancelIfKilled(ctx context.Context, req Attach, startStamp string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if doc, err := t.listEnded(ctx, req.IDs, false); err == nil && len(doc.Tasks) == len(req.IDs) {
		return
	}
	for deadline := time.Now().Add(exitWaitMax); processStartStamp(req.PID) == startStamp; {
		if time.Now().After(deadline) || !clock.Sleep(ctx, exitPollInterval) {
			return
		}
	}
	if _, err := t.cancelAll(ctx, TaskSet{IDs: req.IDs}); err != nil {
		t.log.logger.Warn("cannot cancel the tasks of a killed process", "pid", req.PID, "err", err)
	}
}
