package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/assign"
	"dfs/sched/plane"
)

// requestStep wakes the work loop for another step.
func (w *Worker) requestStep() { clock.Wake(w.stepRequested) }

// requestStepIn makes sure that the work loop is woken after the duration d at the latest. If a wake-up is already
// scheduled for an earlier time, that wake-up is enough. Only the work loop may call requestStepIn.
func (w *Worker) requestStepIn(d time.Duration) {
	if at := w.clock() + d; w.stepTimer == nil || at < w.nextStepAt {
		if w.stepTimer != nil {
			w.stepTimer.Stop()
		}
		w.stepTimer = time.AfterFunc(d, w.requestStep)
		w.nextStepAt = at
	}
}

// watchTasks wakes the work loop whenever tasks have changed.
func (w *Worker) watchTasks(ctx context.Context) {
	for ctx.Err() == nil {
		_ = w.opts.Daemon.Follow(ctx, func(topics []string) { // after an error, the loop subscribes again
			for _, t := range topics {
				if t == plane.TopicTasks {
					clock.Wake(w.tasksChanged)
				}
			}
			if topics == nil { // anything may have changed
				clock.Wake(w.tasksChanged)
			}
		})
		clock.Sleep(ctx, retryDelay)
	}
}

// workLoop is the work loop. It reports this peer's capacity every second, and sleeps while there are no tasks.
func (w *Worker) workLoop(ctx context.Context) {
	// The programs of an earlier sidecar died with it. Closing its session frees their tasks without waiting for the
	// expiry.
	for !w.closeOldSessions(ctx) {
		if ctx.Err() != nil {
			return
		}
		clock.Sleep(ctx, retryDelay)
	}

	w.awaitCardsBriefly(ctx)
	w.reportCapacity(ctx)
	for w.workUntilIdle(ctx); ctx.Err() == nil; w.workUntilIdle(ctx) {
		w.sleepUntilChange(ctx)
	}
}

// workUntilIdle calls w.step whenever the list of tasks changes, or requestStep asks for it. While there are tasks,
// it also calls w.step every second, because a change in the peers' loads can change which peer should take a task.
func (w *Worker) workUntilIdle(ctx context.Context) {
	tick := clock.NewAlignedTicker(ctx, reportInterval)
	defer tick.Stop()
	for quietTicks, startTime := 0, w.clock(); ; {
		select {
		case <-ctx.Done():
			return
		case <-w.optionsChanged:
			quietTicks = 0
			continue
		case <-tick.C:
			quietTicks++
			if w.isIdleStep && quietTicks >= idleAfterReports && w.opts.Rest != nil {
				return
			}
			// Before that, the meter still has the load from before the sleep.
			if w.clock()-startTime > reportInterval/2 {
				w.reportCapacity(ctx)
			}
			if w.isIdleStep {
				continue
			}
		case <-w.stepRequested:
		case <-w.tasksChanged:
		}

		quietTicks = 0
		if err := w.step(ctx, false); err != nil && ctx.Err() == nil && !errors.Is(err, fault.Unreachable) {
			w.opts.Logger.Warn("cannot read the list of tasks", "err", err)
		}
		clock.Sleep(ctx, stepPauseMin)
		if w.atCapacity {
			w.awaitRoom(ctx)
		}
	}
}

// awaitRoom pauses the work loop while this peer has no room for more tasks, because steps could take nothing then. The
// pause ends when a step is requested, which happens when an attempt of this peer ends. The pause lasts at most 25 ms
// (pauseWhenFull), because only a step notices that a running task was cancelled.
func (w *Worker) awaitRoom(ctx context.Context) {
	timer := time.NewTimer(pauseWhenFull)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-w.stepRequested:
		w.requestStep()
	}
}

// reportCapacity sends the capacity of this machine to the daemon, which gossips it to the other peers.
func (w *Worker) reportCapacity(ctx context.Context) { w.sendReport(ctx, w.capacityReport()) }

// EnsureReported sends the first report of this machine's capacity, unless the daemon has got one. The work loop sends
// it only after a round trip to the leader, and tasks can be submitted before that.
func (w *Worker) EnsureReported(ctx context.Context) {
	if !w.hasReported.Load() {
		w.awaitCardsBriefly(ctx)
		w.sendReport(ctx, w.reportWithoutLoad())
	}
}

