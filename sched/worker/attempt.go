package worker

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/trust"
)

// localAttempt is one run of a task on this peer. The worker keeps it until the program has ended and the replicated
// state no longer lists the attempt.
type localAttempt struct {
	plane.Attempt
	cancel          context.CancelFunc // kills the program; a Finish op still reports the end
	abandon         context.CancelFunc // kills the program, and prevents the Finish op
	reportingFinish atomic.Bool        // the program has ended, and the Finish op is being proposed
	done            chan struct{}      // closed when the attempt's goroutine has ended, with or without a Finish op

	// guarded by the worker's mu
	launched      bool               // the program may have started
	name          string             // of its task, once it is launched
	atMostOnce    bool               // it is launched, and no other attempt may follow; so a drain lets it finish
	repeatable    bool               // it is launched, and another attempt follows if this one is lost
	proc          Process            // set once the program has started
	stopRequested bool               // the worker has decided to stop the program, for example after a cancellation
	givingBack    bool               // the worker ends it, as for a drain, so another peer should run the task
	grace         *time.Duration     // between TERM and KILL; nil: the task's own setting
	outage        attemptOutageState // set when it is launched

	// also guarded by the worker's mu
	reserved  plane.Resources // see Worker.reserve
	mayBeLost bool            // it is launched, and its task would not fail if the attempt were lost
}

func (a *localAttempt) isDone() bool { return clock.IsClosed(a.done) }

// reconcile compares the attempts that run on this machine with the list of attempts in the replicated state. It starts
// the listed attempts of this peer's session, stops the cancelled ones, and kills attempts that are not listed.
//
// If upToDate is false, the list may be too old to contain an attempt that has just started, so killing an unlisted
// attempt could be a mistake. In that case reconcile returns false instead of killing, and the caller must call it
// again with an up-to-date list. In all other cases reconcile returns true.
func (w *Worker) reconcile(ctx context.Context, listedAttempts []plane.Attempt, upToDate bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	isListed := map[uint64]bool{}
	for _, a := range listedAttempts {
		// Attempts of an earlier session are not started: closing that session gives their tasks back.
		if a.Session != w.session || w.session == 0 {
			continue
		}
		isListed[a.Token] = true
		if w.attempts[a.Token] == nil {
			w.startAttemptLocked(ctx, a)
		}
		if a.Cancelled {
			w.endAttemptLocked(w.attempts[a.Token])
		}
		w.slots.setStopped(jobID(a.ID, a.Token), a.Stopped && !a.Cancelled)
	}

	for token, a := range w.attempts {
		switch {
		case isListed[token], a.reportingFinish.Load() && !a.isDone():
			// listed, or just reporting its end: leave it alone
		case a.isDone():
			delete(w.attempts, token)
			w.lastActive = w.clock()
		case !upToDate:
			return false
		default:
			a.abandon()
		}
	}
	return true
}

func (w *Worker) startAttemptLocked(ctx context.Context, listed plane.Attempt) {
	a := &localAttempt{Attempt: listed, done: make(chan struct{})}

	// The end of the worker's context must not kill the program at once: at shutdown, Worker.Run sends it SIGTERM
	// first.
	ctx, a.abandon = context.WithCancel(context.WithoutCancel(ctx))
	programCtx, cancel := context.WithCancel(ctx)
	a.cancel = cancel
	w.attempts[listed.Token] = a

	w.attemptsWG.Go(func() {
		defer w.requestStep()
		defer close(a.done)
		defer a.abandon()
		op := w.runAttempt(programCtx, a)
		if w.isGivingBack(a) && !op.OK() {
			// The worker has stopped the program itself, for a shutdown or a drain, so a Finish op would wrongly report
			// a failure.
			a.reportingFinish.Store(true)
			w.handOverTask(ctx, a)
			return
		}
		a.reportingFinish.Store(true)
		if !w.loseIfEvicted(ctx, a) {
			w.reportFinish(ctx, op)
		}
	})
}

