package control

import (
	"cmp"
	"context"
	"encoding/json"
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
	outputWaitMax    = 10 * time.Second       // longest wait for new output; then the answer is empty
	noOutputDelay    = 20 * time.Millisecond  // pause before asking again if the task's peer has no output yet
	unreachableDelay = 500 * time.Millisecond // pause before asking again if the task's peer does not answer
)

// partsAhead is how many parts a reader may request besides the next one. With only one, both would share the link and
// end together, and the link would rest until the next requests arrive.
const partsAhead = 2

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

	Ahead []int64 `json:"ahead,omitempty"` // for an OutputReader: where the next parts of the largest size will end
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

	Ahead []int64 `json:"ahead,omitempty"`
}

// outputHandler serves requests for the output of tasks. The output is stored on the peer that ran the task. If that is
// another peer, this sidecar fetches the output from that peer's sidecar.
type outputHandler struct {
	log     stateClient
	topics  *topicWatcher
	tasks   taskFinder
	taskIO  localTaskIO // nil: this peer runs no tasks
	fetcher link.OutputFetcher
}

// taskFinder is the part of *taskHandler that outputHandler needs.
type taskFinder interface {
	find(ctx context.Context, id string) (plane.Task, error)
	describe(plane.Task) TaskInfo
}

func (o *outputHandler) registerRoutes(mux *http.ServeMux) {
	handleOutput(mux, "task/output", o.nextOutput)
	handleOutput(mux, link.OutputVerb, o.readForPeer)
}

// readForPeer is readLocal for the sidecar of another peer.
func (o *outputHandler) readForPeer(ctx context.Context, req remoteOutputRequest, limit int64) (remoteOutput, error) {
	if _, err := findUnlessConfidential(ctx, o.log, "task output", req.Task); err != nil {
		return remoteOutput{}, err
	}

	doc, err := o.readLocal(ctx, req, limit)
	if err == nil && limit > link.OutputPartMin && len(doc.Pieces) > 0 {
		doc.Ahead = o.partEnds(req, doc.Next)
	}
	return doc, err
}

// partEnds returns where the parts of the largest size after a position end, for up to partsAhead full ones.
func (o *outputHandler) partEnds(req remoteOutputRequest, position int64) (ends []int64) {
	for range partsAhead {
		position = o.taskIO.ReadEnd(req.Task, req.Attempt, position, link.OutputPartMax)
		if position == 0 {
			break
		}
		ends = append(ends, position)
	}
	return ends
}

// readFrom returns up to limit bytes of the output that a peer stores.
func (o *outputHandler) readFrom(
	ctx context.Context, peer string, req remoteOutputRequest, limit int64,
) (remoteOutput, error) {
	if peer == o.log.Self() {
		return o.readLocal(ctx, req, limit)
	}

	// Large parts share a connection with extents. So they only catch up, and the wait for more asks for a small one.
	if limit > link.OutputPartMin {
		atOnce := req
		atOnce.Now = true
		doc, err := o.readRemote(ctx, peer, atOnce, limit)
		if err != nil || len(doc.Pieces) > 0 || doc.Ended || req.Now {
			return doc, err
		}
	}
	return o.readRemote(ctx, peer, req, link.OutputPartMin)
}

func (o *outputHandler) readRemote(
	ctx context.Context, peer string, req remoteOutputRequest, limit int64,
) (doc remoteOutput, err error) {
	ask, _ := json.Marshal(req) // it has only numbers and a bool
	answer, err := o.fetcher.FetchOutput(ctx, peer, ask, limit)
	if err == nil {
		err = decodeOutput(answer, &doc)
	}
	return doc, err
}

// readLocal returns output of an attempt that runs or ran on this peer. If there is no new output, it waits for some,
// but for only half of outputWaitMax, so that the asking sidecar notices changes of the task.
func (o *outputHandler) readLocal(
	ctx context.Context, req remoteOutputRequest, limit int64,
) (doc remoteOutput, err error) {
	if o.taskIO == nil {
		return doc, fault.New("task output", fault.NotExist, "this peer runs no tasks")
	}

	waitCtx, cancel := context.WithTimeout(ctx, outputWaitMax/2)
	defer cancel()
	if req.Now {
		cancel() // with an ended context, ReadPart returns the available output without waiting
	}
	doc.Pieces, doc.Next, doc.Ended, err = o.taskIO.ReadPart(waitCtx, req.Task, req.Attempt, req.From, limit)
	return doc, err
}

