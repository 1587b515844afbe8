package raft

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/lease"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Run runs the replica until ctx ends or the replica fails. The replica fails if a write, a sync or an apply fails, or
// if the log lacks entries that this peer has acknowledged. When ctx ends, a leader tries for a second to hand over its
// leadership. So the transport must run longer than Run. When Run returns, all goroutines have ended and the log is
// closed. The error is nil if ctx ended.
func (g *Group) Run(ctx context.Context) error {
	workCtx, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	defer close(g.closed)
	defer g.servedSnapshots.clear()

	err := g.loadState(ctx)
	if err == nil {
		g.coreStartIndex = g.core.appliedIndex
		var wg sync.WaitGroup
		run := func(fn func(context.Context) error) {
			wg.Go(func() {
				if err := fn(workCtx); err != nil {
					stop(err)
				}
			})
		}

		run(g.writeLoop)
		run(g.lateSyncLoop)
		run(g.applyLoop)
		if g.flusher != nil {
			run(g.flusher.run)
		}

		err = g.loop(ctx, workCtx)
		stop(err)
		wg.Wait()
		if err == nil {
			err = g.alignLog()
		}
	}

	if cause := context.Cause(workCtx); err == nil && cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause
	}
	if closeErr := g.log.Close(); err == nil {
		err = closeErr
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}
	return fault.Wrap("raft", err)
}

// loadState brings the machine to the index at which the core begins. If there is no core yet, it first fetches the
// state from another peer and creates the core.
func (g *Group) loadState(ctx context.Context) error {
	if g.core == nil {
		fetch := g.fetchState
		if g.options.Lost {
			fetch = g.readmit
		}
		if err := fetch(ctx); err != nil {
			return err
		}
		if err := g.createCore(); err != nil {
			return err
		}
	}

	machine := g.options.Machine
	g.measureState()
	g.core.SetStateSize(g.stateSize.Load())
	g.lastReported = machine.Applied()

	// The core begins at the index of the log's configuration, so the machine must get there first.
	for next := max(machine.Applied()+1, g.log.First()); next <= g.log.Conf().Index && next <= g.log.Last(); {
		entries, err := g.log.Entries(next, g.log.Conf().Index+1, applyBytes)
		if err != nil {
			return err
		}
		for _, e := range entries {
			entry, err := decodeWAL(e)
			if err != nil {
				return fault.WrapKind("raft replay", fault.Corrupt, err)
			}
			if err := g.applyEntry(&entry); err != nil {
				return err
			}
			next = e.Index + 1
		}
	}
	return ctx.Err()
}

// loop starts the turns and drives the ticks. It returns when a goroutine of the group has failed (workCtx), or when
// the shutdown that the end of ctx begins is over.
func (g *Group) loop(ctx, workCtx context.Context) error {
	tick := clock.NewAlignedTicker(ctx, Tick)
	interval := Tick
	defer tick.Stop()
	ticks, lastTick, maySkipTick := 0, time.Now(), false // used only in turns
	stopRequested := ctx.Done()
	transferDeadline := (<-chan time.Time)(nil)

	g.wakeTimer = time.AfterFunc(time.Hour, func() {
		g.inbox.post(func() {
			g.wakeAt = 0
			g.core.SendDelayed(g.now)
		})
	})
	defer g.inbox.stop()
	defer g.wakeTimer.Stop()
	g.inbox.start(func() {})
	g.coreRunning.Store(true)

	for {
		select {
		case <-g.intervalChanged:
			interval = time.Duration(g.tickInterval.Load())
			tick.SetPeriod(interval)
		case tickTime := <-tick.C:
			tickInterval := interval
			g.inbox.post(func() {
				switch {
				case tickInterval != Tick:
					g.core.SlowTick(g.now)
					ticks += int(tickInterval/Tick) - 1
				case maySkipTick && tickTime.Sub(lastTick) > Tick*3/2: // make up for the skipped tick
					g.core.Tick(g.now)
					ticks++
					fallthrough
				default:
					g.core.Tick(g.now)
				}

				ticks++
				if ticks >= compactTicks {
					ticks = 0
					g.compact()
				}

				lastTick = tickTime
				maySkipTick = tickInterval == Tick && g.core.MaySkipTick()
				tick.SetIdle(maySkipTick)
			})
			g.servedSnapshots.expire(g.options.Now())
		case <-stopRequested:
			stopRequested = nil
			timer := time.NewTimer(stopTransferTimeout)
			defer timer.Stop()
			transferDeadline = timer.C
			g.inbox.post(g.beginShutdown)
		case <-transferDeadline:
			return nil
		case <-workCtx.Done():
			return context.Cause(workCtx)
		case err := <-g.loopEnd:
			return err
		}
	}
}

