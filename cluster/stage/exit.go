package stage

import (
	"context"
	"sync"
)

// DaemonShutdownTrigger ends a running daemon.
type DaemonShutdownTrigger struct {
	mu   sync.Mutex
	fail context.CancelCauseFunc // nil before Run
}

// Set names the function that ends the daemon.
func (t *DaemonShutdownTrigger) Set(fail context.CancelCauseFunc) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.fail = fail
}

// CanQuit reports whether the daemon runs.
func (t *DaemonShutdownTrigger) CanQuit() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.fail != nil
}

// Quit ends Run with an error.
func (t *DaemonShutdownTrigger) Quit(err error) {
	t.mu.Lock()
	fail := t.fail
	t.mu.Unlock()
	if fail != nil {
		fail(err)
	}
}
