package raft

import (
	"context"

	"dfs/net/fault"
)

// proposalWaiter connects a proposal in the core with the caller that waits for it.
type proposalWaiter struct {
	applied  chan ProposalOutcome // receives one outcome
	released chan struct{}        // closed on release

	// These fields are used only in a turn.
	hasOutcome bool // applied has received its outcome
	abandoned  bool // the caller stopped waiting
}

// Propose adds body to the log. It returns when body is committed, applied on this peer, and released: every mount that
// holds a lease has acknowledged it. The caller must not change body afterwards.
//
// Propose returns fault.Timeout or fault.Canceled when ctx ends, and fault.Closed when the group stops. After these
// errors the op may still be applied. After fault.TooBig the op is never applied. fault.Ended means that this peer's
// session has ended, so the op cannot be applied any more.
func (g *Group) Propose(ctx context.Context, body []byte) (index uint64, result []byte, err error) {
	return g.propose(ctx, proposeArgs{body: body, awaitRelease: true})
}

// ProposeApplied is like Propose, but does not wait for the release. Other mounts might not show the change yet. If
// onlySession is not 0, body may be proposed only in that session. If this peer has begun another session meanwhile,
// the error is fault.Ended.
func (g *Group) ProposeApplied(
	ctx context.Context, onlySession uint64, body []byte,
) (index uint64, result []byte, err error) {
	return g.propose(ctx, proposeArgs{body: body, session: onlySession})
}

// ProposeLasting is like ProposeApplied, for a caller that must learn the outcome even after its ctx has ended. In that
// case the group keeps sending the proposal, and the error is an *UnknownOutcomeError, with which the caller can wait
// again later. The proposal is applied at most once. The caller must not propose the op again: that would be a new
// proposal, and both could be applied.
func (g *Group) ProposeLasting(
	ctx context.Context, onlySession uint64, body []byte,
) (index uint64, result []byte, err error) {
	return g.propose(ctx, proposeArgs{body: body, session: onlySession, keepSending: true})
}

// UnknownOutcomeError is the error for a caller that stopped waiting for a proposal which is still in progress.
type UnknownOutcomeError struct {
	Err error // why the wait ended
	// Wait waits for the proposal again, and has the same errors as ProposeLasting. Once it has returned the outcome,
	// it must not be called again.
	Wait func(ctx context.Context) (result []byte, err error)
}

func (u *UnknownOutcomeError) Error() string { return u.Err.Error() }
func (u *UnknownOutcomeError) Unwrap() error { return u.Err }

// RenewSession begins a new session after the current one has ended. openOp opens the new session. Proposals
// that are not applied yet end with fault.Ended. RenewSession returns when that op is applied here. If ctx ends before
// that, the error is an *UnknownOutcomeError, and the op is still sent.
func (g *Group) RenewSession(ctx context.Context, session uint64, openOp []byte) (result []byte, err error) {
	// Wait until the applier has reported all applied entries to the core. Otherwise a proposal that was applied just
	// before the session ended would be reported as ended.
	flushed := make(chan struct{})
	g.applyQueue.push(applyJob{callback: func() { close(flushed) }})
	select {
	case <-flushed:
	case <-g.closed:
		return nil, fault.New("renew", fault.Closed, "")
	}
	_, result, err = g.propose(ctx, proposeArgs{body: openOp, newSession: session, keepSending: true})
	return result, err
}

// proposeArgs holds the arguments of propose.
type proposeArgs struct {
	body         []byte
	awaitRelease bool   // wait for the release
	session      uint64 // the required session; 0: any
	newSession   uint64 // first begin this session; 0: do not
	keepSending  bool   // send it until it is applied, even if the caller stops waiting
}

