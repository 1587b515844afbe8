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
	return &combiner{Daemon: l, ends: group{log: l, join: joinEnds}, submits: group{log: l, join: joinSubmits}}
}

type combiner struct {
	Daemon
	ends, submits group
}

func (t *combiner) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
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

// proposal is an op whose proposer waits for the answer.
type proposal struct {
	op   plane.Op
	size int
	done chan answer // one slot
	gone chan struct{}
}

type answer struct {
	plane.Result
	err error
}

// group combines the ops of one kind. It has at most one proposal under way.
type group struct {
	log  Daemon
	join func([]*proposal) (op plane.Op, split func(plane.Result) []answer)

	mu              sync.Mutex
	proposing       bool
	waiting         []*proposal
	uncombinedUntil time.Time // until this time, ops are not combined
}

func (g *group) propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if err := plane.Check(op); err != nil {
		return plane.Result{}, err
	}

	p := &proposal{op: op, size: len(plane.Encode(op)), done: make(chan answer, 1), gone: make(chan struct{})}
	g.mu.Lock()
	if time.Now().Before(g.uncombinedUntil) {
		g.mu.Unlock()
		return g.log.Propose(ctx, op)
	}

	g.waiting = append(g.waiting, p)
	if !g.proposing {
		g.proposing = true
		go g.proposeWaiting() // ends when no op is waiting
	}
	g.mu.Unlock()

	select {
	case a := <-p.done:
		return a.Result, a.err
	case <-ctx.Done():
		close(p.gone)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return plane.Result{}, fault.New("plane", fault.Timeout, "the cluster did not answer in time")
		}
		return plane.Result{}, fault.Because("plane", fault.Canceled, ctx.Err())
	}
}

// proposeWaiting proposes the waiting ops until none is left.
func (g *group) proposeWaiting() {
	for {
		g.mu.Lock()
		all := g.nextLocked()
		g.proposing = len(all) > 0
		g.mu.Unlock()
		if len(all) == 0 {
			return
		}
		g.proposeCombined(all)
	}
}

// nextLocked removes and returns the next ops to combine. It drops ops whose proposer has stopped waiting.
func (g *group) nextLocked() (all []*proposal) {
	size := 0
	for len(g.waiting) > 0 && len(all) < plane.TogetherMax {
		p := g.waiting[0]
		size += p.size
		if size > joinedMax && len(all) > 0 {
			break
		}
		g.waiting = g.waiting[1:]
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
func (g *group) proposeCombined(all []*proposal) {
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
		op, split := g.join(all)
		res, err := g.log.Propose(ctx, op)
		switch fault.KindOf(err) {
		case fault.Timeout, fault.Unreachable, fault.Canceled: // nobody knows whether it happened
			for _, p := range all {
				p.done <- answer{err: err}
			}
			return
		case fault.Unsupported:
			g.mu.Lock()
			g.uncombinedUntil = time.Now().Add(uncombinedFor)
			g.mu.Unlock()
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
			res, err := g.log.Propose(ctx, p.op)
			p.done <- answer{res, err}
		})
	}
	each.Wait()
}

func joinEnds(all []*proposal) (plane.Op, func(plane.Result) []answer) {
	op := &plane.FinishAll{}
	for _, p := range all {
		op.Ends = append(op.Ends, *p.op.(*plane.Finish))
	}
	return op, func(r plane.Result) (as []answer) {
		late := map[uint64]bool{}
		for _, id := range r.Gone {
			late[id] = true
		}

		for _, e := range op.Ends {
			a := answer{Result: plane.Result{ID: e.ID}}
			if late[e.ID] {
				a = answer{err: fault.New("task", fault.Stale, "%d is not this attempt's any more", e.ID)}
			}
			as = append(as, a)
		}
		return as
	}
}

func joinSubmits(all []*proposal) (plane.Op, func(plane.Result) []answer) {
	op := &plane.SubmitAll{}
	for _, p := range all {
		op.All = append(op.All, *p.op.(*plane.Submit))
	}
	return op, func(r plane.Result) (as []answer) {
		for i, s := range op.All {
			as = append(as, answer{Result: plane.Result{ID: r.Tokens[i], Count: int64(len(s.Tasks))}})
		}
		return as
	}
}
