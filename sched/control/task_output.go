package control

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

const (
	outputWithin     = 10 * time.Second       // longest wait for new output; then the answer is empty
	retrySoon        = 20 * time.Millisecond  // pause before asking again if the task's peer has no output yet
	retryUnreachable = 500 * time.Millisecond // pause before asking again if the task's peer does not answer
)

// OutputAsk asks for the output of a task. The fields Attempt and From say how far the caller has already read. If the
// task has begun another attempt since, the answer starts at the beginning of that attempt's output.
type OutputAsk struct {
	ID      string `json:"id"`
	Attempt uint64 `json:"attempt,omitempty"`
	From    int64  `json:"from,omitempty"`
	Now     bool   `json:"now,omitempty"` // answer at once, even if there is no new output
}

// Output is the next part of the output of a task.
type Output struct {
	Schema  int            `json:"schema"`
	Attempt uint64         `json:"attempt"`
	Peer    string         `json:"peer"`
	Pieces  []worker.Piece `json:"pieces"`
	Next    int64          `json:"next"`              // the value of From for the next request
	Missing string         `json:"missing,omitempty"` // why the output cannot be shown
	Task    *TaskInfo      `json:"task,omitempty"`    // set once the task has ended and all output was returned
}

// remoteOutputRequest asks a peer for the output of an attempt that runs or ran on that peer.
type remoteOutputRequest struct {
	Task    uint64 `json:"task"`
	Attempt uint64 `json:"attempt"`
	From    int64  `json:"from"`
	Now     bool   `json:"now"`
}

type remoteOutput struct {
	Pieces []worker.Piece `json:"pieces"`
	Next   int64          `json:"next"`
	Ended  bool           `json:"ended"`
}

// outputHandler serves requests for the output of tasks. The output is stored on the peer that ran the task. If that is
// another peer, this sidecar fetches the output from that peer's sidecar.
type outputHandler struct {
	log      stateClient
	topics   *topicWatcher
	tasks    taskFinder
	attempts localAttempts // nil: this peer runs no tasks
}

// taskFinder is the part of *tasks that outputs needs.
type taskFinder interface {
	find(ctx context.Context, id string) (plane.Task, error)
	describe(plane.Task) TaskInfo
}

func (o *outputHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "task/output", o.nextOutput)
	handle(mux, link.SidecarVerb+"output", func(ctx context.Context, a remoteOutputRequest) (remoteOutput, error) {
		if err := checkNotConfidential(ctx, o.log, "task output", a.Task); err != nil {
			return remoteOutput{}, err
		}
		return o.readLocal(ctx, a)
	})
}

// readLocal returns output of an attempt that runs or ran on this peer. If there is no new output, it waits for some,
// but for only half of outputWithin, so that the asking sidecar notices changes of the task.
func (o *outputHandler) readLocal(ctx context.Context, a remoteOutputRequest) (doc remoteOutput, err error) {
	if o.attempts == nil {
		return doc, fault.New("task output", fault.NotExist, "this peer runs no tasks")
	}

	bound, cancel := context.WithTimeout(ctx, outputWithin/2)
	defer cancel()
	if a.Now {
		cancel() // with an ended context, Read returns the available output without waiting
	}
	doc.Pieces, doc.Next, doc.Ended, err = o.attempts.Read(bound, a.Task, a.Attempt, a.From)
	return doc, err
}

