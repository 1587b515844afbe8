package runner

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/net/clock"
)

// Limits of idle workers. A worker keeps the memory of its programs, so it is not kept for long.
const (
	idleWorkersMax    = 16
	workerIdleTimeout = time.Minute
	tasksPerWorkerMax = 1000
)

// workerReuseKey selects the programs that a used worker may run: those of the same user with the same isolation.
type workerReuseKey struct {
	user     string
	identity string
	memory   int64
	binds    string
	isLog    bool // its process has the name of a log's writer, and cannot change that
}

// workerPool has workers that wait for programs.
type workerPool struct {
	opts Options
	wake chan struct{} // a new worker was taken, or a used one must be watched

	mu              sync.Mutex
	closed          bool
	expiryScheduled bool             // run will look for workers that are idle for too long
	idleWorkers     []*workerProcess // the longest idle one first
}

func newWorkerPool(opts Options) *workerPool {
	return &workerPool{opts: opts, wake: make(chan struct{}, 1)}
}

// run keeps new workers ready, and ends those that are idle for too long, until ctx ends.
func (p *workerPool) run(ctx context.Context) {
	var expiryCheck <-chan time.Time // nil while no used worker is idle
	for ctx.Err() == nil {
		for p.unusedCount() < p.opts.Warm && ctx.Err() == nil {
			w, err := startWorker(p.opts.Binary)
			if err != nil {
				p.opts.Log.Warn("cannot start a worker in advance", "err", err)
				break
			}
			p.put(w)
		}

		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-expiryCheck:
			expiryCheck = nil
			p.quitExpired(time.Now())
		}
		if expiryCheck == nil && p.needsExpiryCheck() {
			expiryCheck = time.After(workerIdleTimeout / 4)
		}
	}
}

// needsExpiryCheck reports whether a used worker is idle. If none is, put wakes run for the next one.
func (p *workerPool) needsExpiryCheck() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expiryScheduled = slices.ContainsFunc(p.idleWorkers, func(w *workerProcess) bool { return w.taskCount > 0 })
	return p.expiryScheduled
}

func (p *workerPool) unusedCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for _, w := range p.idleWorkers {
		if w.taskCount == 0 {
			n++
		}
	}
	return n
}

// take returns a worker that was last used for key, or a new one.
func (p *workerPool) take(key workerReuseKey) (*workerProcess, error) {
	for {
		w, err := p.pickOrStart(key)
		if err != nil {
			return nil, err
		}
		select {
		case <-w.exited: // it was killed while it was idle
			w.quit()
		default:
			return w, nil
		}
	}
}

func (p *workerPool) pickOrStart(key workerReuseKey) (*workerProcess, error) {
	p.mu.Lock()

	// A used worker with the same key is preferred to an unused one, which any program can take.
	best := -1
	for i, w := range p.idleWorkers {
		if (w.taskCount > 0 && w.key == key) || (w.taskCount == 0 && (best < 0 || p.idleWorkers[best].taskCount == 0)) {
			best = i
		}
	}

	var w *workerProcess
	if best >= 0 {
		w = p.idleWorkers[best]
		p.idleWorkers = slices.Delete(p.idleWorkers, best, best+1)
	}
	p.mu.Unlock()

	if w != nil && w.taskCount > 0 {
		return w, nil
	}

	// An unused worker is taken or was missing, so run must start another in advance.
	clock.Wake(p.wake)
	if w == nil {
		var err error
		if w, err = startWorker(p.opts.Binary); err != nil {
			return nil, err
		}
	}
	w.key = key
	return w, nil
}

// put returns a worker to the pool. If too many are idle, the longest idle one is ended.
func (p *workerPool) put(w *workerProcess) {
	w.idleSince = time.Now()
	p.mu.Lock()
	var surplus *workerProcess
	p.idleWorkers = append(p.idleWorkers, w)
	if w.taskCount > 0 && !p.expiryScheduled {
		clock.Wake(p.wake)
	}
	switch oldestUsed := slices.IndexFunc(p.idleWorkers, func(w *workerProcess) bool { return w.taskCount > 0 }); {
	case p.closed:
		surplus = w
		p.idleWorkers = nil
	case len(p.idleWorkers) > idleWorkersMax+max(0, p.opts.Warm) && oldestUsed >= 0:
		surplus = p.idleWorkers[oldestUsed]
		p.idleWorkers = slices.Delete(p.idleWorkers, oldestUsed, oldestUsed+1)
	}
	p.mu.Unlock()

	if surplus != nil {
		surplus.quit()
	}
}

func (p *workerPool) quitExpired(now time.Time) {
	p.mu.Lock()
	var expired, kept []*workerProcess
	for _, w := range p.idleWorkers {
		if w.taskCount > 0 && now.Sub(w.idleSince) > workerIdleTimeout {
			expired = append(expired, w)
		} else {
			kept = append(kept, w)
		}
	}
	p.idleWorkers = kept
	p.mu.Unlock()

	for _, w := range expired {
		w.quit()
	}
}

// close ends all idle workers, and every one that is returned later.
func (p *workerPool) close() {
	p.mu.Lock()
	p.closed = true
	idle := p.idleWorkers
	p.idleWorkers = nil
	p.mu.Unlock()
	for _, w := range idle {
		w.quit()
	}
}