// sendReport does not retry, because the next report follows in a second.
func (w *Worker) sendReport(ctx context.Context, report plane.Report) {
	opCtx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	if w.opts.Daemon.ReportCapacity(opCtx, report) == nil {
		w.hasReported.Store(true)
	}
}

// capacityReport is only for the work loop, which owns the load meter.
func (w *Worker) capacityReport() plane.Report {
	report := w.reportWithoutLoad()
	report.OtherLoad = w.loadMeter.OtherLoad(w.cpuTime())
	return report
}

func (w *Worker) reportWithoutLoad() plane.Report {
	report := w.memoryReport()
	report.Slots = uint64(w.slotCount())
	report.Capacity = w.capacity()
	report.Gate = w.opts.Gate()
	report.Record = w.Record()
	report.Runtimes = w.Abilities()
	if w.limits.Load().NoTasks {
		report.Runtimes |= plane.OnlyConfidential
	}
	return report
}

// capacity returns how many tasks this peer accepts at one time. Normally that is one task for each slot. But after
// each task, a slot would be idle while the Take op for the next task goes through the log. With very short tasks that
// wastes much of the time. So the peer takes some tasks in advance: for each slot, as many tasks of average duration as
// fit into 100 ms (prefetchWindow), and at most prefetchMax.
func (w *Worker) capacity() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	prefetch := 0
	if w.meanDuration > 0 {
		prefetch = min(int(prefetchWindow/w.meanDuration), prefetchMax)
	}
	return uint64(w.slotCount() * (1 + prefetch))
}

// recordDuration adds the duration of an attempt to the moving average, which decides how many tasks this peer takes in
// advance.
func (w *Worker) recordDuration(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.meanDuration += (max(d, time.Millisecond) - w.meanDuration) / 4
}

// step is one round of the work loop. It starts and ends attempts to match the replicated state. Then it takes the
// tasks that are assigned to this peer. If upToDate is true, step first catches up with the leader, which needs a
// quorum. Otherwise it reads this peer's copy of the state as it is, although that copy may lag.
func (w *Worker) step(ctx context.Context, upToDate bool) error {
	w.atCapacity = false
	w.isIdleStep = false
	if w.stepTimer != nil {
		w.stepTimer.Stop()
		w.stepTimer = nil
	}

	if w.limitsChanged.Swap(false) {
		w.reportCapacity(ctx)
	}

	opCtx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	reply, _, err := w.opts.Daemon.Ask(opCtx, plane.Ask{What: plane.AskWork}, upToDate)
	if err != nil {
		return err
	}

	if err := w.slots.setDiscipline(reply.Schedule); err != nil {
		return err
	}
	if !w.reconcile(ctx, reply.Attempts, upToDate) {
		// An attempt runs on this machine, but is missing from the state that was read. That state may be old, so
		// repeat the step with an up-to-date state before killing the attempt.
		return w.step(ctx, true)
	}

	w.isIdleStep = len(reply.Work) == 0 && w.isIdle()
	self := w.opts.Daemon.Self()
	if w.endIfDrained(ctx, slices.ContainsFunc(reply.Reports,
		func(report plane.Report) bool { return report.Peer == self && report.Draining() })) || w.takesNothing() {
		return nil
	}

	assigned, hasRoom := w.tasksToTake(opCtx, reply, self)
	// The answer above may list only the first ready tasks; reply.More says so. These may all need more memory than
	// this peer has, while a later task would fit. So if this peer has room but got no task, it asks for the whole
	// list. That is expensive, so it happens at most once in fullReadInterval.
	if now := w.clock(); len(assigned) > 0 || !reply.More || !hasRoom {
	} else if timeLeft := w.lastFullRead + fullReadInterval - now; timeLeft > 0 {
		w.requestStepIn(timeLeft)
	} else {
		w.lastFullRead = now
		if reply, _, err = w.opts.Daemon.Ask(opCtx, plane.AskAllWork(), upToDate); err != nil {
			return err
		}
		assigned, _ = w.tasksToTake(opCtx, reply, self)
	}

	if assigned, err = w.dropDriveTasks(opCtx, assigned); err != nil {
		return err
	}

	take := &plane.Take{Peer: self}
	for _, assignment := range assigned {
		take.Add(assignment.Task, assignment.Why, assignment.Cards)
	}
	if len(take.IDs) == 0 {
		return nil
	}

	take.Session, err = w.ensureSession(opCtx, self)
	if err != nil {
		return err
	}

	res, err := w.opts.Daemon.Propose(opCtx, take)
	if err != nil || slices.ContainsFunc(res.Tokens, func(t uint64) bool { return t != 0 }) {
		// This peer has won a task, or may have won one if the answer was lost. Either way, the next step finds the new
		// attempts in the state, and starts them.
		w.requestStep()
		if err == nil && w.isIdle() {
			return w.step(ctx, false) // nothing runs here, so skip the pause between two steps
		}
	}
	return err
}