// nextOutput serves "task/output". It returns the output that follows position a.From. If there is no such output yet,
// it waits for up to ten seconds (outputWithin). The client repeats the request, with From set to the Next field of the
// previous answer. The last answer has the field Task, which says how the task ended. By then the client has the whole
// output of the newest attempt.
func (o *outputHandler) nextOutput(ctx context.Context, a OutputAsk) (doc Output, err error) {
	t, err := o.findTask(ctx, a)
	if err != nil {
		return doc, err
	}

	if a.Now {
		doc, _, err = o.fetch(ctx, t, a)
		doc.Schema = Schema
		return doc, err
	}

	bound, cancel := context.WithTimeout(ctx, outputWithin)
	defer cancel()
	err = o.topics.waitUntil(bound, plane.TopicTask(t.ID), func(bound context.Context) (bool, error) {
		for {
			r, _, err := o.log.Ask(bound, plane.Ask{What: plane.AskTask, Number: t.ID}, false)
			if err != nil {
				return false, err
			}

			t = r.Tasks[0]
			var retryIn time.Duration
			// The transfer may outlast bound. The daemon ends it if no bytes move.
			if doc, retryIn, err = o.fetch(ctx, t, a); retryIn == 0 || err != nil {
				return doc.Task != nil || len(doc.Pieces) > 0, err
			}
			if !clock.Sleep(bound, retryIn) {
				return false, nil
			}
		}
	})

	if fault.KindOf(err) == fault.Timeout {
		err = nil
	}
	doc.Schema = Schema
	return doc, err
}

// findTask returns the task that the request names. A task that was submitted a moment ago may still be missing from
// this peer's copy of the state. So the lookup normally catches up with the leader first (o.tasks.find). But if the
// request names an attempt, an earlier answer has already found the task, and the cheaper local read is tried first.
func (o *outputHandler) findTask(ctx context.Context, a OutputAsk) (plane.Task, error) {
	if id, err := strconv.ParseUint(a.ID, 10, 64); err == nil && a.Attempt > 0 {
		if r, _, err := o.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: id}, false); err == nil {
			return r.Tasks[0], nil
		}
	}
	return o.tasks.find(ctx, a.ID)
}

// fetch gets output from the peer that runs or ran the newest attempt of t. The answer may be empty, and retryIn then
// tells the caller how to wait. If retryIn is positive, the caller should call fetch again after that time. If retryIn
// is 0, the caller should wait until the task changes in the replicated state, for example because it starts or ends.
func (o *outputHandler) fetch(
	ctx context.Context, t plane.Task, a OutputAsk,
) (doc Output, retryIn time.Duration, err error) {
	doc = Output{Attempt: t.Attempt, Peer: t.Peer, Pieces: []worker.Piece{}}
	if t.Attempt == a.Attempt {
		doc.Next = a.From
	}

	ended := func() {
		if t.State.Ended() {
			x := o.tasks.describe(t)
			doc.Task = &x
		}
	}

	// A task may reuse the result of an identical earlier task instead of running (t.ResultFrom). That happens by
	// default if the earlier task had no effects and printed nothing. With --cached the earlier task may have printed
	// something, and that output is shown.
	silent := t.ResultFrom != 0 && !t.TrustCache
	if t.Attempt == 0 || silent { // there is no output to fetch
		ended()
		return doc, 0, nil
	}
	if t.Private != "" && t.Home != o.log.Self() {
		doc.Missing = "it is confidential to " + t.Home
		ended()
		return doc, 0, nil
	}

	ask := remoteOutputRequest{Task: cmp.Or(t.ResultFrom, t.ID), Attempt: t.Attempt, From: doc.Next, Now: a.Now}
	reply, err := askRemote(ctx, o.log, t.Peer, "output", ask, o.readLocal)
	switch {
	case err == nil:
		doc.Next = reply.Next
		if len(reply.Pieces) > 0 {
			doc.Pieces = reply.Pieces
		} else if reply.Ended {
			ended()
		} else {
			retryIn = retrySoon // the long wait for output happens within the request, on the task's peer
		}
	case ctx.Err() != nil:
	case t.State.Ended():
		doc.Missing = fault.Text(err)
		ended()
	case errors.Is(err, fault.NotExist): // usually the peer has taken the task, but not started its program yet
		retryIn = retrySoon
	default:
		retryIn = retryUnreachable
	}
	return doc, retryIn, nil
}
