package stage

import (
	"context"
	"sync"
)

// ExitSwitch ends a running daemon.
type ExitSwitch struct {
	mu   sync.Mutex
	fail context.CancelCauseFunc // nil before Run
}

// Set names the function that ends the daemon.
func (e *ExitSwitch) Set(fail context.CancelCauseFunc) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fail = fail
}

// CanQuit reports whether the daemon runs.
func (e *ExitSwitch) CanQuit() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fail != nil
}

// Quit ends Run with an error.
func (e *ExitSwitch) Quit(err error) {
	e.mu.Lock()
	fail := e.fail
	e.mu.Unlock()
	if fail != nil {
		fail(err)
	}
}
