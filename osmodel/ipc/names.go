package ipc

import (
	"fmt"
	"strings"
)

// Names has the queues by name: "/" and up to 254 characters without another slash. A queue exists until its name is
// removed and every handle is closed.
type Names struct {
	queues map[string]*namedQueue
}

type namedQueue struct {
	*Queue
	openCount int
}

// Handle is an open queue.
type Handle struct {
	*Queue
	entry  *namedQueue
	closed bool
}

// NewNames makes an empty set of names.
func NewNames() *Names { return &Names{map[string]*namedQueue{}} }

// Open opens a queue. With create it makes a missing one. With exclusive too, ErrExist means that the queue exists.
func (n *Names) Open(name string, create, exclusive bool, messages, bytes int) (*Handle, error) {
	if len(name) < 2 || len(name) > MaxName || name[0] != '/' || strings.Contains(name[1:], "/") {
		return nil, fmt.Errorf("%w: name %.20q", ErrInvalid, name)
	}

	q, exists := n.queues[name]
	switch {
	case exists && create && exclusive:
		return nil, ErrExist
	case !exists && !create:
		return nil, ErrNoEntry
	case !exists:
		newQueue, err := NewQueue(messages, bytes)
		if err != nil {
			return nil, err
		}
		q = &namedQueue{Queue: newQueue}
		n.queues[name] = q
	}

	q.openCount++
	return &Handle{Queue: q.Queue, entry: q}, nil
}

// Unlink removes the name at once. Open handles keep the queue.
func (n *Names) Unlink(name string) error {
	if n.queues[name] == nil {
		return ErrNoEntry
	}
	delete(n.queues, name)
	return nil
}

// Close closes the handle and returns the number of open ones.
func (h *Handle) Close() int {
	if !h.closed {
		h.closed = true
		h.entry.openCount--
	}
	return h.entry.openCount
}
