package vfs

import "sync"

// taskGroup owns the goroutines of background work. While Run is not running, callers do the work themselves, so no
// goroutine outlives Run and no work is lost.
type taskGroup struct {
	mu      sync.Mutex
	running bool
	wg      sync.WaitGroup
}

// run runs fn in a goroutine of Run, or in the caller's if Run is not running.
func (t *taskGroup) run(fn func()) {
	if !t.start(fn) {
		fn()
	}
}

// start runs fn in a goroutine of Run. It returns false if Run is not running.
func (t *taskGroup) start(fn func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running {
		t.wg.Go(fn)
	}
	return t.running
}

// isRunning reports whether Run is running.
func (t *taskGroup) isRunning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.running
}

// begin makes start succeed.
func (t *taskGroup) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running = true
}

// end waits until every goroutine has ended. From then on callers do the work.
func (t *taskGroup) end() {
	t.mu.Lock()
	t.running = false
	t.mu.Unlock()
	t.wg.Wait()
}
