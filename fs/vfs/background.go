package vfs

import "sync"

// backgroundGroup owns the goroutines of background work. While FS.Run is not running, callers do the work themselves,
// so no goroutine outlives Run and no work is lost.
type backgroundGroup struct {
	mu      sync.Mutex
	running bool
	wg      sync.WaitGroup
}

// run runs fn in a new goroutine, or in the caller's if FS.Run is not running.
func (g *backgroundGroup) run(fn func()) {
	if !g.start(fn) {
		fn()
	}
}

// start runs fn in a new goroutine. If FS.Run is not running, it returns false and does not call fn.
func (g *backgroundGroup) start(fn func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running {
		g.wg.Go(fn)
	}
	return g.running
}

// isRunning reports whether Run is running.
func (g *backgroundGroup) isRunning() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.running
}

// begin records that FS.Run has begun, so that start succeeds from now on.
func (g *backgroundGroup) begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = true
}

// end waits until every goroutine has ended. From then on callers do the work.
func (g *backgroundGroup) end() {
	g.mu.Lock()
	g.running = false
	g.mu.Unlock()
	g.wg.Wait()
}
