package control

import (
	"context"
	"math/rand/v2"
	"net/http"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// QueueAsk is the question of all queue verbs; each uses the fields that it needs. With From or Lent the wait-for graph
// shows whom a receiver waits for: a sender, or the receiver that holds the message now.
type QueueAsk struct {
	Name      string        `json:"name"`
	Messages  uint64        `json:"messages,omitempty"`   // of create: the capacity
	Visible   time.Duration `json:"visible_ns,omitempty"` // of create and receive: time to acknowledge
	Tries     uint64        `json:"tries,omitempty"`      // of create: deliveries of a message before it is dead
	Dead      string        `json:"dead,omitempty"`       // of create: the queue for dead letters
	Body      []byte        `json:"body,omitempty"`       // of send and broadcast
	Key       string        `json:"key,omitempty"`        // of send: idempotency key
	Receipt   uint64        `json:"receipt,omitempty"`    // of ack, back and extend
	Timeout   time.Duration `json:"timeout_ns,omitempty"` // of receive; below 0: do not wait
	Hold      *Hold         `json:"hold,omitempty"`       // of receive: its end gives the message back
	From      []string      `json:"from,omitempty"`       // of receive: possible senders; needs Hold
	Lent      bool          `json:"lent,omitempty"`       // of receive: a receiver gives it back; needs Hold
	Subscribe bool          `json:"subscribe,omitempty"`  // of receive: only broadcasts; needs Hold
	Force     bool          `json:"force,omitempty"`      // of delete
	Limit     uint64        `json:"limit,omitempty"`      // of peek

	session uint64 // of receive: an open session instead of Hold
}

// Message is a message of a queue.
type Message struct {
	Schema  int    `json:"schema,omitempty"`
	Number  uint64 `json:"number"`
	Receipt uint64 `json:"receipt,omitempty"`
	Text
	Sent  time.Time `json:"sent"`
	Tries uint64    `json:"tries"`
	Key   string    `json:"key,omitempty"`
	From  string    `json:"from,omitempty"` // of a dead letter: its first queue

	storedBody []byte // the body as the log has it
}

// Sent answers send and broadcast.
type Sent struct {
	Schema int    `json:"schema"`
	Number uint64 `json:"number,omitempty"`
	Again  bool   `json:"again,omitempty"` // a message with this key was sent before
	Copies int64  `json:"copies,omitempty"`
}

// QueueInfo describes a queue.
type QueueInfo struct {
	Schema      int       `json:"schema,omitempty"`
	Name        string    `json:"name"`
	Ready       uint64    `json:"ready"`
	InFlight    uint64    `json:"in_flight"`
	Bytes       uint64    `json:"bytes"`
	Sent        uint64    `json:"sent"`
	Max         uint64    `json:"max"`
	VisibleNS   int64     `json:"visible_ns"`
	Tries       uint64    `json:"tries,omitempty"`
	Dead        string    `json:"dead,omitempty"`
	Subscribers int       `json:"subscribers"`
	Messages    []Message `json:"messages,omitempty"` // of peek
}

// Queues is a list of queues.
type Queues struct {
	Schema int         `json:"schema"`
	Queues []QueueInfo `json:"queues"`
}

// queueHandler serves the message queues of the cluster.
type queueHandler struct {
	log              stateClient
	topics           *topicWatcher
	sessions         *sessionRenewer
	waitingReceivers *waiterQueuesByName // by queue
}

func (q *queueHandler) registerRoutes(mux *http.ServeMux) {
	handleOp(q.log, mux, "queue/create", func(a QueueAsk) (plane.Op, string) {
		return &plane.CreateQueue{
			Name:        a.Name,
			MessagesMax: a.Messages,
			Visible:     int64(a.Visible),
			TriesMax:    a.Tries,
			Dead:        a.Dead,
		}, a.Name
	})
	for verb, action := range map[string]uint8{"ack": plane.Ack, "back": plane.Back, "extend": plane.Extend} {
		handleOp(q.log, mux, "queue/"+verb, func(a QueueAsk) (plane.Op, string) {
			return &plane.Settle{Name: a.Name, Receipt: a.Receipt, How: action, Visible: int64(a.Visible)}, a.Name
		})
	}
	handle(mux, "queue/delete", q.delete)
	handle(mux, "queue/send", q.send)
	handle(mux, "queue/broadcast", q.broadcast)
	handle(mux, "queue/receive", q.receive)
	handle(mux, "queue/peek", q.peek)
	handle(mux, "queue/list", q.list)
}

func (q *queueHandler) delete(ctx context.Context, req QueueAsk) (Done, error) {
	for { // each op deletes a limited number of messages
		res, err := q.log.propose(ctx, &plane.DeleteQueue{Name: req.Name, Force: req.Force})
		if err != nil || res.Outcome != plane.More {
			return Done{Schema: Schema, Name: req.Name}, err
		}
	}
}

func (q *queueHandler) send(ctx context.Context, req QueueAsk) (doc Sent, err error) {
	op := &plane.Send{Name: req.Name, Body: req.Body, Key: req.Key}
	opCtx, cancel := withTimeoutOrDefault(ctx, req.Timeout)
	defer cancel()
	var res plane.Result
	if req.Key != "" { // the key makes a repetition harmless
		res, err = q.log.proposeUntilKnown(opCtx, op)
	} else {
		res, err = q.log.Propose(opCtx, op)
	}
	return Sent{Schema: Schema, Number: res.ID, Again: res.Outcome == plane.Repeat}, err
}

func (q *queueHandler) broadcast(ctx context.Context, req QueueAsk) (Sent, error) {
	res, err := q.log.propose(ctx, &plane.Broadcast{Name: req.Name, Body: req.Body})
	return Sent{Schema: Schema, Copies: res.Count}, err
}

// receive waits for a message. A message that was received for a client that has gone is given back at once.
func (q *queueHandler) receive(ctx context.Context, req QueueAsk) (Message, error) {
	op := &plane.Receive{Name: req.Name, Session: req.session, Visible: int64(req.Visible), Own: req.Subscribe}
	if (req.Subscribe || req.isSenderKnown()) && req.Hold == nil {
		return Message{}, fault.New("queue receive", fault.Invalid,
			"a subscription, or a wait for a named sender, needs the process that it belongs to")
	}

	if req.Hold != nil {
		openCtx, cancel := withTimeoutOrDefault(ctx, 0)
		defer cancel()
		id, _, err := q.sessions.sessionFor(openCtx, *req.Hold)
		if err != nil {
			return Message{}, err
		}
		op.Session = id
		if req.Subscribe {
			if _, err := q.log.propose(ctx, &plane.Subscribe{Name: req.Name, Session: id}); err != nil {
				return Message{}, err
			}
		}
	}

	// Try once before waiting, because a message is often there already.
	res, err := q.log.propose(ctx, op)
	if err == nil && res.Outcome == plane.Empty && req.Timeout >= 0 {
		waitCtx, cancel := withClientTimeout(ctx, req.Timeout)
		defer cancel()
		if req.isSenderKnown() {
			res, err = q.awaitMessageFrom(waitCtx, op, req.From)
		} else {
			res, err = q.awaitMessage(waitCtx, op)
		}
	}

	switch {
	case (err == nil && res.Outcome == plane.Empty) || fault.KindOf(err) == fault.Timeout:
		err = fault.New("queue receive", fault.Timeout, "%s has nothing to receive", req.Name)
		return Message{}, fault.Advise(err, "dfsctl queue list")
	case err != nil:
		return Message{}, err
	case ctx.Err() != nil:
		q.log.cleanUp(&plane.Settle{Name: req.Name, Receipt: res.ID, How: plane.Back})
		return Message{}, waitError(ctx)
	}

	m := messageOf(*res.Message)
	m.Schema = Schema
	return m, nil
}

// isSenderKnown reports whether the wait-for graph can show for whom the receiver waits.
func (a QueueAsk) isSenderKnown() bool { return len(a.From) > 0 || a.Lent }

// awaitMessageFrom is like awaitMessage. Meanwhile the wait-for graph shows that the receiver waits for one of the
// given senders.
func (q *queueHandler) awaitMessageFrom(
	ctx context.Context, op *plane.Receive, senders []string,
) (plane.Result, error) {
	listen := plane.Listen{Name: op.Name, Session: op.Session, Ask: rand.Uint64(), From: senders}
	_, err := q.log.proposeUntilKnown(ctx, &listen)
	var res plane.Result
	if err == nil {
		res, err = q.awaitMessage(ctx, op)
	}
	if err != nil { // otherwise the delivery has removed it from the graph
		listen.Stop = true
		q.log.cleanUp(&listen)
	}
	return res, err
}

// awaitMessage waits for a message. Many calls on this peer may wait for the same queue, and only one of them can get
// the next message. So they form a line, and only the first in the line tries to receive. Meanwhile the others watch
// only for their own copies of broadcasts.
func (q *queueHandler) awaitMessage(ctx context.Context, op *plane.Receive) (plane.Result, error) {
	if op.Own {
		return q.awaitOnTopic(ctx, plane.TopicCopies(op.Session), op)
	}

	receiveLock, leave := q.waitingReceivers.join(op.Name)
	defer leave()
	copiesChanged, unsubscribe := q.topics.subscribe(plane.TopicCopies(op.Session))
	defer unsubscribe()

	for {
		if op.Session != 0 {
			copiesOp := *op
			copiesOp.Own = true
			if res, received, err := q.tryReceive(ctx, &copiesOp); received || (err != nil && !outcomeUnknown(err)) {
				return res, err
			}
		}
		select {
		case receiveLock <- struct{}{}:
			defer receiveLock.unlock()
			return q.awaitOnTopic(ctx, plane.TopicQueue(op.Name), op)
		case <-copiesChanged:
		case <-ctx.Done():
			return plane.Result{}, waitError(ctx)
		}
	}
}

// awaitOnTopic waits for a message. It tries to receive one whenever topic has changed.
func (q *queueHandler) awaitOnTopic(
	ctx context.Context, topic string, op *plane.Receive,
) (res plane.Result, err error) {
	err = q.topics.waitUntil(ctx, topic, func(ctx context.Context) (received bool, err error) {
		res, received, err = q.tryReceive(ctx, op)
		return received, err
	})
	return res, err
}

// tryReceive receives a message if there is one. It proposes an op only then.
func (q *queueHandler) tryReceive(ctx context.Context, op *plane.Receive) (res plane.Result, received bool, err error) {
	ask := plane.Ask{What: plane.AskReady, Name: op.Name, Number: op.Session, Variant: op.Own}
	r, _, err := q.log.Ask(ctx, ask, false)
	if err != nil || !r.Ready {
		return res, false, err
	}

	// The op continues when its client goes: a message received with an unknown outcome would be stuck until its
	// visibility time is over.
	opCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), opTimeout)
	defer cancel()
	res, err = q.log.Propose(opCtx, op)
	return res, err == nil && res.Outcome != plane.Empty, err
}

