package ipc

import (
	"cmp"
	"slices"
)

// DefaultQueueBytes is the capacity of a System V queue, MSGMNB.
const DefaultQueueBytes = 16384

// TypedQueue is a System V message queue (msgop(2)). Messages have a type, and receivers select by it.
type TypedQueue struct {
	capacityBytes, usedBytes int
	messages                 []Message
	senders                  waitQueue[Message]
	receivers                waitQueue[msgrcvArgs]
	removed                  bool
}

type msgrcvArgs struct {
	msgType    int64
	bufferSize int
	truncate   bool
}

// NewTypedQueue makes a queue with a limit on the bytes of all messages; 0 means the default.
func NewTypedQueue(bytes int) (*TypedQueue, error) {
	if bytes < 0 {
		return nil, ErrInvalid
	}
	bytes = cmp.Or(bytes, DefaultQueueBytes)
	return &TypedQueue{capacityBytes: bytes}, nil
}

// Len returns the number of messages in the queue.
func (q *TypedQueue) Len() int { return len(q.messages) }

// isFullFor reports whether m has no room. The number of messages is limited too, because empty ones take no bytes.
func (q *TypedQueue) isFullFor(m Message) bool {
	return q.usedBytes+len(m.Body) > q.capacityBytes || len(q.messages) >= q.capacityBytes
}

// Send puts m into the queue. If the queue is full it waits, or returns ErrAgain with noWait.
func (q *TypedQueue) Send(who string, m Message, noWait bool) (blocked bool, wakes []Wake, err error) {
	switch {
	case q.removed:
		return false, nil, ErrRemoved
	case q.senders.has(who) || q.receivers.has(who):
		return false, nil, ErrWaiting
	case m.Type < 1 || len(m.Body) > q.capacityBytes:
		return false, nil, ErrInvalid
	}

	m.Body = slices.Clone(m.Body)
	switch {
	case q.isFullFor(m) && noWait:
		return false, nil, ErrAgain
	case q.isFullFor(m):
		q.senders = append(q.senders, waiter[Message]{who, m})
		return true, nil, nil
	}
	q.enqueue(m)
	return false, q.serveWaiting(), nil
}

func (q *TypedQueue) enqueue(m Message) {
	q.messages = append(q.messages, m)
	q.usedBytes += len(m.Body)
}

// selectMessage returns the index of the message that kind selects, or -1. Kind 0 selects the first message, above 0
// the first of that type, below 0 the first of the lowest type up to -kind.
func (q *TypedQueue) selectMessage(kind int64) int {
	best := -1
	for i, m := range q.messages {
		switch {
		case kind == 0, kind > 0 && m.Type == kind:
			return i
		case kind < 0 && m.Type <= -kind && (best < 0 || m.Type < q.messages[best].Type):
			best = i
		}
	}
	return best
}

// dequeue removes the selected message. With ErrSize the message stays in the queue.
func (q *TypedQueue) dequeue(req msgrcvArgs) (Message, error) {
	i := q.selectMessage(req.msgType)
	if i < 0 {
		return Message{}, ErrNoMsg
	}
	m := q.messages[i]
	if len(m.Body) > req.bufferSize && !req.truncate {
		return Message{}, ErrSize
	}
	q.messages = slices.Delete(q.messages, i, i+1)
	q.usedBytes -= len(m.Body)
	m.Body = m.Body[:min(len(m.Body), req.bufferSize)]
	return m, nil
}

// Receive takes the message that kind selects. If there is none it waits, or returns ErrNoMsg with noWait. A message
// that is longer than buffer is cut if truncate is set; otherwise the error is ErrSize, and the message stays.
func (q *TypedQueue) Receive(who string, kind int64, buffer int, truncate, noWait bool) (m Message, blocked bool,
	wakes []Wake, err error) {
	switch {
	case q.removed:
		return Message{}, false, nil, ErrRemoved
	case q.senders.has(who) || q.receivers.has(who):
		return Message{}, false, nil, ErrWaiting
	case buffer < 0:
		return Message{}, false, nil, ErrInvalid
	}

	req := msgrcvArgs{kind, buffer, truncate}
	m, err = q.dequeue(req)
	if err == ErrNoMsg && !noWait {
		q.receivers = append(q.receivers, waiter[msgrcvArgs]{who, req})
		return Message{}, true, nil, nil
	}
	if err != nil {
		return Message{}, false, nil, err
	}
	return m, false, q.serveWaiting(), nil
}

// serveWaiting serves waiting senders and receivers as long as one can be served.
func (q *TypedQueue) serveWaiting() (wakes []Wake) {
	for progress := true; progress; {
		progress = false
		for len(q.senders) > 0 && !q.isFullFor(q.senders[0].request) {
			q.enqueue(q.senders[0].request)
			wakes = append(wakes, Wake{Who: q.senders[0].caller})
			q.senders = q.senders[1:]
			progress = true
		}

		for i := 0; i < len(q.receivers); i++ {
			m, err := q.dequeue(q.receivers[i].request)
			if err == ErrNoMsg {
				continue
			}
			wakes = append(wakes, Wake{Who: q.receivers[i].caller, Message: m, Err: err})
			q.receivers = slices.Delete(q.receivers, i, i+1)
			i--
			progress = true
		}
	}
	return wakes
}

// Remove deletes the queue and ends all waits with ErrRemoved.
func (q *TypedQueue) Remove() (wakes []Wake) {
	for _, s := range q.senders {
		wakes = append(wakes, Wake{Who: s.caller, Err: ErrRemoved})
	}
	for _, r := range q.receivers {
		wakes = append(wakes, Wake{Who: r.caller, Err: ErrRemoved})
	}
	*q = TypedQueue{removed: true}
	return wakes
}
