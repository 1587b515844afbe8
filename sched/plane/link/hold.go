package link

import (
	"context"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
)

const drainPollInterval = 5 * time.Millisecond

// Holdable is a Daemon whose ops and questions can be held back while the daemon is replaced. They would fail
// otherwise, and nobody would know the outcome of an op that was under way.
type Holdable struct {
	Daemon

	mu       sync.Mutex
	released chan struct{} // nil: calls pass
	underWay int
}

// Hold makes new calls wait until release is called. It returns when no call is under way, or ctx has ended.
func (h *Holdable) Hold(ctx context.Context) (release func()) {
	released := make(chan struct{})
	h.mu.Lock()
	h.released = released
	h.mu.Unlock()

	for !h.isDrained() && clock.Sleep(ctx, drainPollInterval) {
	}

	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.released == released {
			h.released = nil
		}
		close(released)
	}
}

func (h *Holdable) isDrained() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.underWay == 0
}

// enter waits until calls pass. Unless it fails, the caller must call leave.
func (h *Holdable) enter(ctx context.Context) error {
	for {
		h.mu.Lock()
		released := h.released
		if released == nil {
			h.underWay++
			h.mu.Unlock()
			return nil
		}
		h.mu.Unlock()

		select {
		case <-released:
		case <-ctx.Done():
			return fault.Wrap("wait for the daemon's reload", ctx.Err())
		}
	}
}

func (h *Holdable) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.underWay--
}

// Propose implements Daemon. Renewals always pass, because the old daemon may serve for longer than a session lasts.
func (h *Holdable) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	switch op.(type) {
	case *plane.Renew, *plane.RenewFor:
		return h.Daemon.Propose(ctx, op)
	}

	if err := h.enter(ctx); err != nil {
		return plane.Result{}, err
	}
	defer h.leave()
	return h.Daemon.Propose(ctx, op)
}

// Ask implements Daemon.
func (h *Holdable) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	if err := h.enter(ctx); err != nil {
		return plane.Reply{}, 0, err
	}
	defer h.leave()
	return h.Daemon.Ask(ctx, a, fresh)
}

// ProposeAt implements Daemon.
func (h *Holdable) ProposeAt(ctx context.Context, peer string, op *plane.Commit) (plane.Result, error) {
	if err := h.enter(ctx); err != nil {
		return plane.Result{}, err
	}
	defer h.leave()
	return h.Daemon.ProposeAt(ctx, peer, op)
}

// AskAt implements Daemon.
func (h *Holdable) AskAt(ctx context.Context, peer string, a plane.Ask) (plane.Reply, error) {
	if err := h.enter(ctx); err != nil {
		return plane.Reply{}, err
	}
	defer h.leave()
	return h.Daemon.AskAt(ctx, peer, a)
}
