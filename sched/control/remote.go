package control

import (
	"context"
	"encoding/json"
	"time"

	"dfs/cluster/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

// attempts gives access to the input, output and programs of this peer's tasks. *worker.Worker implements it.
type attempts interface {
	Read(ctx context.Context, task, attempt uint64, from int64) (ps []worker.Piece, next int64, ended bool, err error)
	Feed(ctx context.Context, task uint64, x worker.StdinChunk) (next int64, err error)
	Signal(ctx context.Context, task uint64, name string, grace *time.Duration) error
}

// askRemote sends a request to the sidecar of peer. If peer is this peer, askRemote calls local instead.
func askRemote[A, D any](ctx context.Context, log planeLog, peer, verb string, a A,
	local func(context.Context, A) (D, error)) (doc D, err error) {
	if peer == log.Self() {
		return local(ctx, a)
	}
	ask, err := json.Marshal(a)
	if err != nil {
		return doc, fault.Because("task "+verb, fault.Invalid, err)
	}
	answer, err := log.Relay(ctx, peer, link.SidecarVerb+verb, ask)
	if err == nil {
		err = json.Unmarshal(answer, &doc)
	}
	return doc, err
}

// checkNotConfidential guards requests from other peers for the input or output of a task. It returns an error if the
// task is confidential, or if this peer does not know the task.
func checkNotConfidential(ctx context.Context, log planeLog, op string, task uint64) error {
	r, _, err := log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: task}, false)
	if err == nil && first(r.Tasks).Private != "" {
		err = fault.New(op, fault.Refused, "task %d is confidential", task)
	}
	return err
}