// CheckProposal returns the error with which this peer would refuse to propose body now. Call it before any work that
// prepares a proposal and waits for other peers.
func (g *Group) CheckProposal(body []byte) error {
	if len(body) > BodyMax {
		return fault.New("propose", fault.TooBig, "%d bytes", len(body))
	}
	if g.options.CheckOwn != nil {
		if err := g.options.CheckOwn(body); err != nil {
			return err
		}
	}
	if m, ok := g.options.Machine.(OpCompatibilityChecker); ok {
		return m.Admits(body)
	}
	return nil
}

// propose passes a proposal to the core, and returns the index of its entry and its result. It first waits until fewer
// than WindowMax proposals are in progress.
func (g *Group) propose(ctx context.Context, args proposeArgs) (uint64, []byte, error) {
	const op = "propose"
	body := args.body
	if err := g.CheckProposal(body); err != nil {
		return 0, nil, err
	}

	// The slot comes first, so Core.Propose never finds its window full.
	select {
	case g.proposalSlots <- struct{}{}:
	case <-ctx.Done():
		return 0, nil, contextError(op, ctx)
	case <-g.closed:
		return 0, nil, fault.New(op, fault.Closed, "")
	}

	waiter := &proposalWaiter{applied: make(chan ProposalOutcome, 1), released: make(chan struct{})}
	var seq uint64
	g.inbox.post(func() {
		var err error
		if args.newSession != 0 {
			g.core.RenewSession(g.now, args.newSession)
		}

		// The check runs in the turn, so the session cannot change between it and the proposal.
		if args.session != 0 && args.session != g.core.opts.Session {
			<-g.proposalSlots
			waiter.hasOutcome = true
			waiter.applied <- ProposalOutcome{Ended: true}
			return
		}

		if seq, err = g.core.Propose(g.now, g.options.Wall().UnixNano(), body); err != nil {
			panic(err) // unreachable: slots and size were checked before
		}
		g.proposalWaiters[seq] = waiter
	})
	return g.awaitOutcome(ctx, args, waiter, &seq)
}

// awaitOutcome waits until the proposal is applied, and released if args asks for that. It returns the index of its
// entry and its result. seq points to the proposal's number, which is set in a turn and may be read only in a turn.
func (g *Group) awaitOutcome(
	ctx context.Context, args proposeArgs, waiter *proposalWaiter, seq *uint64,
) (uint64, []byte, error) {
	const op = "propose"
	var out ProposalOutcome
	select {
	case out = <-waiter.applied:
	case <-ctx.Done():
		g.abandonWait(waiter, seq, args.keepSending)
		if args.keepSending {
			return 0, nil, &UnknownOutcomeError{contextError(op, ctx), func(ctx context.Context) ([]byte, error) {
				_, result, err := g.awaitOutcome(ctx, args, waiter, seq)
				return result, err
			}}
		}
		return 0, nil, contextError(op, ctx)
	case <-g.closed:
		return 0, nil, fault.New(op, fault.Closed, "")
	}

	if out.Ended {
		return 0, nil, fault.New(op, fault.Ended, "")
	}
	if !args.awaitRelease {
		g.abandonWait(waiter, seq, false)
		return out.Index, out.Result, nil
	}

	select {
	case <-waiter.released:
		return out.Index, out.Result, nil
	case <-ctx.Done():
		g.abandonWait(waiter, seq, false)
		return 0, nil, contextError(op, ctx)
	case <-g.closed:
		return 0, nil, fault.New(op, fault.Closed, "")
	}
}

// abandonWait records that the caller of waiter has stopped waiting. If the proposal is not applied yet, keepSending
// decides whether it is sent again. Even if it is not, a copy that was sent earlier may still be applied. For seq, see
// Group.awaitOutcome.
func (g *Group) abandonWait(waiter *proposalWaiter, seq *uint64, keepSending bool) {
	g.inbox.post(func() {
		waiter.abandoned = true
		switch {
		case waiter.hasOutcome:
			delete(g.proposalWaiters, *seq)
			g.core.Forget(*seq)
		case keepSending:
		case g.core.Withdraw(*seq):
			delete(g.proposalWaiters, *seq)
			<-g.proposalSlots
		}
	})
}