// beginShutdown gives up the lease. It ends the loop at once, unless this peer leads and another voter could take over.
// The following turns then hand over the leadership.
func (g *Group) beginShutdown() {
	g.core.Resign(g.now)
	g.runEffects(g.core.Next())
	if voters, _ := g.core.Members(); !g.core.leading || len(voters) < 2 {
		g.endLoop(nil)
	}
	g.leaving = true
}

// endLoop makes the loop return err. Only the first call counts.
func (g *Group) endLoop(err error) {
	select {
	case g.loopEnd <- err:
	default:
	}
}

// runTurn runs the queued events for the core and carries out their effects. One turn runs at a time. A panic of the
// library ends the loop with fault.Corrupt.
func (g *Group) runTurn(fns []func()) {
	defer func() {
		if p := recover(); p != nil {
			libPanic, ok := p.(libraryPanic)
			if !ok {
				panic(p)
			}
			g.failed = true
			err := fault.New("raft", fault.Corrupt, "%s", libPanic.text)
			if strings.HasPrefix(libPanic.text, beyondLogPrefix) {
				err = &ReplicaRolledBackError{err}
			}
			g.endLoop(err)
		}
	}()

	// After a panic of the library its state is unknown, so no further event may run.
	if g.failed {
		return
	}
	g.now = g.options.Now() // read once: all events of this turn have happened by now
	for _, fn := range fns {
		fn()
	}

	// The library gives a transfer up after an election timeout, so a stopping leader begins it again.
	if g.leaving && g.core.leading && !g.core.IsTransferring() {
		_ = g.core.Transfer(g.now, cluster.PeerID{}) // to the voter with the longest log, if any answers
	}
	g.runEffects(g.core.Next())
	if g.leaving && !g.core.leading && !g.core.leader.IsZero() {
		g.endLoop(nil) // the new leader already knows that it need not wait for this peer's lease
	}
}