func jobID(task, token uint64) string { return fmt.Sprintf("%d.%d", task, token) }

// runAttempt waits for a slot, runs the program of an attempt to its end, and returns the op that reports the end.
func (w *Worker) runAttempt(ctx context.Context, a *localAttempt) *plane.Finish {
	op := &plane.Finish{ID: a.ID, Token: a.Token}
	reply, err := w.readTask(ctx, a.ID)
	if err != nil {
		return markRefused(op, err)
	}

	job := Job{
		ID:       jobID(a.ID, a.Token),
		Task:     reply.Tasks[0],
		Program:  reply.Program,
		Restored: reply.Checkpoint,
		Mount:    w.opts.Mount(),
	}
	secretName := job.Task.Private
	job.SaveCheckpoint = func(ctx context.Context, state []byte) error {
		op := &plane.Keep{ID: a.ID, Token: a.Token, State: state}
		if secretName != "" {
			return w.saveSecretCheckpoint(secretName, op)
		}
		_, err := w.opts.Daemon.Propose(ctx, op)
		return err
	}

	if w.opts.Trust != nil && (job.Task.NoSandbox || !w.opts.WholeSandbox) {
		job.Trusted, err = w.opts.Trust.Has(ctx, trust.TaskMarks(a.ID, job.Program, job.Task.Spec)[0])
		if err != nil {
			return w.redact(secretName, markRefused(op, err))
		}
	}

	if secretName != "" {
		if err := w.loadSecret(&job); err != nil {
			return markRefused(op, err)
		}
	}
	if err := w.checkMember(&job.Task); err != nil {
		return w.redact(secretName, markRefused(op, err))
	}

	isUnwelcome := false
	if job.Task.NoSandbox {
		if isUnwelcome, err = w.admit(ctx, reply.Tasks[0].Ready(), &job); err != nil {
			return w.redact(secretName, markRefused(op, err))
		}
	}

	// The log has the drive's numbers of users and groups, which may differ from this machine's.
	options, env := job.Task.RunOptions()
	options.As = options.As.Renumbered(w.opts.IDs.Users.Here, w.opts.IDs.Groups.Here)
	job.Task.Env = options.Variables(env)

	if isUnwelcome || !w.reserve(a) || !w.holdCards(ctx, &job, a.Cards) {
		clock.Sleep(ctx, giveBackAfter) // or this peer could take it again and again until its next report
		op.GiveBack = true
		return op
	}
	defer w.releaseCards(a.Cards)

	slot, err := w.slots.awaitSlot(ctx, job.ID, job.Task)
	if err != nil {
		return markRefused(op, err)
	}
	defer w.slots.removeAttempt(job.ID)
	if slot.gaveUpWaiting {
		// No slot became free in time, so the task goes back to the cluster. This peer has taken too many tasks in
		// advance. Recording a long duration raises the average run time, which makes the peer take fewer.
		w.recordDuration(giveBackAfter)
		op.GiveBack = true
		return op
	}

	job.Output = w.outputs.create(a.ID, job.Task.Attempt)
	defer job.Output.Close()
	if job.Task.Fed {
		feed, closeFeed := w.openFeed(a.ID, func() { w.endAttempt(a) })
		defer closeFeed()
		job.Feed = feed
	}

	if job.seesDrive() {
		w.awaitMount(ctx)
	}
	if err := w.prepareOutDir(&job, a.Token); err != nil {
		return w.redact(secretName, markRefused(op, fault.Wrap(w.opts.Daemon.Self(), err)))
	}

	// If the session is about to expire, another peer may soon take the task, so wait for a renewal before starting the
	// program. The wait fails only if ctx has ended. That needs no check, because Start kills a program whose context
	// has ended.
	w.awaitSession(ctx, a.Session)
	if !w.markLaunched(a, &job) {
		return markRefused(op, context.Canceled)
	}

	startedAt := w.clock()
	proc, err := w.opts.Launcher.Start(ctx, job)
	if err != nil {
		return w.redact(secretName, markRefused(op, fault.Wrap(w.opts.Daemon.Self(), err)))
	}

	slot.setProcess(proc)
	w.mu.Lock()
	if a.grace == nil && options.Grace != 0 {
		a.grace = &options.Grace
	}
	a.proc = proc
	if a.stopRequested { // a request to stop came while Start was running, when there was no process to signal yet
		w.stopProgramLocked(a)
	}
	w.mu.Unlock()

	op.Ending = proc.Wait()

	// Another peer may have the runtime that is missing here. A confidential task can run only on this peer.
	if reporter, ok := proc.(MissingRuntimeReporter); ok && reporter.LackedRuntime() && secretName == "" &&
		w.missingRuntime.recordFirst(a.ID, w.clock()) {
		return &plane.Finish{ID: a.ID, Token: a.Token, GiveBack: true}
	}

	// A retry would repeat the effects of a program that has succeeded, and lose its files again.
	if reporter, ok := proc.(FileLossReporter); ok {
		op.NoRetry = reporter.LostFiles()
	}
	if reporter, ok := proc.(AbortReporter); ok && reporter.WasAborted() {
		op.NoRetry = true
	}

	if op.Cause == refusedCause {
		op.Error = w.opts.Daemon.Self() + ": " + op.Error
	}
	if err := job.Output.Lost(); err != nil {
		op.Error = strings.TrimSuffix(OutputNotStored+": "+fault.Text(err)+"\n"+op.Error, "\n")
	}
	op.Ran = int64(w.clock() - startedAt)

	// A terminal occupies no slot, so its duration says nothing about how many tasks to take in advance.
	if !a.Terminal {
		w.recordDuration(time.Duration(op.Ran))
	}

	w.publishOutDir(ctx, a, &job, op)
	if op.OK() && job.seesDrive() {
		if err := w.logWriteBack(ctx, proc, startedAt); err != nil { // not the program's failure, so it may run again
			markRefused(op, fault.Wrap(w.opts.Daemon.Self(), err))
			op.NoRetry = false
		}
	}
	if ctx.Err() == nil && w.failsTask(a, &job.Task, op) {
		w.outputs.failures.add(job.Output.name)
	}
	return w.redact(secretName, op)
}

