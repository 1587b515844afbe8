// Package ipc has pure models of the ways in which processes communicate and wait: POSIX and System V message queues,
// broadcast, semaphores, monitors, read-write locks and fencing tokens. On a Stage, small actors play the classic
// problems of synchronization, with and without their deadlock.
//
// No call blocks. A caller is a name. A call that would block notes the name and says so; the later call that ends the
// wait returns the name among its Wakes. A caller has at most one wait in an object. Waits end in the order in which
// they began, unless the object says otherwise. Nothing is safe for concurrent use.
package ipc

import (
	"errors"
	"slices"
)

// The errors of all calls, with the errno of the real ones.
var (
	ErrAgain    = errors.New("ipc: it would block")                      // EAGAIN
	ErrSize     = errors.New("ipc: the message is too long")             // EMSGSIZE, E2BIG
	ErrTimedOut = errors.New("ipc: timed out")                           // ETIMEDOUT
	ErrOverflow = errors.New("ipc: the value would become too large")    // EOVERFLOW, ERANGE
	ErrNoMsg    = errors.New("ipc: no message of that type")             // ENOMSG
	ErrRemoved  = errors.New("ipc: it has been removed")                 // EIDRM
	ErrInvalid  = errors.New("ipc: invalid argument")                    // EINVAL
	ErrBusy     = errors.New("ipc: somebody else is registered")         // EBUSY
	ErrNotOwner = errors.New("ipc: the caller does not hold it")         // EPERM
	ErrNoEntry  = errors.New("ipc: there is no queue of that name")      // ENOENT
	ErrExist    = errors.New("ipc: the name is taken")                   // EEXIST
	ErrWaiting  = errors.New("ipc: the caller waits already")            // a caller is a single thread
	ErrDeadlock = errors.New("ipc: the caller would wait for itself")    // EDEADLK
	ErrFenced   = errors.New("ipc: a later token has been seen already") // the lease of the holder is over
)

// Wake is the end of a wait of Who: with Err if it failed, otherwise with the result.
type Wake struct {
	Who     string
	Message Message // of a receive
	Err     error
}

// Message is what queues carry.
type Message struct {
	Body     []byte
	Priority int   // POSIX: 0 to 32767, higher first
	Type     int64 // System V: above 0
}

// wokenNames returns the callers that were woken.
func wokenNames(ws []Wake) (who []string) {
	for _, w := range ws {
		who = append(who, w.Who)
	}
	return who
}

// waitQueue lists waiting callers, in order.
type waitQueue[T any] []waiter[T]

type waiter[T any] struct {
	caller  string
	request T
}

func (w waitQueue[T]) has(who string) bool {
	return slices.ContainsFunc(w, func(x waiter[T]) bool { return x.caller == who })
}

func (w waitQueue[T]) names() (who []string) {
	for _, x := range w {
		who = append(who, x.caller)
	}
	return who
}

func (w *waitQueue[T]) remove(who string) bool {
	i := slices.IndexFunc(*w, func(x waiter[T]) bool { return x.caller == who })
	if i < 0 {
		return false
	}
	*w = slices.Delete(*w, i, i+1)
	return true
}
