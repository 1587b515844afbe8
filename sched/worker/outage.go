package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// An old attempt outlasts its session's TTL by an extension (plane.ExtendAttempts), so that an outage does not waste
// its work. Its program is frozen as early as any other. After such an outage the session is lapsed: a renewal no
// longer proves that all attempts are still this peer's. Nothing is thawed before reviewAttempts has decided on each.

const (
	agePerExtension  = 20           // an attempt's extension is this part of its age
	extensionMin     = freezeMargin // every attempt outlives so short an outage
	extensionMax     = 5 * time.Minute
	extendRetryDelay = 10 * time.Second // after the daemon has refused extensions
	mountWaitMax     = 30 * time.Second // after an outage; then the mount counts as harmed
	mountTrustTime   = time.Second      // after the mount has served; it spares short tasks the question
)

// ControlPlaneUser is a Process whose program may call the control plane.
type ControlPlaneUser interface {
	// HoldsGrants reports whether the program has permits or messages, or waits for some. Others get them during an
	// outage.
	HoldsGrants() bool
	// ConfirmGrants reports whether the program still has all of them. After an error that is not known.
	ConfirmGrants(ctx context.Context) (bool, error)
	// LostCall reports whether the program's last call has failed because the cluster did not answer.
	LostCall() bool
}

// attemptOutageState is the part of a localAttempt that decides whether it outlives an outage.
type attemptOutageState struct {
	launchedAt  time.Duration
	extension   time.Duration // as of the last successful renewal
	wasExtended bool          // the log may have an extension for it
	hasClaims   bool
	inHandover  bool // its last extension was for a handover, which claims and permits outlast
	seesDrive   bool
	isLast      bool // the task fails if this attempt is lost
	output      *Output
}

// sessionOutageState is the part of a Worker that concerns the extensions of its session.
type sessionOutageState struct {
	wasExtended bool             // the log may have extensions
	lapsed      bool             // since then the TTL may have ended
	refusedTill time.Duration    // no extensions are asked for before this time
	mountBefore link.MountHealth // at the last renewal before the outage

	reviewSince    time.Duration // when the cluster answered again; 0: it has not
	lateFiles      []uint64      // have had unflushed changes ever since the mount serves again
	knowsLateFiles bool
}

func newAttemptOutageState(job *Job, now time.Duration) attemptOutageState {
	t := &job.Task
	return attemptOutageState{
		launchedAt: now,
		hasClaims:  len(t.Claims) > 0,
		output:     job.Output,
		seesDrive:  job.seesDrive(),
		isLast:     t.Once || t.Lost+1 >= plane.LostMax,
	}
}

// seesDrive reports whether the program may use this peer's mount.
func (j *Job) seesDrive() bool { return j.Mount != "" && (j.Task.OnDrive() || !j.Task.TrustCache) }

// isHolder reports whether the program has permits, messages or claims. The caller holds the worker's mu.
func (a *localAttempt) isHolder() bool {
	user, ok := a.proc.(ControlPlaneUser)
	return a.outage.hasClaims || (ok && user.HoldsGrants())
}

// extensionFor returns the time by which an attempt of this age outlasts its session's TTL.
func extensionFor(age time.Duration) time.Duration {
	if age/agePerExtension < extensionMin {
		return 0
	}
	return min(age/agePerExtension, extensionMax)
}

// planExtensions returns the extensions for the next renewal.
func (w *Worker) planExtensions(session uint64) (extensions []plane.Extension) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock()
	if now < w.outage.refusedTill {
		return nil
	}

	inHandover := w.inHandoverLocked()
	for _, a := range w.attempts {
		a.outage.inHandover = inHandover
		if a.proc == nil || a.Session != session || a.isDone() || a.stopRequested || a.givingBack {
			continue
		}
		if a.isHolder() && !inHandover {
			continue
		}
		extension := extensionFor(now - a.outage.launchedAt + w.opts.AddedAge)
		if inHandover {
			extension = max(extension, HandoverMax)
		}
		if extension > 0 && len(extensions) < plane.ExtensionsMax {
			a.outage.wasExtended = true
			w.outage.wasExtended = true
			extensions = append(extensions, plane.Extension{Token: a.Token, Time: int64(extension)})
		}
	}
	return extensions
}

