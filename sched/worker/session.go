package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// home returns the value of plane.Session.Home that marks the sessions of a peer's worker.
func home(peer string) string { return "tasks:" + peer }

// closeOldSessions closes the sessions of earlier sidecars of this machine. It reports whether it succeeded.
func (w *Worker) closeOldSessions(ctx context.Context) bool {
	bound, cancel := context.WithTimeout(ctx, opWithin)
	defer cancel()
	self := w.o.Daemon.Self()
	if self == "" {
		return false
	}
	r, _, err := w.o.Daemon.Ask(bound, plane.Ask{What: plane.AskSessions}, true)
	for _, s := range r.Sessions {
		if err == nil && s.Home == home(self) {
			_, err = w.o.Daemon.Propose(bound, &plane.Close{Session: s.ID})
		}
	}
	return err == nil
}

// ensureSession returns the session under which tasks are taken. It opens one if there is none.
func (w *Worker) ensureSession(ctx context.Context, self string) (uint64, error) {
	w.mu.Lock()
	id := w.session
	w.lastActive = w.clock()
	w.mu.Unlock()
	if id != 0 {
		return id, nil
	}
	if !w.closeOldSessions(ctx) { // also closes a session that this worker has given up
		return 0, fault.New("task take", fault.Unreachable, "the cluster does not answer")
	}
	began := w.clock()
	res, err := w.o.Daemon.Propose(ctx, &plane.Open{TTL: int64(sessionTTL), Owner: home(self), Home: home(self)})
	if err != nil {
		return 0, err
	}
	ttl := sessionTTL // the daemon grants more on slow machines and links
	r, _, err := w.o.Daemon.Ask(ctx, plane.Ask{What: plane.AskSession, Number: res.ID}, false)
	if err == nil && len(r.Sessions) == 1 {
		ttl = time.Duration(r.Sessions[0].TTL)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.session, w.renewed, w.extra = res.ID, began, ttl-sessionTTL
	clock.Wake(w.opened)
	return res.ID, nil
}

// keepSession renews the session every second. It closes the session when this peer has had no attempt for idleFor.
func (w *Worker) keepSession(ctx context.Context) {
	for clock.Await(ctx, w.opened) {
		w.keepUntilClosed(ctx)
	}
}

func (w *Worker) keepUntilClosed(ctx context.Context) {
	for range clock.Ticks(ctx, renewEvery) {
		w.mu.Lock()
		id, idle := w.session, len(w.attempts) == 0 && w.clock()-w.lastActive > idleFor
		w.mu.Unlock()
		switch {
		case id == 0:
			return
		case idle:
			w.closeSession(ctx)
		default:
			w.renew(ctx, id)
		}
	}
}

// renew renews the session, and retries until it succeeds. When the session has less than freezeMargin left, renew
// freezes the attempts; they continue if a renewal succeeds after all. When no time is left, renew kills them, because
// other peers may now run the tasks.
func (w *Worker) renew(ctx context.Context, id uint64) {
	for {
		began := w.clock()
		w.mu.Lock()
		left := w.renewed + sessionTTL + w.extra - began
		w.mu.Unlock()
		switch {
		case left <= 0:
			w.loseSession("the cluster cannot be reached")
			return
		case left <= freezeMargin:
			w.turns.halt()
			w.o.Deadline(0) // frozen programs do no harm
		default:
			left -= freezeMargin
		}
		bound, cancel := context.WithTimeout(ctx, left)
		res, err := w.o.Daemon.Propose(bound, &plane.Renew{Sessions: []uint64{id}})
		cancel()
		switch {
		case err == nil && slices.Contains(res.Gone, id):
			w.loseSession("its time was over before the cluster heard of this peer again")
			return
		case err == nil:
			w.mu.Lock()
			w.renewed = began
			w.setDeadlineLocked()
			w.mu.Unlock()
			if w.sessionIsSafe(id) {
				w.turns.resumeAll()
				return
			}
		case ctx.Err() != nil:
			return
		case !errors.Is(err, fault.Unreachable) && !errors.Is(err, fault.Timeout):
			w.o.Logger.Warn("cannot renew the session of tasks", "err", err)
		}
		clock.Sleep(ctx, retryAfter)
	}
}

// setDeadlineLocked makes sure that the running programs die before their session can expire, even if this process
// hangs.
func (w *Worker) setDeadlineLocked() {
	for _, a := range w.attempts {
		if a.launched && a.Session == w.session && !a.isDone() {
			w.o.Deadline(max(w.renewed+sessionTTL+w.extra-killMargin-w.clock(), 1))
			return
		}
	}
	w.o.Deadline(0)
}

// sessionIsSafe reports whether the session is sure to last for at least freezeMargin. For that time no other peer can
// run the session's tasks.
func (w *Worker) sessionIsSafe(session uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.session == session && w.clock()-w.renewed < sessionTTL+w.extra-freezeMargin
}

// awaitSession waits until sessionIsSafe is true. It returns false if ctx ends first.
func (w *Worker) awaitSession(ctx context.Context, session uint64) bool {
	for !w.sessionIsSafe(session) {
		if ctx.Err() != nil {
			return false
		}
		clock.Sleep(ctx, retryAfter)
	}
	return true
}

// loseSession gives up the session and kills all attempts, because other peers may now run their tasks.
func (w *Worker) loseSession(why string) {
	w.o.Logger.Warn("running tasks abandoned: other peers may run them now", "why", why)
	w.mu.Lock()
	w.session = 0
	w.mu.Unlock()
	w.abandonAll()
	w.o.Deadline(0)
	w.turns.resetHalt()
}

// abandonAll ends all attempts without telling the log.
func (w *Worker) abandonAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.attempts {
		a.abandon()
	}
}

// closeSession closes the session. The log then makes the session's unfinished tasks ready again.
func (w *Worker) closeSession(ctx context.Context) {
	w.mu.Lock()
	id := w.session
	w.session = 0
	w.setDeadlineLocked()
	w.mu.Unlock()
	if id == 0 {
		return
	}
	bound, cancel := context.WithTimeout(ctx, closeWithin)
	defer cancel()
	if _, err := w.o.Daemon.Propose(bound, &plane.Close{Session: id}); err != nil {
		w.o.Logger.Warn("cannot close the session of tasks: left to expire", "err", err)
	}
}
