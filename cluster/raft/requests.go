package raft

import (
	"context"
	"errors"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// conditionWaiter is a caller that waits for a condition. The group calls isMet at the end of each turn, and closes
// done once it is true or the caller has stopped waiting.
type conditionWaiter struct {
	isMet     func() bool
	abandoned bool // the caller stopped waiting
	done      chan struct{}
}

// runInTurn runs fn in a turn and returns when it has run. It returns fault.Timeout, fault.Canceled or fault.Closed; fn
// may still run after such an error.
func (g *Group) runInTurn(ctx context.Context, fn func()) error {
	done := make(chan struct{})
	g.inbox.post(func() {
		fn()
		close(done)
	})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return contextError("raft", ctx)
	case <-g.closed:
		return fault.New("raft", fault.Closed, "")
	}
}

// Status returns the replica's current state, or its last state after Run has ended. It never waits for other peers.
// A replica that is still fetching its state knows no other peers.
func (g *Group) Status() Status {
	select {
	case <-g.closed:
	default:
		if !g.coreRunning.Load() {
			return g.statusBeforeCore()
		}
		_ = g.runInTurn(context.Background(), func() {
			s := g.core.Status(g.now)
			// The machine's index may be more recent, because the core hears of applied entries in batches.
			s.CatchUp = g.core.lag.progress(max(s.Applied, g.options.Machine.Applied()))
			if p := g.pullProgress.progress(); p.Active {
				s.CatchUp = p
			}
			g.mu.Lock()
			g.status = s
			g.mu.Unlock()
		})
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	return g.status
}

// statusBeforeCore returns the status before the core runs, while the state is being fetched or the log replayed.
func (g *Group) statusBeforeCore() Status {
	s := Status{Self: g.options.Self, First: g.log.First(), Last: g.log.Last(), Applied: g.options.Machine.Applied()}
	s.CatchUp = g.pullProgress.progress()
	if s.CatchUp.Active || g.lacksState() { // without a state nothing is replayed
		return s
	}
	var replay lagTracker
	replay.observe(g.appliedAtOpen, s.Last)
	s.CatchUp = replay.progress(s.Applied)
	return s
}

// ReadIndex returns an index from which on the state includes everything that had happened before the call. It works on
// every peer. It returns fault.Timeout or fault.Canceled when ctx ends first, and fault.Closed when the group stops.
func (g *Group) ReadIndex(ctx context.Context) (uint64, error) {
	const op = "read index"
	ch := make(chan uint64, 1)
	var token uint64
	g.inbox.post(func() {
		token = g.core.ReadIndex(g.now)
		g.readWaiters[token] = ch
	})
	select {
	case index := <-ch:
		return index, nil
	case <-ctx.Done():
		g.inbox.post(func() {
			delete(g.readWaiters, token)
			g.core.CancelRead(token)
		})
		return 0, contextError(op, ctx)
	case <-g.closed:
		return 0, fault.New(op, fault.Closed, "")
	}
}

// SetMembers changes the group to exactly these voters and learners, and returns when that is done. New voters first
// join as learners. The call may be repeated.
//
// It returns fault.NotLeader if another peer leads; repeat the call there. A leader that is to lose its vote first
// hands over the leadership, and then also returns fault.NotLeader. It returns fault.Conflict when another SetMembers
// replaced this one.
func (g *Group) SetMembers(ctx context.Context, voters, learners []cluster.PeerID) error {
	ch := make(chan error, 1)
	var token uint64
	var refusalErr error
	err := g.runInTurn(ctx, func() {
		token, refusalErr = g.core.SetMembers(g.now, voters, learners)
		if refusalErr == nil {
			g.changeWaiters[token] = ch
		}
	})
	if err != nil || refusalErr != nil {
		return errors.Join(err, refusalErr)
	}

	select {
	case err := <-ch:
		return err
	case <-ctx.Done():
		g.inbox.post(func() { delete(g.changeWaiters, token) })
		return contextError("set members", ctx)
	case <-g.closed:
		return fault.New("set members", fault.Closed, "")
	}
}

// Transfer hands leadership to a voter. It returns when this peer sees another leader, which is almost always that
// voter. A zero id selects the voter with the longest log. Nothing is committed during a transfer, so Transfer gives
// up after a few election timeouts. It returns fault.NotLeader, fault.NotExist, fault.Invalid or fault.Timeout.
func (g *Group) Transfer(ctx context.Context, to cluster.PeerID) error {
	waiter := &conditionWaiter{done: make(chan struct{})}
	var refusalErr error
	err := g.runInTurn(ctx, func() {
		if refusalErr = g.core.Transfer(g.now, to); refusalErr != nil {
			return
		}
		tries := 1
		waiter.isMet = func() bool {
			if g.core.leading && !g.core.IsTransferring() { // given up: the other peer was not ready
				tries++
				if tries > transferTries || g.core.Transfer(g.now, to) != nil {
					refusalErr = fault.New("transfer", fault.Timeout, "%s did not take over", to.Short())
					return true
				}
			}
			return !g.core.leading && !g.core.leader.IsZero()
		}
		g.conditionWaiters = append(g.conditionWaiters, waiter)
	})
	if err != nil || refusalErr != nil {
		return errors.Join(err, refusalErr)
	}

	select {
	case <-waiter.done:
		return refusalErr
	case <-ctx.Done():
		g.inbox.post(func() { waiter.abandoned = true })
		return contextError("transfer", ctx)
	case <-g.closed:
		return fault.New("transfer", fault.Closed, "")
	}
}

// KernelAckedPrepared reports that this peer's kernel has acknowledged everything up to the entry that OnPrepared
// passed under id.
func (g *Group) KernelAckedPrepared(id uint64) {
	g.inbox.post(func() { g.core.KernelAckedPrepared(g.now, id) })
}

// Hurry asks the leader to send its released indexes at once, because a caller on this peer waits for a release.
func (g *Group) Hurry() {
	g.inbox.post(func() { g.core.Hurry(g.now) })
}

// KernelAcked reports the entries that this peer's kernel has acknowledged.
func (g *Group) KernelAcked(acked lease.LogIndexSet) {
	g.inbox.post(func() { g.core.KernelAcked(g.now, acked) })
}

// SendNote attaches a note of at most 48 KiB to this peer's next report to the leader. The note may be lost.
func (g *Group) SendNote(note []byte) {
	// offer drops the note if the inbox is full. Otherwise notes would pile up while the core is not running.
	g.inbox.offer(func() { g.core.SendNote(g.now, note) })
}

// Rejoin asks for a new lease after EnterIdle, or after OnLease(0) once every cache has been dropped.
func (g *Group) Rejoin() {
	g.inbox.post(func() {
		g.core.Rejoin(g.now)
		g.leaseState, _ = g.core.Lease(g.now) // so that OnLease reports a new loss, even within this turn
	})
}

// Resign gives up this peer's lease for good, because its mount is gone.
func (g *Group) Resign() {
	g.inbox.post(func() { g.core.Resign(g.now) })
}

// contextError returns the error of op for a ctx that has ended: fault.Timeout or fault.Canceled.
func contextError(op string, ctx context.Context) error {
	return fault.WrapKind(op, fault.KindOfContext(ctx), ctx.Err())
}
