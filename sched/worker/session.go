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

// closeOldSessions closes the sessions of earlier sidecars of this machine. It reports whether it succeeded.
func (w *Worker) closeOldSessions(ctx context.Context) bool {
	opCtx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	self := w.opts.Daemon.Self()
	if self == "" {
		return false
	}

	r, _, err := w.opts.Daemon.Ask(opCtx, plane.Ask{What: plane.AskSessions}, true)
	for _, s := range r.Sessions {
		if err == nil && s.Home == plane.WorkerHome(self) {
			_, err = w.opts.Daemon.Propose(opCtx, &plane.Close{Session: s.ID})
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

	// The session's time counts from before the proposal, so it ends here no later than in the cluster.
	startTime := w.clock()
	home := plane.WorkerHome(self)
	res, err := w.opts.Daemon.Propose(ctx, &plane.Open{TTL: int64(sessionTTL), Owner: home, Home: home})
	if err != nil {
		return 0, err
	}

	ttl := sessionTTL // the daemon grants more on slow machines and links
	r, _, err := w.opts.Daemon.Ask(ctx, plane.Ask{What: plane.AskSession, Number: res.ID}, false)
	if err == nil && len(r.Sessions) == 1 {
		ttl = time.Duration(r.Sessions[0].TTL)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.session = res.ID
	w.renewedAt = startTime
	w.extraTTL = ttl - sessionTTL
	w.outage = sessionOutageState{}
	clock.Wake(w.sessionOpened)
	return res.ID, nil
}

// runSessionRenewal renews the session every second. It closes the session when this peer has had no attempt for
// sessionIdleTimeout.
func (w *Worker) runSessionRenewal(ctx context.Context) {
	defer w.closersWG.Wait()
	for clock.Await(ctx, w.sessionOpened) {
		w.renewUntilClosed(ctx)
	}
}

func (w *Worker) renewUntilClosed(ctx context.Context) {
	for range clock.Ticks(ctx, renewInterval) {
		w.mu.Lock()
		id := w.session
		idle := len(w.attempts) == 0 && w.clock()-w.lastActive > sessionIdleTimeout
		w.mu.Unlock()
		switch {
		case id == 0:
			return
		case idle:
			w.closeSession(ctx)
		default:
			w.renewSession(ctx, id)
		}
	}
}

// renewSession renews the session, and retries until the session is safe or lost.
func (w *Worker) renewSession(ctx context.Context, id uint64) {
	for {
		sentAt := w.clock()
		res, keepSession, err := w.proposeRenewal(ctx, id)
		switch {
		case !keepSession:
			w.abandonSession(ctx, id, "the cluster cannot be reached")
			return
		case err == nil && slices.Contains(res.Gone, id):
			w.abandonSession(ctx, id, "its time was over before the cluster heard of this peer again")
			return
		case err == nil:
			w.recordRenewal(id, sentAt, res)
			if !w.reviewAttempts(ctx, id) {
				break
			}
			if w.setDeadlineIfSafe(id) {
				w.slots.resumeAll()
				return
			}
			continue // the answer took so long that the next renewal is due
		case ctx.Err() != nil:
			return
		case !errors.Is(err, fault.Unreachable) && !errors.Is(err, fault.Timeout):
			w.opts.Logger.Warn("cannot renew the session of tasks", "err", err)
		}
		clock.Sleep(ctx, retryDelay)
	}
}

// proposeRenewal waits for one renewal, however slow, and meanwhile freezes or kills the attempts (enforceExpiry).
// keepSession is false if the session must be given up.
func (w *Worker) proposeRenewal(ctx context.Context, id uint64) (res renewal, keepSession bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	proposeDone := make(chan struct{})
	go func() {
		defer close(proposeDone)
		res, err = w.renewWithExtensions(ctx, id)
	}()

	for {
		nextCheck, ok := w.enforceExpiry(id)
		if !ok {
			cancel()
			<-proposeDone
			return res, false, err
		}
		select {
		case <-proposeDone:
			return res, true, err
		case <-time.After(nextCheck - w.clock()):
		}
	}
}

// enforceExpiry freezes the attempts when the session has less than freezeMargin left. When no time is left, it kills
// those that other peers may now run. The others stay frozen, because only the log knows whether the session has
// expired. enforceExpiry returns the time of its next call, or false if the session must be given up.
func (w *Worker) enforceExpiry(id uint64) (nextCheck time.Duration, keepSession bool) {
	w.mu.Lock()
	expiry := w.expiryLocked()
	closed := w.session != id
	w.mu.Unlock()
	if closed || w.clock() < expiry-freezeMargin {
		return expiry - freezeMargin, !closed
	}

	w.slots.halt()
	w.opts.Deadline(0) // frozen programs do no harm
	if w.clock() < expiry {
		return expiry, true
	}
	return w.killExpired(expiry)
}

// expiryLocked returns the earliest time at which the log may take attempts from the session.
func (w *Worker) expiryLocked() time.Duration { return w.renewedAt + sessionTTL + w.extraTTL }

// killExpired kills the programs that other peers may start again by now, and holders whose grants others may get. If
// all attempts are such programs, it only returns false: the session is not worth keeping then. Its results are those
// of enforceExpiry.
func (w *Worker) killExpired(expiry time.Duration) (nextCheck time.Duration, keepSession bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock()
	giveUpAt := expiry + frozenWaitMax
	nextCheck = giveUpAt + extensionMax

	var toKill []*localAttempt
	for _, a := range w.attempts {
		end := expiry + a.outage.extension
		giveUpAt = max(giveUpAt, end+frozenWaitMax)
		switch {
		case a.isDone():
		case a.reportingFinish.Load():
			keepSession = true
		case a.outage.wasExtended && a.isHolder() && !a.outage.inHandover, a.repeatable && now >= end:
			toKill = append(toKill, a)
		case a.repeatable:
			nextCheck = min(nextCheck, end)
			keepSession = true
		default:
			keepSession = true
		}
	}

	// Without attempts, a Take op may be on its way.
	if now >= giveUpAt || (!keepSession && len(toKill) > 0) {
		return 0, false
	}
	for _, a := range toKill {
		w.killFrozenLocked(a)
	}
	return min(nextCheck, giveUpAt), true
}

// recordRenewal records a successful renewal.
func (w *Worker) recordRenewal(id uint64, sentAt time.Duration, r renewal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session == id {
		w.recordExtensionsLocked(r)
		w.renewedAt = sentAt
		w.extraTTL = max(w.extraTTL, time.Duration(r.Count)-sessionTTL) // Count is 0 after a plane.Renew
	}
}

// setDeadlineIfSafe reports whether the session is safe. Otherwise the programs stay frozen, and need no deadline.
func (w *Worker) setDeadlineIfSafe(id uint64) (safe bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	safe = w.sessionIsSafeLocked(id)
	if safe {
		w.setDeadlineLocked()
	}
	return safe
}

// setDeadlineLocked makes sure that the running programs die before their session can expire, even if this process
// hangs.
func (w *Worker) setDeadlineLocked() {
	for _, a := range w.attempts {
		if a.launched && a.Session == w.session && !a.isDone() {
			// The duration is at least 1, because 0 would remove the deadline.
			w.opts.Deadline(max(w.expiryLocked()-killMargin-w.clock(), 1))
			return
		}
	}
	w.opts.Deadline(0)
}

// sessionIsSafe reports whether the session is sure to last for at least freezeMargin. For that time no other peer can
// run the session's tasks.
func (w *Worker) sessionIsSafe(session uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sessionIsSafeLocked(session)
}

func (w *Worker) sessionIsSafeLocked(session uint64) bool {
	return w.session == session && !w.outage.lapsed && w.clock() < w.expiryLocked()-freezeMargin
}

// awaitSession waits until sessionIsSafe is true. It returns false if ctx has ended.
func (w *Worker) awaitSession(ctx context.Context, session uint64) bool {
	for !w.sessionIsSafe(session) {
		if ctx.Err() != nil {
			return false
		}
		clock.Sleep(ctx, retryDelay)
	}
	return ctx.Err() == nil // the attempt may have been lost although its session lives
}

// abandonSession gives up the session and kills all attempts, because other peers may now run their tasks.
func (w *Worker) abandonSession(ctx context.Context, id uint64, reason string) {
	w.mu.Lock()
	closed := w.session != id // after its last attempt; present attempts belong to the next session
	if !closed {
		w.session = 0
	}
	wasExtended := w.outage.wasExtended
	w.mu.Unlock()
	if closed {
		w.slots.resumeAll()
		return
	}

	w.opts.Logger.Warn("running tasks abandoned: other peers may run them now", "why", reason)
	w.abandonAll()
	w.opts.Deadline(0)
	w.slots.resetHalt()
	if wasExtended {
		w.closersWG.Go(func() { w.closeWhenReachable(ctx, id) })
	}
}

// abandonAll ends all attempts without telling the log.
func (w *Worker) abandonAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.attempts {
		a.abandon()
	}
}

// announceShutdown tells the log that this worker ends on purpose.
func (w *Worker) announceShutdown(ctx context.Context) {
	w.mu.Lock()
	id := w.session
	idle := len(w.attempts) == 0
	w.mu.Unlock()
	if id == 0 || idle {
		return
	}

	opCtx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if _, err := w.opts.Daemon.Propose(opCtx, &plane.Excuse{Session: id}); err != nil {
		w.opts.Logger.Info("cannot announce the stop: the running attempts count as lost", "err", err)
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

	opCtx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if _, err := w.opts.Daemon.Propose(opCtx, &plane.Close{Session: id}); err != nil {
		w.opts.Logger.Warn("cannot close the session of tasks: left to expire", "err", err)
	}
}
