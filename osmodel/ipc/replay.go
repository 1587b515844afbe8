package ipc

import (
	"errors"
	"slices"
)

// The objects that a trace can use.
const (
	MonitorObject = "monitor" // Monitor
	POSIXObject   = "posix"   // Queue
	SystemVObject = "sysv"    // TypedQueue
)

// Call is one line of a trace: what Who does with the object.
type Call struct {
	Who      string
	Verb     string // enter, leave, wait, signal, broadcast; send, receive, notify, expire, remove
	Text     string // a condition, or the body of a message
	Number   int64  // of send: the priority or type; of a System V receive: the type that it selects
	Buffer   int    // of receive: bytes; below 0: large enough for every message
	Truncate bool   // of a System V receive: cut a message that is longer than the buffer (MSG_NOERROR)
	Try      bool   // do not wait (O_NONBLOCK, IPC_NOWAIT)
}

// Step is the result of a call.
type Step struct {
	Call
	Blocked bool     // the caller waits
	Message *Message // the received message
	Wakes   []Wake   // the waits that the call ended
	Notify  string   // the process that is notified of a message, or ""
	Err     error
}

// State is the state of an object. A monitor uses the first four fields, a queue the others.
type State struct {
	Inside     string              // the process in the monitor, or ""
	Urgent     []string            // signallers that gave way (Hoare)
	Entry      []string            // wait to enter
	Conditions map[string][]string // wait for a condition
	Messages   []Message           // in the order in which they are stored
	Senders    []string            // wait for room
	Receivers  []string            // wait for a message
}

// Object is a monitor or a queue that carries out the calls of a trace.
type Object interface {
	Do(Call) Step
	State() State
}

// Options choose an object and its limits. Zero limits mean the defaults.
type Options struct {
	Object   string
	Signal   Discipline // of a monitor
	Messages int        // of a POSIX queue
	Bytes    int        // of a message of a POSIX queue; of all messages of a System V queue
}

// NewObject makes an object for a trace.
func NewObject(opts Options) (Object, error) {
	switch opts.Object {
	case MonitorObject:
		return monitorAdapter{NewMonitor(opts.Signal)}, nil
	case POSIXObject:
		q, err := NewQueue(opts.Messages, opts.Bytes)
		return posixQueueAdapter{q}, err
	case SystemVObject:
		q, err := NewTypedQueue(opts.Bytes)
		return sysvQueueAdapter{q}, err
	}
	return nil, ErrInvalid
}

// Errno returns the name of the error number that the system calls of an object have for err, "" if there is none.
func Errno(object string, err error) string {
	if object == MonitorObject {
		return ""
	}
	if errors.Is(err, ErrSize) && object == SystemVObject {
		return "E2BIG"
	}
	for name, e := range map[string]error{
		"EAGAIN":    ErrAgain,
		"EMSGSIZE":  ErrSize,
		"ETIMEDOUT": ErrTimedOut,
		"ENOMSG":    ErrNoMsg,
		"EIDRM":     ErrRemoved,
		"EINVAL":    ErrInvalid,
		"EBUSY":     ErrBusy,
	} {
		if errors.Is(err, e) {
			return name
		}
	}
	return ""
}

type monitorAdapter struct{ *Monitor }

// Do implements Object.
func (m monitorAdapter) Do(c Call) Step {
	s := Step{Call: c}
	switch c.Verb {
	case "enter":
		s.Blocked, s.Err = m.Enter(c.Who)
	case "leave":
		s.Wakes, s.Err = m.Leave(c.Who)
	case "wait":
		s.Wakes, s.Err = m.Wait(c.Who, c.Text)
		s.Blocked = s.Err == nil
	case "signal":
		s.Blocked, s.Wakes, s.Err = m.Signal(c.Who, c.Text)
	case "broadcast":
		s.Err = m.Broadcast(c.Who, c.Text)
	default:
		s.Err = ErrInvalid
	}
	return s
}

// State implements Object.
func (m monitorAdapter) State() State {
	s := State{
		Inside:     m.holder,
		Urgent:     slices.Clone(m.urgentQueue),
		Entry:      slices.Clone(m.entryQueue),
		Conditions: map[string][]string{},
	}
	for name, waiting := range m.conditionQueues {
		if len(waiting) > 0 {
			s.Conditions[name] = slices.Clone(waiting)
		}
	}
	return s
}

type posixQueueAdapter struct{ *Queue }

// Do implements Object.
func (q posixQueueAdapter) Do(c Call) Step {
	s := Step{Call: c}
	m := Message{Body: []byte(c.Text), Priority: int(c.Number)}
	if c.Buffer < 0 {
		c.Buffer = q.maxBytes
	}

	var received Message
	switch {
	case c.Verb == "send" && c.Try:
		s.Wakes, s.Notify, s.Err = q.TrySend(m)
	case c.Verb == "send":
		s.Blocked, s.Wakes, s.Notify, s.Err = q.Send(c.Who, m)
	case c.Verb == "receive" && c.Try:
		received, s.Wakes, s.Err = q.TryReceive(c.Buffer)
	case c.Verb == "receive":
		received, s.Blocked, s.Wakes, s.Err = q.Receive(c.Who, c.Buffer)
	case c.Verb == "notify":
		s.Err = q.Notify(c.Who)
	case c.Verb == "expire":
		s.Wakes = q.Expire(c.Who)
	default:
		s.Err = ErrInvalid
	}

	if c.Verb == "receive" && !s.Blocked && s.Err == nil {
		s.Message = &received
	}
	return s
}

// State implements Object.
func (q posixQueueAdapter) State() State {
	return State{Messages: slices.Clone(q.messages), Senders: q.senders.names(), Receivers: q.receivers.names()}
}

type sysvQueueAdapter struct{ *TypedQueue }

// Do implements Object.
func (q sysvQueueAdapter) Do(c Call) Step {
	s := Step{Call: c}
	if c.Buffer < 0 {
		c.Buffer = q.capacityBytes
	}

	switch c.Verb {
	case "send":
		s.Blocked, s.Wakes, s.Err = q.Send(c.Who, Message{Body: []byte(c.Text), Type: c.Number}, c.Try)
	case "receive":
		var received Message
		received, s.Blocked, s.Wakes, s.Err = q.Receive(c.Who, c.Number, c.Buffer, c.Truncate, c.Try)
		if !s.Blocked && s.Err == nil {
			s.Message = &received
		}
	case "remove":
		if q.removed {
			s.Err = ErrRemoved
			break
		}
		s.Wakes = q.Remove()
	default:
		s.Err = ErrInvalid
	}
	return s
}

// State implements Object.
func (q sysvQueueAdapter) State() State {
	return State{Messages: slices.Clone(q.messages), Senders: q.senders.names(), Receivers: q.receivers.names()}
}