// logWriteBack returns nil when the log has the changes that an attempt has made in trees with commit=writeback.
// Otherwise a power cut could lose the files of a task that has succeeded.
func (w *Worker) logWriteBack(ctx context.Context, proc Process, startedAt time.Duration) error {
	var processes []uint32
	if reporter, ok := proc.(PIDReporter); ok {
		processes = reporter.PIDs()
	}

	for w.opts.LogWriteBack != nil {
		opCtx, cancel := context.WithTimeout(ctx, opTimeout)
		err := w.opts.LogWriteBack(opCtx, w.clock()-startedAt, processes)
		cancel()

		switch fault.KindOf(err) {
		case fault.Busy, fault.Unreachable, fault.Timeout, fault.Canceled:
			if !clock.Sleep(ctx, retryDelay) {
				return err
			}
		default:
			return err
		}
	}
	return nil
}

// failsTask reports whether t fails with this end: the program was not told to stop, and no retry follows.
func (w *Worker) failsTask(a *localAttempt, t *plane.Task, op *plane.Finish) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !op.OK() && !a.stopRequested && (op.NoRetry || t.Failures >= t.Retries)
}

// markLaunched notes that the program of an attempt starts now. It returns false if the attempt is being given back.
func (w *Worker) markLaunched(a *localAttempt, job *Job) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.givingBack {
		return false
	}

	t := &job.Task
	a.launched = true
	a.name = cmp.Or(t.Label, t.Name)
	if t.Private != "" {
		a.name = "confidential"
	}
	a.outage = newAttemptOutageState(job, w.clock())
	a.atMostOnce = t.IsSparedByDrain()
	a.repeatable = !t.Once
	a.mayBeLost = !t.Once && t.Lost+1 < plane.LostMax
	w.setDeadlineLocked()
	return true
}

