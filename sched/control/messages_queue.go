package control

import (
	"context"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// broadcastReceiver is the receiver of a broadcast.
const broadcastReceiver = "*"

// messageQueueJSONAPI sends and receives messages of queues.
type messageQueueJSONAPI struct {
	log    stateClient
	queues *queueHandler
}

func (q messageQueueJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{
		"CREATE_QUEUE":    q.create,
		"SEND_MESSAGE":    q.send,
		"RECEIVE_MESSAGE": q.receive,
		"LIST_QUEUES":     q.list,
	}
}

func (q messageQueueJSONAPI) create(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name := f.text("name")
	limit := f.unsigned("max", 0)
	if f.err != nil {
		return nil, f.err
	}
	res, err := q.log.propose(ctx, &plane.CreateQueue{Name: name, MessagesMax: limit})
	return map[string]any{"type": "CREATE_QUEUE", "name": name, "existed": res.Outcome == plane.Repeat}, err
}

// queueOf returns the queue that a message names. A receiver has a queue of its own name; the second result says so.
func queueOf(f *jsonRequestFieldReader) (name string, isMailbox bool) {
	name = field[string](f, "queue", false)
	receiver := field[string](f, "receiver", false)
	switch {
	case name == "" && receiver == "":
		return f.text("queue"), false
	case name == "":
		return receiver, true
	case receiver != "" && receiver != broadcastReceiver && receiver != name:
		f.fail("the field receiver is %q: with a queue it is %q, for all who receive from the queue", receiver,
			broadcastReceiver)
	}
	return name, false
}

// ensureMailbox makes the queue of a receiver if it is missing.
func (q messageQueueJSONAPI) ensureMailbox(ctx context.Context, name string) error {
	_, err := q.log.askFresh(ctx, plane.Ask{What: plane.AskReady, Name: name})
	if fault.KindOf(err) == fault.NotExist {
		_, err = q.log.propose(ctx, &plane.CreateQueue{Name: name})
	}
	return err
}

func (q messageQueueJSONAPI) send(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name, isMailbox := queueOf(f)
	body := encodeValue(f.value("message"))
	if f.err != nil {
		return nil, f.err
	}

	if f.values["receiver"] == broadcastReceiver {
		return q.broadcast(ctx, name, isMailbox, body)
	}
	if isMailbox {
		if err := q.ensureMailbox(ctx, name); err != nil {
			return nil, err
		}
	}
	doc, err := q.queues.send(ctx, QueueAsk{Name: name, Body: body})
	return map[string]any{"type": "SEND_MESSAGE", "queue": name, "number": doc.Number}, err
}

// broadcast sends a copy to each client that receives from a queue, or from any queue if everyQueue is set.
func (q messageQueueJSONAPI) broadcast(
	ctx context.Context, name string, everyQueue bool, body []byte,
) (map[string]any, error) {
	queueNames := []string{name}
	if everyQueue {
		r, err := q.log.askFresh(ctx, plane.Ask{What: plane.AskQueues})
		if err != nil {
			return nil, err
		}
		queueNames = nil
		for _, queue := range r.Queues {
			if len(queue.Subscribers) > 0 && !queue.Ending {
				queueNames = append(queueNames, queue.Name)
			}
		}
	}

	copies := int64(0)
	for _, name := range queueNames {
		doc, err := q.queues.broadcast(ctx, QueueAsk{Name: name, Body: body})
		copies += doc.Copies
		if err != nil {
			return nil, err
		}
	}
	return map[string]any{"type": "SEND_MESSAGE", "queue": name, "copies": copies}, nil
}

// receive receives a message, null if none came in time. The message is acknowledged once the answer was written. From
// then on the caller gets a copy of each broadcast.
func (q messageQueueJSONAPI) receive(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name, isMailbox := queueOf(f)
	timeout := f.seconds("timeout")
	caller := f.caller()
	if isMailbox && name == broadcastReceiver {
		f.fail("the field receiver is %q: only a sender can say that; receive with your own name", broadcastReceiver)
	}
	if f.err != nil {
		return nil, f.err
	}

	if isMailbox {
		if err := q.ensureMailbox(ctx, name); err != nil {
			return nil, err
		}
	}

	// The first try does not wait, so a caller that finds a message needs no subscription.
	req := QueueAsk{Name: name, Timeout: -1}
	if f.conn.subscribedQueues[caller+"\x00"+name] {
		req.session, _ = f.conn.session(ctx, caller) // an error: it hears no broadcasts this time
	}
	message, err := q.queues.receive(ctx, req)
	if fault.KindOf(err) == fault.Timeout {
		notSubscribed := req.session == 0
		if notSubscribed {
			req.session = q.subscribe(ctx, f, caller, name)
		}
		switch {
		case timeout > 0:
			req.Timeout = timeout
			done := f.showWaiting(ctx, caller)
			message, err = q.queues.receive(ctx, req)
			done()
		case notSubscribed && f.values["process"] != nil: // it may have copies since an earlier connection
			message, err = q.queues.receive(ctx, req)
		}
	}

	answer := map[string]any{"type": "RECEIVE_MESSAGE", "queue": name, "message": nil}
	if fault.KindOf(err) == fault.Timeout {
		return answer, nil
	}
	if err != nil {
		return nil, err
	}

	setAnswerValue(answer, "message", message.storedBody)
	answer["number"] = message.Number
	f.onWritten = func(ok bool) {
		settle := &plane.Settle{Name: name, Receipt: message.Receipt, How: plane.Back}
		if ok {
			settle.How = plane.Ack
		}
		q.log.cleanUp(settle)
	}
	return answer, nil
}

// subscribe lets a caller receive the broadcasts of a queue, and returns the caller's session. The session is 0 if the
// queue has too many subscribers; the caller still gets messages.
func (q messageQueueJSONAPI) subscribe(ctx context.Context, f *jsonRequestFieldReader, caller, name string) uint64 {
	id, err := f.conn.session(ctx, caller)
	if err == nil {
		_, err = q.log.propose(ctx, &plane.Subscribe{Name: name, Session: id})
	}
	if err != nil {
		return 0
	}
	f.conn.subscribedQueues[caller+"\x00"+name] = true
	return id
}

func (q messageQueueJSONAPI) list(ctx context.Context, _ *jsonRequestFieldReader) (map[string]any, error) {
	doc, err := q.queues.list(ctx, struct{}{})
	return map[string]any{"type": "LIST_QUEUES", "queues": doc.Queues}, err
}
