package control

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

const (
	outputWithin     = 10 * time.Second       // a request for output is answered within this time, even if empty
	retrySoon        = 20 * time.Millisecond  // pause before asking again if the task's peer has no output yet
	retryUnreachable = 500 * time.Millisecond // pause before asking again if the task's peer does not answer
)

// OutputAsk asks for the output of a task from a position on.
type OutputAsk struct {
	ID      string `json:"id"`
	Attempt uint64 `json:"attempt,omitempty"` // From is a position in this attempt; a newer one is read from 0
	From    int64  `json:"from,omitempty"`
	Now     bool   `json:"now,omitempty"` // do not wait for more
}

// Output is the next part of the output of a task.
type Output struct {
	Schema  int            `json:"schema"`
	Attempt uint64         `json:"attempt"`
	Peer    string         `json:"peer"`
	Pieces  []worker.Piece `json:"pieces"`
	Next    int64          `json:"next"`
	Missing string         `json:"missing,omitempty"` // why the output cannot be shown
	Task    *TaskInfo      `json:"task,omitempty"`    // set once the task has ended and all output was returned
}

// remoteAsk asks a peer for the output of an attempt that ran there.
type remoteAsk struct {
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

// outputs serves the output of tasks. Output is stored on the peer that ran the task, and other peers fetch it from
// there.
type outputs struct {
	log      planeLog
	topics   *topics
	tasks    taskView
	attempts attempts // nil: this peer runs no tasks
}

// taskView is the part of *tasks that outputs needs.
type taskView interface {
	taskFinder
	describe(plane.Task) TaskInfo
}

func (o *outputs) routes(mux *http.ServeMux) {
	handle(mux, "task/output", o.next)
	handle(mux, link.SidecarVerb+"output", func(ctx context.Context, a remoteAsk) (remoteOutput, error) {
		if err := checkNotConfidential(ctx, o.log, "task output", a.Task); err != nil {
			return remoteOutput{}, err
		}
		return o.local(ctx, a)
	})
}

// local returns output of an attempt that ran on this peer.
func (o *outputs) local(ctx context.Context, a remoteAsk) (doc remoteOutput, err error) {
	if o.attempts == nil {
		return doc, fault.New("task output", fault.NotExist, "this peer runs no tasks")
	}
	bound, cancel := context.WithTimeout(ctx, outputWithin/2)
	defer cancel()
	if a.Now {
		cancel()
	}
	doc.Pieces, doc.Next, doc.Ended, err = o.attempts.Read(bound, a.Task, a.Attempt, a.From)
	return doc, err
}

// next serves "task/output". It returns the output that follows position a.From, and waits up to outputWithin if there
// is none yet. The client repeats the request with From set to the previous answer's Next, until an answer contains the
// ended task. By then the client has the whole output of the newest attempt.
func (o *outputs) next(ctx context.Context, a OutputAsk) (doc Output, err error) {
	t, err := o.task(ctx, a)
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
	err = o.topics.until(bound, plane.TopicTask(t.ID), func(ctx context.Context) (bool, error) {
		for {
			r, _, err := o.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: t.ID}, false)
			if err != nil {
				return false, err
			}
			t = r.Tasks[0]
			var again time.Duration
			if doc, again, err = o.fetch(ctx, t, a); again == 0 || err != nil {
				return doc.Task != nil || len(doc.Pieces) > 0, err
			}
			if !clock.Sleep(ctx, again) {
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

// task returns the task that the request names. The task may have been submitted a moment ago, so that the local
// replica does not have it yet. Therefore task reads with a quorum until the client knows of an attempt. After that the
// local replica is enough.
func (o *outputs) task(ctx context.Context, a OutputAsk) (plane.Task, error) {
	if id, err := strconv.ParseUint(a.ID, 10, 64); err == nil && a.Attempt > 0 {
		if r, _, err := o.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: id}, false); err == nil {
			return r.Tasks[0], nil
		}
	}
	return o.tasks.find(ctx, a.ID)
}

// fetch gets output from the peer that runs or ran t's newest attempt. There may be nothing to return yet. If again is
// not 0, the caller should call fetch again after that time. If again is 0, only a change of t can bring more, such as
// its start or its end.
func (o *outputs) fetch(ctx context.Context, t plane.Task, a OutputAsk) (doc Output, again time.Duration, err error) {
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
	// A task may reuse the result of an earlier task instead of running. Unless --cached was given, it reuses only the
	// results of tasks that printed nothing.
	silent := t.ResultFrom != 0 && !t.Certain
	if t.Attempt == 0 || silent { // there is no output to fetch
		ended()
		return doc, 0, nil
	}
	if t.Private != "" && t.Home != o.log.Self() {
		doc.Missing = "it is confidential to " + t.Home
		ended()
		return doc, 0, nil
	}
	ask := remoteAsk{Task: cmp.Or(t.ResultFrom, t.ID), Attempt: t.Attempt, From: doc.Next, Now: a.Now}
	there, err := askRemote(ctx, o.log, t.Peer, "output", ask, o.local)
	switch {
	case err == nil:
		if doc.Next = there.Next; len(there.Pieces) > 0 {
			doc.Pieces = there.Pieces
		} else if there.Ended {
			ended()
		} else {
			again = retrySoon // the task's peer has already waited for output, so a short pause is enough
		}
	case ctx.Err() != nil:
	case t.State.Ended():
		doc.Missing = err.Error()
		ended()
	case errors.Is(err, fault.NotExist):
		again = retrySoon
	default:
		again = retryUnreachable
	}
	return doc, again, nil
}
