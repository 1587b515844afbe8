package stage

import (
	"context"
	"sync"
)

// Exit ends a running daemon.
type Exit struct {
	mu   sync.Mutex
	fail context.CancelCauseFunc // nil before Run
}

// Set names the function that ends the daemon.
func (e *Exit) Set(fail context.CancelCauseFunc) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fail = fail
}

// Possible reports whether the daemon runs.
func (e *Exit) Possible() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fail != nil
}

// Quit ends Run with an error.
func (e *Exit) Quit(err error) {
	e.mu.Lock()
	fail := e.fail
	e.mu.Unlock()
	if fail != nil {
		fail(err)
	}
}