// renewal is the outcome of a successful renewal.
type renewal struct {
	plane.Result
	extensions []plane.Extension
	mount      link.MountHealth // from before the op; only with extensions
}

// renewWithExtensions proposes one renewal. It has no extensions if the daemon refuses them, as it does before
// the machine sleeps.
func (w *Worker) renewWithExtensions(ctx context.Context, session uint64) (r renewal, err error) {
	r.extensions = w.planExtensions(session)
	if len(r.extensions) > 0 {
		r.mount, _ = w.askMount(ctx, false) // after an error, the next outage counts as harmful
		r.Result, err = w.opts.Daemon.Propose(ctx, &plane.ExtendAttempts{
			Prolong:    plane.Prolong{Session: session, TTL: int64(sessionTTL)},
			Extensions: r.extensions,
		})
		if err == nil || errors.Is(err, fault.Unreachable) || errors.Is(err, fault.Timeout) || ctx.Err() != nil {
			return r, err
		}

		w.mu.Lock()
		w.outage.refusedTill = w.clock() + extendRetryDelay
		w.mu.Unlock()
	}

	res, err := w.opts.Daemon.Propose(ctx, &plane.Renew{Sessions: []uint64{session}})
	return renewal{Result: res}, err
}

func (w *Worker) askMount(ctx context.Context, withFiles bool) (link.MountHealth, error) {
	ctx, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()
	return w.opts.MountHealth(ctx, withFiles)
}

// awaitMount waits until the mount serves, but not longer than mountWaitMax. After an outage the cluster answers before
// the mount does, and an attempt that started in between would fail its task.
func (w *Worker) awaitMount(ctx context.Context) {
	began := w.clock()
	if began < time.Duration(w.mountTrustedTill.Load()) {
		return
	}

	for w.clock()-began < mountWaitMax {
		askedAt := w.clock()
		health, err := w.askMount(ctx, false)
		if err != nil { // the program finds out
			return
		}
		if health.Serves {
			w.mountTrustedTill.Store(int64(askedAt + mountTrustTime))
			return
		}
		if !clock.Sleep(ctx, retryDelay) {
			return
		}
	}
}

// recordExtensionsLocked is called for a successful renewal, while w.renewedAt is still that of the one before.
func (w *Worker) recordExtensionsLocked(r renewal) {
	if w.outage.wasExtended && w.clock() >= w.expiryLocked() {
		w.outage.lapsed = true
		w.outage.reviewSince = 0
	}
	if !w.outage.lapsed {
		w.outage.mountBefore = r.mount
	}

	for _, a := range w.attempts {
		a.outage.extension = 0
	}
	for _, e := range r.extensions {
		if a := w.attempts[e.Token]; a != nil {
			a.outage.extension = time.Duration(e.Time)
		}
	}
}

