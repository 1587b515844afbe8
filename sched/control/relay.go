package control

import (
	"context"
	"encoding/json"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

// localTaskIO reads the output of the tasks on this peer, and sends them standard input and signals. *worker.Worker
// implements it.
type localTaskIO interface {
	ReadPart(ctx context.Context, task, attempt uint64, from, limit int64) (
		pieces []worker.Piece, next int64, ended bool, err error)
	ReadEnd(task, attempt uint64, from, limit int64) int64
	Feed(ctx context.Context, task uint64, chunk worker.StdinChunk) (next int64, err error)
	Signal(ctx context.Context, task uint64, name string, grace *time.Duration) error
}

// askRemote sends req to the sidecar of the named peer, and returns the answer. If the name is this peer's
// own, askRemote sends nothing and calls the function serveHere.
func askRemote[A, D any](ctx context.Context, log stateClient, peer, verb string, req A,
	serveHere func(context.Context, A) (D, error)) (doc D, err error) {
	if peer == log.Self() {
		return serveHere(ctx, req)
	}

	ask, err := json.Marshal(req)
	if err != nil {
		return doc, fault.WrapKind("task "+verb, fault.Invalid, err)
	}

	answer, err := log.Relay(ctx, peer, link.SidecarVerb+verb, ask)
	if err == nil {
		err = json.Unmarshal(answer, &doc)
	}
	return doc, err
}

// jsonOutputFetcher fetches output with Relay, which every link.State has.
type jsonOutputFetcher struct{ log link.State }

// FetchOutput implements link.OutputFetcher.
func (f jsonOutputFetcher) FetchOutput(ctx context.Context, peer string, ask []byte, _ int64) ([]byte, error) {
	return f.log.Relay(ctx, peer, link.OutputVerb, ask)
}

// checkNotConfidential is called before another peer may read a task's output or send it input. It returns an error if
// the task is confidential, which means that its data must stay on the peer that submitted it. An unknown task is an
// error too.
func checkNotConfidential(ctx context.Context, log stateClient, op string, task uint64) error {
	r, _, err := log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: task}, false)
	if err == nil && firstTask(r.Tasks).Private != "" {
		err = fault.New(op, fault.Refused, "task %d is confidential", task)
	}
	return err
}