// isIdle reports whether this peer has no attempts.
func (w *Worker) isIdle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.attempts) == 0
}

// tasksToTake returns the tasks that this peer should take. First, these are the tasks that assign.Plan assigns to this
// peer. Second, this peer steps in for tasks that were assigned to another peer, which has not taken them in time.
// (That peer may be dead, or may have computed a different plan.) hasRoom reports whether this peer could accept even
// more tasks, as far as their owners' limits allow. If the plan lets this peer keep room for a large task, tasksToTake
// also tells the log.
func (w *Worker) tasksToTake(
	ctx context.Context, reply plane.Reply, self string,
) (assigned []assign.Assignment, hasRoom bool) {
	now := w.clock()
	reply.Work = w.driveTasks.filterOut(reply.Work)
	if w.isPaused() {
		reply.Work = childrenOfAttempts(reply, self)
	}
	readyByID := map[uint64]plane.Ready{}
	for _, t := range reply.Work {
		readyByID[t.ID] = t
	}

	peers := assign.Candidates(reply)
	selfIndex := slices.IndexFunc(peers, func(p assign.CandidatePeer) bool { return p.Peer == self })
	if selfIndex < 0 {
		return nil, false // this peer is not a member yet
	}
	peers[selfIndex].MarkTaken(w.cardsInUse())
	assignments := assign.Plan(reply.Work, peers, reply.Bank.Free(), reply.Tasks...)
	w.recordRoom(ctx, peers[selfIndex].RoomOp(time.Now()))

	plannedSince := map[uint64]time.Duration{}
	nextCheck := time.Duration(0)
	for _, assignment := range assignments {
		if w.missingRuntime.shouldAvoid(assignment.Task, now) {
			continue
		}
		if assignment.Peer == self {
			assigned = append(assigned, assignment)
			continue
		}

		since, seen := w.plannedSince[assignment.Task]
		if !seen {
			since = now
		}
		plannedSince[assignment.Task] = since

		// The peers step in one after the other, so that they do not all propose a Take op for the same task.
		delay := takeTimeout + time.Duration(assign.FallbackRank(self, peers, assignment.Task))*fallbackInterval
		switch timeLeft := delay - (now - since); {
		case timeLeft > 0:
			if nextCheck == 0 || timeLeft < nextCheck {
				nextCheck = timeLeft
			}
		case !peers[selfIndex].Refuses(readyByID[assignment.Task]):
			why := assignment.Peer + " was chosen and did not take it"
			cards := peers[selfIndex].AddTask(readyByID[assignment.Task])
			assigned = append(assigned, assign.Assignment{Task: assignment.Task, Peer: self, Why: why, Cards: cards})
		}
	}

	// Replacing the map forgets the tasks that are no longer planned for another peer.
	w.plannedSince = plannedSince
	if nextCheck > 0 {
		w.requestStepIn(nextCheck)
	}
	w.atCapacity = peers[selfIndex].SlotsInUse() >= peers[selfIndex].Capacity
	takesAnyTask := peers[selfIndex].Runtimes&plane.OnlyConfidential == 0
	hasRoom = peers[selfIndex].Available && takesAnyTask && !w.atCapacity
	return assigned, hasRoom && !assign.ExhaustsLimits(reply.Work, assignments)
}

// recordRoom proposes op, unless it is nil. It pauses between ops, because two peers that cannot hear each other's
// gossip would replace each other's records without end.
func (w *Worker) recordRoom(ctx context.Context, op *plane.KeepRoom) {
	if op == nil || w.clock() < w.nextRoomOp {
		return
	}
	w.nextRoomOp = w.clock() + reportInterval
	_, _ = w.opts.Daemon.Propose(ctx, op) // after a failure, a later step proposes it again
}