// reviewAttempts ends the lapse of a session that has just been renewed. It kills the programs that must not continue.
// It returns false if it cannot decide yet.
func (w *Worker) reviewAttempts(ctx context.Context, session uint64) bool {
	w.mu.Lock()
	lapsed := w.outage.lapsed
	isOutdated := w.clock() >= w.expiryLocked()-freezeMargin
	attempts := slices.Collect(maps.Values(w.attempts)) // later ones may be missing from the list below
	needsMount := slices.ContainsFunc(attempts, func(a *localAttempt) bool {
		return a.outage.seesDrive && !a.givingBack && !a.isDone()
	})
	w.mu.Unlock()
	if !lapsed {
		return true
	}

	w.slots.halt() // this process may have been too slow to do it
	w.opts.Deadline(0)
	if isOutdated { // the renewal was sent during the outage, so the session would lapse again at once
		return false
	}

	mountHarmed := false
	if needsMount {
		var known bool
		if mountHarmed, known = w.judgeMount(ctx); !known {
			return false
		}
	}

	// This peer has applied the renewal, so its own state is new enough.
	askCtx, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()
	reply, _, err := w.opts.Daemon.Ask(askCtx, plane.Ask{What: plane.AskWork}, false)
	if err != nil {
		return false
	}

	for _, a := range attempts {
		isListed := slices.ContainsFunc(reply.Attempts, func(l plane.Attempt) bool { return l.Token == a.Token })
		keepsGrants, err := w.keepsGrants(ctx, a)
		if err != nil {
			return false
		}
		if risk := w.reviewAttempt(a, isListed, keepsGrants, mountHarmed); risk != "" {
			w.note(a, fmt.Sprintf("while %s was disconnected, %s", a.Peer, risk))
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session == session {
		w.outage.lapsed = false
	}
	return true
}

// keepsGrants reports whether the permits, messages and claims of an attempt have outlasted an outage. Only those of a
// handover can.
func (w *Worker) keepsGrants(ctx context.Context, a *localAttempt) (bool, error) {
	w.mu.Lock()
	inHandover := a.outage.inHandover
	user, mayCall := a.proc.(ControlPlaneUser)
	w.mu.Unlock()
	if !inHandover || !mayCall {
		return inHandover, nil
	}

	ctx, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()
	return user.ConfirmGrants(ctx)
}

// reviewAttempt kills a program that must not continue. If one continues although it is harmed, the result says how.
func (w *Worker) reviewAttempt(a *localAttempt, isListed, keepsGrants, mountHarmed bool) (risk string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.Session != w.session || a.isDone() || a.reportingFinish.Load() {
		return ""
	}

	harm := ""
	if user, ok := a.proc.(ControlPlaneUser); ok && user.LostCall() {
		harm = "a call of this task to the cluster has failed"
	} else if mountHarmed && a.outage.seesDrive {
		harm = "calls to the drive may have failed, or written bytes may be lost"
	}

	switch {
	case !isListed:
		w.killFrozenLocked(a)
		a.abandon()
	case a.givingBack:
	case a.outage.wasExtended && a.isHolder() && !keepsGrants:
		w.killFrozenLocked(a)
	case harm == "":
		w.opts.Logger.Info("a task continues after an outage", "task", a.ID)
	case a.outage.isLast:
		w.opts.Logger.Warn("a task that cannot start again continues after an outage", "task", a.ID, "risk", harm)
		return harm
	default:
		w.opts.Logger.Warn("a task starts again after an outage", "task", a.ID, "why", harm)
		w.killFrozenLocked(a)
	}
	return ""
}

// killFrozenLocked kills a halted program, and hands its task over. The program is not thawed meanwhile.
func (w *Worker) killFrozenLocked(a *localAttempt) {
	w.slots.neverThaw(jobID(a.ID, a.Token))
	a.givingBack = true
	a.cancel()
}

// judgeMount reports whether the outage has made the mount fail a call or flush that may concern a task, or lose bytes
// or locks. That is known only when the mount serves again, and has flushed the changes from before the outage.
func (w *Worker) judgeMount(ctx context.Context) (harmed, known bool) {
	health, err := w.askMount(ctx, true)

	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.outage
	if s.reviewSince == 0 {
		s.reviewSince = w.clock()
		s.knowsLateFiles = false
	}

	if err == nil && health.Serves {
		if s.knowsLateFiles {
			health.Unflushed = slices.DeleteFunc(health.Unflushed,
				func(ino uint64) bool { return !slices.Contains(s.lateFiles, ino) })
		}
		s.lateFiles = health.Unflushed
		s.knowsLateFiles = true
		if len(s.lateFiles) == 0 {
			return w.mountChangedLocked(health), true
		}
	}
	return true, w.clock()-s.reviewSince > mountWaitMax
}

// closeWhenReachable closes a session that this worker has given up. Its extensions would delay the tasks.
func (w *Worker) closeWhenReachable(ctx context.Context, session uint64) {
	for ctx.Err() == nil {
		opCtx, cancel := context.WithTimeout(ctx, opTimeout)
		_, err := w.opts.Daemon.Propose(opCtx, &plane.Close{Session: session})
		cancel()
		if !errors.Is(err, fault.Unreachable) && !errors.Is(err, fault.Timeout) {
			return
		}
		clock.Sleep(ctx, renewInterval)
	}
}