// nextOutput serves "task/output". It returns the output that follows position req.From. If there is no such output
// yet, it waits for up to ten seconds (outputWaitMax). The client repeats the request, with From set to the Next field
// of the previous answer. The last answer has the field Task, which says how the task ended. By then the client has the
// whole output of the newest attempt. One answer has at most limit bytes of it.
func (o *outputHandler) nextOutput(ctx context.Context, req OutputAsk, limit int64) (doc Output, err error) {
	t, err := o.findTask(ctx, req)
	if err != nil {
		return doc, err
	}

	if req.Now {
		doc, _, err = o.fetchOutput(ctx, t, req, limit)
		doc.Schema = Schema
		return doc, err
	}

	doc = Output{Attempt: req.Attempt, Next: req.From, Pieces: []worker.Piece{}} // if the log does not answer in time
	waitCtx, cancel := context.WithTimeout(ctx, outputWaitMax)
	defer cancel()
	err = o.topics.waitUntil(waitCtx, plane.TopicTask(t.ID), func(waitCtx context.Context) (bool, error) {
		for {
			r, _, err := o.log.Ask(waitCtx, plane.Ask{What: plane.AskTask, Number: t.ID}, false)
			if err != nil {
				return false, err
			}

			t = r.Tasks[0]
			var retryIn time.Duration
			// The transfer may outlast waitCtx. The daemon ends it if no bytes move.
			if doc, retryIn, err = o.fetchOutput(ctx, t, req, limit); retryIn == 0 || err != nil {
				return doc.Task != nil || len(doc.Pieces) > 0, err
			}
			if !clock.Sleep(waitCtx, retryIn) {
				return false, nil
			}
		}
	})

	// A wait without new output is no error. The client asks again.
	if fault.KindOf(err) == fault.Timeout {
		err = nil
	}
	doc.Schema = Schema
	return doc, err
}

// findTask returns the task that the request names. A task that was submitted a moment ago may still be missing from
// this peer's copy of the state. So the lookup normally catches up with the leader first (o.tasks.find). But if the
// request names an attempt, an earlier answer has already found the task, and the cheaper local read is tried first.
func (o *outputHandler) findTask(ctx context.Context, req OutputAsk) (plane.Task, error) {
	if id, err := strconv.ParseUint(req.ID, 10, 64); err == nil && req.Attempt > 0 {
		if r, _, err := o.log.Ask(ctx, plane.Ask{What: plane.AskTask, Number: id}, false); err == nil {
			return r.Tasks[0], nil
		}
	}
	return o.tasks.find(ctx, req.ID)
}

// fetchOutput gets output from the peer that runs or ran the newest attempt of t. The answer may be empty, and retryIn
// then tells the caller how to wait. If retryIn is positive, the caller should call it again after that time. If
// retryIn is 0, the caller should wait until the task changes in the replicated state, for example because it starts or
// ends.
func (o *outputHandler) fetchOutput(
	ctx context.Context, t plane.Task, req OutputAsk, limit int64,
) (doc Output, retryIn time.Duration, err error) {
	doc = Output{Attempt: t.Attempt, Peer: t.Peer, Pieces: []worker.Piece{}}
	if t.Attempt == req.Attempt {
		doc.Next = req.From
	}

	setTaskIfEnded := func() {
		if t.State.Ended() {
			info := o.tasks.describe(t)
			doc.Task = &info
		}
	}

	// A task may reuse the result of an identical earlier task instead of running (t.ResultFrom). That happens by
	// default if the earlier task had no effects and printed nothing. With --cached the earlier task may have printed
	// something, and that output is shown.
	hasNoOutput := t.ResultFrom != 0 && !t.TrustCache
	if t.Attempt == 0 || hasNoOutput { // there is no output to fetch
		setTaskIfEnded()
		return doc, 0, nil
	}
	if t.Private != "" && t.Home != o.log.Self() {
		doc.Missing = "it is confidential to " + t.Home
		setTaskIfEnded()
		return doc, 0, nil
	}

	remoteReq := remoteOutputRequest{Task: cmp.Or(t.ResultFrom, t.ID), Attempt: t.Attempt, From: doc.Next, Now: req.Now}
	reply, err := o.readFrom(ctx, t.Peer, remoteReq, limit)
	mayBeStarting := errors.Is(err, fault.NotExist) && doc.Next == 0
	switch {
	case err == nil:
		doc.Next = reply.Next
		doc.Ahead = reply.Ahead
		if len(reply.Pieces) > 0 {
			doc.Pieces = reply.Pieces
		} else if reply.Ended {
			setTaskIfEnded()
		} else {
			retryIn = noOutputDelay // the long wait for output happens within the request, on the task's peer
		}
	case ctx.Err() != nil:
	case t.State.Ended(), req.Now && !mayBeStarting: // with Now, an empty answer would mean that there is no more
		doc.Missing = fault.Text(err)
		setTaskIfEnded()
	case mayBeStarting: // usually the peer has taken the task, but not started its program yet
		retryIn = noOutputDelay
	default:
		retryIn = unreachableDelay
	}
	return doc, retryIn, nil
}
