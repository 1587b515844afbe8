package main

import (
	"context"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/sched/control"
	"dfs/sched/plane/link"
	"dfs/sched/worker"
)

const (
	drainTimeout       = 2 * time.Second // for the calls to the old daemon that are under way
	daemonPollInterval = 50 * time.Millisecond
)

// daemonHandover carries tasks and clients over a reload that replaces only the daemon.
type daemonHandover struct {
	worker  *worker.Worker
	service *control.Service
	calls   *link.Holdable // of tasks and clients
	daemon  *link.Remote

	mu     sync.Mutex // held during begin and cancel
	finish func()     // ends the last handover, and waits for that; nil: there was none
}

// begin returns when the daemon may end. The handover lasts until another daemon answers, or sidecarCtx ends.
func (h *daemonHandover) begin(ctx, sidecarCtx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.finish != nil {
		h.finish()
	}

	h.worker.BeginHandover(ctx)
	drainCtx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	old, _ := h.daemon.MountHealth(drainCtx, false) // after an error, any daemon counts as the next one
	release := h.calls.Hold(drainCtx)
	h.service.BeginHandover(ctx) // no session can be added now

	handoverCtx, end := context.WithCancel(sidecarCtx)
	var waiter sync.WaitGroup
	waiter.Go(func() {
		h.awaitOtherDaemon(handoverCtx, old.Daemon)
		release()
		h.worker.EndHandover(handoverCtx)
		h.service.EndHandover()
	})
	h.finish = func() {
		end()
		waiter.Wait()
	}
}

func (h *daemonHandover) awaitOtherDaemon(ctx context.Context, old int64) {
	ctx, cancel := context.WithTimeout(ctx, worker.HandoverMax)
	defer cancel()
	for clock.Sleep(ctx, daemonPollInterval) {
		if health, err := h.daemon.MountHealth(ctx, false); err == nil && health.Daemon != old {
			return
		}
	}
}

// cancel ends the handover after a refused reload.
func (h *daemonHandover) cancel() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.finish != nil {
		h.finish()
	}
}
