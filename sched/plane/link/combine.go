package link

import (
	"context"
	"errors"
	"sync"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// combinedBytesMax limits the bytes of a combined op.
const combinedBytesMax = 256 << 10

// CombineOps wraps daemon so that Propose combines ops. While one Finish is being proposed, further Finish ops wait,
// and are then proposed as one FinishAll. Submit ops without a Key are combined in the same way. An op that finds no
// other op under way is proposed at once.
func CombineOps(daemon Daemon) Daemon {
	return &proposalBatchingClient{
		Daemon:        daemon,
		finishBatcher: proposalBatcher{daemon: daemon, combine: combineFinishes},
		submitBatcher: proposalBatcher{daemon: daemon, combine: combineSubmits},
	}
}

type proposalBatchingClient struct {
	Daemon
	finishBatcher, submitBatcher proposalBatcher
}

func (t *proposalBatchingClient) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	switch op := op.(type) {
	case *plane.Finish:
		return t.finishBatcher.propose(ctx, op)
	case *plane.Submit:
		if op.Key == "" {
			return t.submitBatcher.propose(ctx, op)
		}
	}
	return t.Daemon.Propose(ctx, op)
}

// queuedProposal is an op whose proposer waits for the answer.
type queuedProposal struct {
	op        plane.Op
	size      int
	answer    chan opAnswer // one slot
	abandoned chan struct{}
}

type opAnswer struct {
	plane.Result
	err error
}

// proposalBatcher combines the ops of one kind. It has at most one proposal under way.
type proposalBatcher struct {
	daemon  Daemon
	combine func([]*queuedProposal) (op plane.Op, split func(plane.Result) []opAnswer)

	mu        sync.Mutex
	proposing bool
	queue     []*queuedProposal
}

func (b *proposalBatcher) propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	// An invalid op would make the log refuse all ops that are combined with it.
	if err := plane.Check(op); err != nil {
		return plane.Result{}, err
	}

	waiter := &queuedProposal{
		op:        op,
		size:      len(plane.Encode(op)),
		answer:    make(chan opAnswer, 1),
		abandoned: make(chan struct{}),
	}

	b.mu.Lock()
	b.queue = append(b.queue, waiter)
	if !b.proposing {
		b.proposing = true
		go b.proposeQueued() // ends when no op is waiting
	}
	b.mu.Unlock()

	select {
	case answer := <-waiter.answer:
		return answer.Result, answer.err
	case <-ctx.Done():
		close(waiter.abandoned)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return plane.Result{}, fault.New("plane", fault.Timeout, "the cluster did not answer in time")
		}
		return plane.Result{}, fault.WrapKind("plane", fault.Canceled, ctx.Err())
	}
}

// proposeQueued proposes the waiting ops until none is left.
func (b *proposalBatcher) proposeQueued() {
	for {
		b.mu.Lock()
		batch := b.nextBatchLocked()
		b.proposing = len(batch) > 0
		b.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		b.proposeCombined(batch)
	}
}

// nextBatchLocked removes and returns the next ops to combine. It drops ops whose proposer has stopped waiting.
func (b *proposalBatcher) nextBatchLocked() (batch []*queuedProposal) {
	size := 0
	for len(b.queue) > 0 && len(batch) < plane.TogetherMax {
		waiter := b.queue[0]
		size += waiter.size
		if size > combinedBytesMax && len(batch) > 0 {
			break
		}
		b.queue = b.queue[1:]
		select {
		case <-waiter.abandoned:
			size -= waiter.size
		default:
			batch = append(batch, waiter)
		}
	}
	return batch
}

// proposeCombined proposes the ops as one op. It returns when every proposer has its answer or has stopped waiting.
func (b *proposalBatcher) proposeCombined(batch []*queuedProposal) {
	ctx, cancel := context.WithCancel(context.Background())
	watcherDone := make(chan struct{})
	defer func() { cancel(); <-watcherDone }()

	// The combined op is cancelled only when all its proposers have stopped waiting.
	go func() {
		defer close(watcherDone)
		defer cancel()
		for _, waiter := range batch {
			select {
			case <-waiter.abandoned:
			case <-ctx.Done():
				return
			}
		}
	}()

	if len(batch) > 1 {
		op, split := b.combine(batch)
		res, err := b.daemon.Propose(ctx, op)
		switch fault.KindOf(err) {
		case fault.Timeout, fault.Unreachable, fault.Canceled: // nobody knows whether it happened
			for _, waiter := range batch {
				waiter.answer <- opAnswer{err: err}
			}
			return
		}

		if err == nil {
			for i, answer := range split(res) {
				answer.Index = res.Index
				batch[i].answer <- answer
			}
			return
		}
	}

	var wg sync.WaitGroup // propose the ops one by one, so that a refused op does not block the others
	for _, waiter := range batch {
		wg.Go(func() {
			res, err := b.daemon.Propose(ctx, waiter.op)
			waiter.answer <- opAnswer{res, err}
		})
	}
	wg.Wait()
}

func combineFinishes(batch []*queuedProposal) (plane.Op, func(plane.Result) []opAnswer) {
	op := &plane.FinishAll{}
	for _, waiter := range batch {
		op.Ends = append(op.Ends, *waiter.op.(*plane.Finish))
	}
	return op, func(r plane.Result) (answers []opAnswer) {
		staleIDs := map[uint64]bool{}
		for _, id := range r.Gone {
			staleIDs[id] = true
		}

		for _, e := range op.Ends {
			answer := opAnswer{Result: plane.Result{ID: e.ID}}
			if staleIDs[e.ID] {
				answer = opAnswer{err: fault.New("task", fault.Stale, "%d is not this attempt's any more", e.ID)}
			}
			answers = append(answers, answer)
		}
		return answers
	}
}

func combineSubmits(batch []*queuedProposal) (plane.Op, func(plane.Result) []opAnswer) {
	op := &plane.SubmitAll{}
	for _, waiter := range batch {
		op.All = append(op.All, *waiter.op.(*plane.Submit))
	}
	return op, func(r plane.Result) (answers []opAnswer) {
		for i, s := range op.All {
			answers = append(answers, opAnswer{Result: plane.Result{ID: r.Tokens[i], Count: int64(len(s.Tasks))}})
		}
		return answers
	}
}
