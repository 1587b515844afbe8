package link

import (
	"context"
	"errors"
	"sync"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// uncombinedFor is how long ops are proposed one by one after the cluster has refused a combined op as unsupported.
const uncombinedFor = 10 * time.Second

// joinedMax limits the bytes of a combined op.
const joinedMax = 256 << 10

// CombineOps wraps l so that Propose combines ops. While one Finish is being proposed, further Finish ops wait, and are
// then proposed as one FinishAll. Submit ops are combined in the same way. An op that finds no other op under way is
// proposed at once.
func CombineOps(l Daemon) Daemon {
	return &combiningDaemon{Daemon: l, ends: opCombiner{log: l, join: joinEnds},
		submits: opCombiner{log: l, join: joinSubmits}}
}

type combiningDaemon struct {
	Daemon
	ends, submits opCombiner
}

func (t *combiningDaemon) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	switch op := op.(type) {
	case *plane.Finish:
		return t.ends.propose(ctx, op)
	case *plane.Submit:
		if op.Key == "" {
			return t.submits.propose(ctx, op)
		}
	}
	return t.Daemon.Propose(ctx, op)
}

// waitingOp is an op whose proposer waits for the answer.
type waitingOp struct {
	op   plane.Op
	size int
	done chan opAnswer // one slot
	gone chan struct{}
}

type opAnswer struct {
	plane.Result
	err error
}

// opCombiner combines the ops of one kind. It has at most one proposal under way.
type opCombiner struct {
	log  Daemon
	join func([]*waitingOp) (op plane.Op, split func(plane.Result) []opAnswer)

	mu              sync.Mutex
	proposing       bool
	waiting         []*waitingOp
	uncombinedUntil time.Time // until this time, ops are not combined
}

func (c *opCombiner) propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if err := plane.Check(op); err != nil {
		return plane.Result{}, err
	}

	p := &waitingOp{op: op, size: len(plane.Encode(op)), done: make(chan opAnswer, 1), gone: make(chan struct{})}
	c.mu.Lock()
	if time.Now().Before(c.uncombinedUntil) {
		c.mu.Unlock()
		return c.log.Propose(ctx, op)
	}

	c.waiting = append(c.waiting, p)
	if !c.proposing {
		c.proposing = true
		go c.proposeWaiting() // ends when no op is waiting
	}
	c.mu.Unlock()

	select {
	case a := <-p.done:
		return a.Result, a.err
	case <-ctx.Done():
		close(p.gone)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return plane.Result{}, fault.New("plane", fault.Timeout, "the cluster did not answer in time")
		}
		return plane.Result{}, fault.WrapKind("plane", fault.Canceled, ctx.Err())
	}
}

// proposeWaiting proposes the waiting ops until none is left.
func (c *opCombiner) proposeWaiting() {
	for {
		c.mu.Lock()
		all := c.nextLocked()
		c.proposing = len(all) > 0
		c.mu.Unlock()
		if len(all) == 0 {
			return
		}
		c.proposeCombined(all)
	}
}

// nextLocked removes and returns the next ops to combine. It drops ops whose proposer has stopped waiting.
func (c *opCombiner) nextLocked() (all []*waitingOp) {
	size := 0
	for len(c.waiting) > 0 && len(all) < plane.TogetherMax {
		p := c.waiting[0]
		size += p.size
		if size > joinedMax && len(all) > 0 {
			break
		}
		c.waiting = c.waiting[1:]
		select {
		case <-p.gone:
			size -= p.size
		default:
			all = append(all, p)
		}
	}
	return all
}

// proposeCombined proposes the ops as one op. It returns when every proposer has its answer or has stopped waiting.
func (c *opCombiner) proposeCombined(all []*waitingOp) {
	ctx, cancel := context.WithCancel(context.Background())
	over := make(chan struct{})
	defer func() { cancel(); <-over }()

	// The combined op is cancelled only when all its proposers have stopped waiting.
	go func() {
		defer close(over)
		defer cancel()
		for _, p := range all {
			select {
			case <-p.gone:
			case <-ctx.Done():
				return
			}
		}
	}()

	if len(all) > 1 {
		op, split := c.join(all)
		res, err := c.log.Propose(ctx, op)
		switch fault.KindOf(err) {
		case fault.Timeout, fault.Unreachable, fault.Canceled: // nobody knows whether it happened
			for _, p := range all {
				p.done <- opAnswer{err: err}
			}
			return
		case fault.Unsupported:
			c.mu.Lock()
			c.uncombinedUntil = time.Now().Add(uncombinedFor)
			c.mu.Unlock()
		default:
			if err == nil {
				for i, a := range split(res) {
					a.Index = res.Index
					all[i].done <- a
				}
				return
			}
		}
	}

	var each sync.WaitGroup // propose the ops one by one, so that a refused op does not block the others
	for _, p := range all {
		each.Go(func() {
			res, err := c.log.Propose(ctx, p.op)
			p.done <- opAnswer{res, err}
		})
	}
	each.Wait()
}

func joinEnds(all []*waitingOp) (plane.Op, func(plane.Result) []opAnswer) {
	op := &plane.FinishAll{}
	for _, p := range all {
		op.Ends = append(op.Ends, *p.op.(*plane.Finish))
	}
	return op, func(r plane.Result) (as []opAnswer) {
		late := map[uint64]bool{}
		for _, id := range r.Gone {
			late[id] = true
		}

		for _, e := range op.Ends {
			a := opAnswer{Result: plane.Result{ID: e.ID}}
			if late[e.ID] {
				a = opAnswer{err: fault.New("task", fault.Stale, "%d is not this attempt's any more", e.ID)}
			}
			as = append(as, a)
		}
		return as
	}
}

func joinSubmits(all []*waitingOp) (plane.Op, func(plane.Result) []opAnswer) {
	op := &plane.SubmitAll{}
	for _, p := range all {
		op.All = append(op.All, *p.op.(*plane.Submit))
	}
	return op, func(r plane.Result) (as []opAnswer) {
		for i, s := range op.All {
			as = append(as, opAnswer{Result: plane.Result{ID: r.Tokens[i], Count: int64(len(s.Tasks))}})
		}
		return as
	}
}
