package control

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"dfs/net/cluster"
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

// findUnlessConfidential is called before another peer may read a task's output or send it input. It returns an error
// if the task is confidential, which means that its data must stay on the peer that submitted it. An unknown task is an
// error too.
func findUnlessConfidential(ctx context.Context, log stateClient, op string, task uint64) (plane.Task, error) {
	r, _, err := log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: task}, false)
	if err == nil && firstTask(r.Tasks).Private != "" {
		err = fault.New(op, fault.Refused, "task %d is confidential", task)
	}
	return firstTask(r.Tasks), err
}

// senderParameter is the part of a relayed request's URL in which this peer's daemon names the sending peer.
const senderParameter = "sender"

type senderKey struct{}

// withSender returns the context of r for senderOf.
func withSender(r *http.Request) context.Context {
	sender, _ := cluster.ParsePeerID(r.URL.Query().Get(senderParameter))
	return context.WithValue(r.Context(), senderKey{}, sender)
}

// senderOf returns the peer that has sent a relayed request, or zero.
func senderOf(ctx context.Context) cluster.PeerID {
	sender, _ := ctx.Value(senderKey{}).(cluster.PeerID)
	return sender
}
