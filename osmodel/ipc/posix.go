package ipc

import (
	"cmp"
	"slices"
)

// Limits of POSIX message queues.
const (
	DefaultMessages = 10
	DefaultBytes    = 8192
	MaxPriority     = 32767
	MaxName         = 255
)

// Queue is a POSIX message queue (mq_overview(7)). It delivers the highest priority first, and messages of one priority
// in order. Senders wait while it is full, receivers while it is empty.
type Queue struct {
	maxMessages, maxBytes int
	messages              []Message // in the order of delivery
	senders               waitQueue[Message]
	receivers             waitQueue[struct{}]
	notifyTarget          string // told when a message enters the empty queue; "": nobody
}

// NewQueue makes a queue with a limit on the number of messages and on the bytes of each; 0 means the default.
func NewQueue(messages, bytes int) (*Queue, error) {
	if messages < 0 || bytes < 0 {
		return nil, ErrInvalid
	}
	messages = cmp.Or(messages, DefaultMessages)
	bytes = cmp.Or(bytes, DefaultBytes)
	return &Queue{maxMessages: messages, maxBytes: bytes}, nil
}

// Len returns the number of messages in the queue.
func (q *Queue) Len() int { return len(q.messages) }

func (q *Queue) validate(m Message) error {
	switch {
	case m.Priority < 0 || m.Priority > MaxPriority:
		return ErrInvalid
	case len(m.Body) > q.maxBytes:
		return ErrSize
	}
	return nil
}

// TrySend puts m into the queue. The error is ErrAgain if the queue is full. It returns either the receiver that waited
// for the message, or the caller to notify.
func (q *Queue) TrySend(m Message) (wakes []Wake, notify string, err error) {
	if err := q.validate(m); err != nil {
		return nil, "", err
	}
	if len(q.messages) == q.maxMessages {
		return nil, "", ErrAgain
	}

	m.Body = slices.Clone(m.Body)
	if len(q.receivers) > 0 { // a waiting receiver takes it, so there is no notification
		who := q.receivers[0].caller
		q.receivers = q.receivers[1:]
		return []Wake{{Who: who, Message: m}}, "", nil
	}

	q.insert(m)
	if len(q.messages) == 1 {
		notify = q.notifyTarget
		q.notifyTarget = ""
	}
	return nil, notify, nil
}

func (q *Queue) insert(m Message) {
	i := len(q.messages)
	for i > 0 && q.messages[i-1].Priority < m.Priority {
		i--
	}
	q.messages = slices.Insert(q.messages, i, m)
}

// Send is TrySend, but it waits while the queue is full.
func (q *Queue) Send(who string, m Message) (blocked bool, wakes []Wake, notify string, err error) {
	if q.senders.has(who) || q.receivers.has(who) {
		return false, nil, "", ErrWaiting
	}
	wakes, notify, err = q.TrySend(m)
	if err == ErrAgain {
		m.Body = slices.Clone(m.Body)
		q.senders = append(q.senders, waiter[Message]{who, m})
		return true, nil, "", nil
	}
	return false, wakes, notify, err
}

// TryReceive takes the first message. The error is ErrAgain if there is none, and ErrSize if buffer is smaller than the
// longest message that the queue allows. The wake is a sender that waited for room.
func (q *Queue) TryReceive(buffer int) (m Message, wakes []Wake, err error) {
	switch {
	case buffer < q.maxBytes:
		return Message{}, nil, ErrSize
	case len(q.messages) == 0:
		return Message{}, nil, ErrAgain
	}
	m = q.messages[0]
	q.messages = slices.Delete(q.messages, 0, 1)
	if len(q.senders) > 0 {
		s := q.senders[0]
		q.senders = q.senders[1:]
		q.insert(s.request)
		wakes = []Wake{{Who: s.caller}}
	}
	return m, wakes, nil
}

// Receive is TryReceive, but it waits while the queue is empty. The message then comes with the wake.
func (q *Queue) Receive(who string, buffer int) (m Message, blocked bool, wakes []Wake, err error) {
	if q.senders.has(who) || q.receivers.has(who) {
		return Message{}, false, nil, ErrWaiting
	}
	m, wakes, err = q.TryReceive(buffer)
	if err == ErrAgain {
		q.receivers = append(q.receivers, waiter[struct{}]{caller: who})
		return Message{}, true, nil, nil
	}
	return m, false, wakes, err
}

// Expire ends a wait of who with ErrTimedOut.
func (q *Queue) Expire(who string) []Wake {
	if q.senders.remove(who) || q.receivers.remove(who) {
		return []Wake{{Who: who, Err: ErrTimedOut}}
	}
	return nil
}

// Notify registers who to be told once, when a message enters the empty queue and no receiver waits. ErrBusy means that
// another caller is registered. An empty name removes the registration.
func (q *Queue) Notify(who string) error {
	if who != "" && q.notifyTarget != "" {
		return ErrBusy
	}
	q.notifyTarget = who
	return nil
}
