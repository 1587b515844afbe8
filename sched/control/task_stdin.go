package control

import (
	"context"
	"net/http"
	"strconv"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/trust"
	"dfs/sched/worker"
)

// FeedAsk carries the next part of a task's standard input. The client must send a FeedAsk every few seconds, even
// without data. If the requests stop, the task's peer assumes that the client is gone, and ends the task.
type FeedAsk struct {
	ID string `json:"id"` // the whole id
	worker.Food
}

// Fed says how much of the input has arrived.
type Fed struct {
	Schema int    `json:"schema"`
	State  string `json:"state"` // of the task: only a running one accepts input
	Next   int64  `json:"next"`  // position of the next part
}

// forwardStdinRequest is a part of standard input on its way to another peer.
type forwardStdinRequest struct {
	Task uint64 `json:"task"`
	worker.StdinChunk
}

// stdinFeeder brings standard input to running tasks.
type stdinFeeder struct {
	log    stateClient
	topics *topicWatcher
	taskIO localTaskIO // nil: this peer runs no tasks
	trust  *trust.Client
	worker *worker.Worker // nil: this peer runs no tasks
}

func (f *stdinFeeder) registerRoutes(mux *http.ServeMux) {
	handleStdin(mux, "task/feed", f.feed)
	handleStdin(mux, link.SidecarVerb+"feed", func(ctx context.Context, req forwardStdinRequest) (int64, error) {
		if err := f.checkSender(ctx, req.Task); err != nil {
			return 0, err
		}
		return f.feedLocal(ctx, req)
	})
}

// checkSender returns an error unless the peer that has relayed a request may send input to the task.
func (f *stdinFeeder) checkSender(ctx context.Context, id uint64) error {
	task, err := findUnlessConfidential(ctx, f.log, "task feed", id)
	if err != nil || !task.NoSandbox || f.worker == nil {
		return err
	}
	return f.worker.CheckInputSender(ctx, senderOf(ctx))
}

// feedLocal gives a part to a task that runs on this peer.
func (f *stdinFeeder) feedLocal(ctx context.Context, req forwardStdinRequest) (int64, error) {
	if f.taskIO == nil {
		return 0, fault.New("task feed", fault.NotExist, "this peer runs no tasks")
	}
	waitCtx, cancel := context.WithTimeout(ctx, outputWaitMax/2)
	defer cancel()
	if err := f.checkOrigin(waitCtx, req); err != nil {
		return 0, err
	}
	return f.taskIO.Feed(waitCtx, req.Task, req.StdinChunk)
}

// feed forwards a part to the peer that runs the task. It waits up to outputWaitMax for the task to start and to read
// earlier parts.
func (f *stdinFeeder) feed(ctx context.Context, req FeedAsk) (doc Fed, err error) {
	id, err := strconv.ParseUint(req.ID, 10, 64)
	if err != nil {
		return doc, fault.New("task feed", fault.Invalid, "%q is not the id of a task", req.ID)
	}

	if registry := trustOf(ctx); registry != nil {
		endLoan, err := registry.Lend(ctx, forwardStdinRequest{id, req.Food}.mark())
		if err != nil {
			return doc, err
		}
		defer endLoan()
	}

	waitCtx, cancel := context.WithTimeout(ctx, outputWaitMax)
	defer cancel()
	err = f.topics.waitUntil(waitCtx, plane.TopicTask(id), func(waitCtx context.Context) (bool, error) {
		for {
			r, _, err := f.log.Ask(waitCtx, plane.Ask{What: plane.AskTask, Number: id}, false)
			if err != nil {
				return false, err
			}

			t := r.Tasks[0]
			doc = Fed{Schema: Schema, State: t.State.String(), Next: req.From}
			if t.State != plane.TaskRunning {
				return t.State.Ended(), nil
			}

			// The transfer may outlast waitCtx. The daemon ends it if no bytes move.
			next, err := askRemote(ctx, f.log, t.Peer, "feed", forwardStdinRequest{t.ID, req.Food}, f.feedLocal)
			switch fault.KindOf(err) {
			case fault.NotExist, fault.Unreachable, fault.Timeout: // the task is starting, or its peer is not reachable
				if !clock.Sleep(waitCtx, noOutputDelay) {
					return false, nil
				}
				continue
			}
			doc.Next = next
			return true, err
		}
	})

	// A wait without progress is no error. The client sends the part again.
	if fault.KindOf(err) == fault.Timeout {
		err = nil
	}
	return doc, err
}