// readTask reads a task with its program and checkpoint. It retries until the daemon answers.
func (w *Worker) readTask(ctx context.Context, id uint64) (plane.Reply, error) {
	for {
		opCtx, cancel := context.WithTimeout(ctx, opTimeout)
		r, _, err := w.opts.Daemon.Ask(opCtx, plane.AskTaskWithProgram(id), false)
		cancel()
		if kind := fault.KindOf(err); ctx.Err() != nil || (kind != fault.Unreachable && kind != fault.Timeout) {
			return r, err
		}
		clock.Sleep(ctx, retryDelay)
	}
}

const refusedCause = "refused" // the value of Ending.Cause for an attempt whose program never started

// markRefused fills op with the result of an attempt whose program could not start.
func markRefused(op *plane.Finish, err error) *plane.Finish {
	op.NoRetry = true
	op.Ending = plane.Ending{
		Cause:    refusedCause,
		ExitCode: 126,
		Error:    truncate(fault.Text(err), plane.ErrorMax),
		Notes:    op.Notes,
	}
	return op
}

func truncate(s string, limit int) string { return s[:min(len(s), limit)] }

// reportFinish proposes op, and retries until the op is applied or ctx ends. One error is final: fault.Stale means that
// op has an old fencing token, because the state no longer lists this attempt. The attempt's result is then discarded.
func (w *Worker) reportFinish(ctx context.Context, op *plane.Finish) {
	op.Error = truncate(op.Error, plane.ErrorMax)
	op.Notes = limitNotes(op.Notes)

	// The log would refuse such an op every time, so the attempt fails instead.
	if len(op.Result) > plane.ResultMax {
		op.Result = nil
		op.Cause = "too much output"
		op.ExitCode = 1
		op.NoRetry = true
		op.Error = fmt.Sprintf("a result has at most %d bytes: write it into a file on the drive", plane.ResultMax)
	}

	for ctx.Err() == nil {
		opCtx, cancel := context.WithTimeout(ctx, opTimeout)
		_, err := w.opts.Daemon.Propose(opCtx, op)
		cancel()

		// The task's record is full. The output and the log have the notes.
		kind := fault.KindOf(err)
		isRefused := kind == fault.TooBig || kind == fault.Invalid
		if isRefused && (op.Stdin != plane.StdinUnknown || op.Signal != "" || op.Replaced > 0) {
			op.Stdin = plane.StdinUnknown
			plane.DropEndingDetails(op)
			continue
		}
		if isRefused && len(op.Notes) > 0 {
			op.Notes = nil
			continue
		}

		switch kind {
		case fault.Stale:
			w.opts.Logger.Warn("late result discarded: the task was reassigned", "task", op.ID)
			return
		case fault.Unreachable, fault.Timeout:
		default:
			if err == nil {
				return
			}
			w.opts.Logger.Warn("cannot report the end of a task: trying again", "task", op.ID, "err", err)
		}
		clock.Sleep(ctx, retryDelay)
	}
}

// cpuTime returns the CPU time that the running attempts have used. The caller subtracts it from the machine's CPU
// time, to find the load that does not come from tasks. Tasks with a terminal are left out of the sum. They occupy no
// slot, so the only way for other peers to see their load is as part of that remaining load.
func (w *Worker) cpuTime() (sum time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.attempts {
		if a.proc != nil && a.Needs().CPUs > 0 && !a.isDone() {
			sum += a.proc.CPU()
		}
	}
	return sum
}

// AbortReporter is a Process that is stopped if its program asks for something that no attempt can get.
type AbortReporter interface {
	// WasAborted reports whether the attempt has failed for that reason. Call WasAborted after Wait.
	WasAborted() bool
}