// runEffects carries out the core's effects, calls the hooks, and wakes the callers whose wait is over. It never waits
// for the disk or the machine: their work is queued.
func (g *Group) runEffects(effects Effects) {
	for _, w := range effects.Write {
		g.writeQueue.push(writeJob{write: w})
	}
	if effects.Sync {
		clock.Wake(g.syncDue)
	}

	g.send(effects.Send)

	if effects.Unprepare {
		g.applyQueue.push(applyJob{dropPrepared: true})
	}
	for _, a := range effects.Apply {
		g.applyQueue.push(applyJob{apply: a})
	}
	if effects.Prepare != nil {
		g.applyQueue.push(applyJob{prepare: effects.Prepare})
	}

	if effects.Wake != 0 && (g.wakeAt == 0 || effects.Wake < g.wakeAt) {
		g.wakeAt = effects.Wake
		g.wakeTimer.Reset(max(effects.Wake-g.now, 0))
	} else if effects.Wake == 0 && g.wakeAt != 0 {
		g.wakeAt = 0
		g.wakeTimer.Stop()
	}

	if effects.Snapshot && !g.openingSnapshot { // the core asks repeatedly
		g.openingSnapshot = true
		g.applyQueue.push(applyJob{onSnapshot: func(s Snapshot, index uint64) {
			g.servedSnapshots.add(s, index, g.options.Now())
			g.inbox.post(func() {
				g.openingSnapshot = false
				g.core.SnapshotOpened(g.now, index)
			})
		}})
	}

	for _, out := range effects.Applied {
		<-g.proposalSlots
		w := g.proposalWaiters[out.Seq]
		w.hasOutcome = true
		w.applied <- out

		// Nobody will wait for the release of this proposal.
		if w.abandoned || out.Ended {
			delete(g.proposalWaiters, out.Seq)
			g.core.Forget(out.Seq)
		}
	}
	for _, seq := range effects.Released {
		if w := g.proposalWaiters[seq]; w != nil {
			close(w.released)
			delete(g.proposalWaiters, seq)
		}
	}

	for _, r := range effects.Reads {
		if ch := g.readWaiters[r.Token]; ch != nil {
			ch <- r.Index
			delete(g.readWaiters, r.Token)
		}
	}
	for _, c := range effects.MemberChanges {
		if ch := g.changeWaiters[c.Token]; ch != nil {
			ch <- c.Err
			delete(g.changeWaiters, c.Token)
		}
	}

	if g.options.OnNote != nil {
		for _, report := range effects.Notes {
			g.options.OnNote(report.From, report.Note)
		}
	}
	if effects.Lapsed && g.options.OnLapse != nil {
		g.options.OnLapse()
	}

	g.callHooks()
	if pause := int64(g.core.TickInterval()); g.tickInterval.Swap(pause) != pause {
		clock.Wake(g.intervalChanged)
	}

	// Conditions are checked last, so their waiters see the results of the hooks.
	g.conditionWaiters = slices.DeleteFunc(g.conditionWaiters, func(w *conditionWaiter) bool {
		if !w.abandoned && !w.isMet() {
			return false
		}
		close(w.done)
		return true
	})
}

// send groups the messages by peer, and sends each group in one piece.
func (g *Group) send(outgoing []OutgoingMessage) {
	for len(outgoing) > 0 {
		to := outgoing[0].To
		var ms []wire.Message
		var remaining []OutgoingMessage
		for _, msg := range outgoing {
			if msg.To != to {
				remaining = append(remaining, msg)
			} else if !g.repeatFilter.isTooSoon(msg, g.options.Now) {
				ms = append(ms, msg.Message)
			}
		}
		g.options.Transport.Send(to, ms...)
		outgoing = remaining
	}
}

// callHooks reports changes of the released entries, the lease, the standby and the leadership to their hooks.
func (g *Group) callHooks() {
	released := g.core.Released()
	if g.options.OnReleased != nil &&
		(released.Prefix != g.released.Prefix || !slices.Equal(released.Above, g.released.Above)) {
		g.options.OnReleased(released)
	}
	g.released = released

	state, until := g.core.Lease(g.now)
	if g.options.OnLease != nil {
		switch {
		case state == lease.Held && until != g.leaseUntil:
			g.options.OnLease(until)
		case state == lease.Lost && g.leaseState != lease.Lost:
			g.options.OnLease(0)
		}
	}
	g.leaseState = state
	g.leaseUntil = until

	if on := g.core.OnStandby(); on != g.standby && g.options.OnStandby != nil {
		g.standby = on
		g.options.OnStandby(on)
	}

	if g.core.term != g.term || g.core.leading != g.leading {
		g.term = g.core.term
		g.leading = g.core.leading
		if g.core.leader.IsZero() {
			g.options.Log.Info("no leader", "term", g.term)
		} else {
			g.options.Log.Info("leader", "term", g.term, "peer", g.core.leader.Short(), "leading", g.leading)
		}
		if g.options.OnLeader != nil {
			g.options.OnLeader(g.term, g.leading)
		}
	}
}