func (q *queueHandler) peek(ctx context.Context, req QueueAsk) (QueueInfo, error) {
	r, err := q.log.askFresh(ctx, plane.Ask{What: plane.AskQueue, Name: req.Name, Limit: req.Limit})
	if err != nil {
		return QueueInfo{}, err
	}
	doc := queueInfo(r.Queues[0])
	doc.Schema = Schema
	doc.Messages = []Message{}
	for _, m := range r.Messages {
		doc.Messages = append(doc.Messages, messageOf(m))
	}
	return doc, nil
}

func (q *queueHandler) list(ctx context.Context, _ struct{}) (Queues, error) {
	r, err := q.log.askFresh(ctx, plane.Ask{What: plane.AskQueues})
	doc := Queues{Schema: Schema, Queues: []QueueInfo{}}
	for _, x := range r.Queues {
		doc.Queues = append(doc.Queues, queueInfo(x))
	}
	return doc, err
}

func queueInfo(q plane.Queue) QueueInfo {
	return QueueInfo{
		Name:        q.Name,
		Ready:       q.Ready,
		InFlight:    q.InFlight,
		Bytes:       q.Bytes,
		Sent:        q.Sent,
		Max:         q.MessagesMax,
		VisibleNS:   q.Visible,
		Tries:       q.TriesMax,
		Dead:        q.Dead,
		Subscribers: len(q.Subscribers),
	}
}

func messageOf(m plane.Message) Message {
	return Message{
		Number:     m.Number,
		Receipt:    m.Receipt,
		Text:       TextOf(stripTextMark(m.Body)),
		Sent:       time.Unix(0, m.Sent).UTC(),
		Tries:      m.Tries,
		Key:        m.Key,
		From:       m.From,
		storedBody: m.Body,
	}
}
