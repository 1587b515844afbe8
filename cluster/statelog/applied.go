package statelog

import (
	"cmp"
	"context"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

// AppliedIndex tells up to which index the log is applied here, including entries without proposals, which the machine
// does not see. It is safe for concurrent use.
type AppliedIndex struct {
	mu       sync.Mutex
	index    uint64
	advanced clock.ChangeBroadcaster // signals that index has grown

	Quorum func(context.Context) (uint64, error) // returns the newest committed index, confirmed by a quorum
	// returns the next step for the user without a quorum; "": unknown
	noQuorumAdvice func() string

	Stretch func(time.Duration) time.Duration // lengthens time limits on slow machines and links
}

// NewAppliedIndex returns an AppliedIndex that begins at the given index.
func NewAppliedIndex(
	index uint64, quorum func(context.Context) (uint64, error), advice func() string,
	scaleTimeout func(time.Duration) time.Duration,
) *AppliedIndex {
	return &AppliedIndex{index: index, Quorum: quorum, noQuorumAdvice: advice, Stretch: scaleTimeout}
}

// CatchUp returns when this replica includes everything that was committed before the call. It returns fault.CutOff
// without a majority.
func (r *AppliedIndex) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.Stretch(10*time.Second))
	defer cancel()
	index, err := r.Quorum(ctx)
	if err == nil {
		err = r.Wait(ctx, index)
	}
	if err != nil {
		return fault.Advise(fault.New("members", fault.CutOff,
			"a majority of the voters cannot be reached, and only they change the members"),
			"%s", cmp.Or(r.noQuorumAdvice(), "dfsctl status"))
	}
	return nil
}

// Advance records that the log is applied up to index.
func (r *AppliedIndex) Advance(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if index > r.index {
		r.index = index
		r.advanced.Send()
	}
}

// Index returns the newest applied index.
func (r *AppliedIndex) Index() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index
}

// Wait returns when index is applied here, or fault.Timeout.
func (r *AppliedIndex) Wait(ctx context.Context, index uint64) error {
	for {
		r.mu.Lock()
		applied := r.index
		next := r.advanced.C()
		r.mu.Unlock()
		if applied >= index {
			return nil
		}
		if !clock.Await(ctx, next) {
			return fault.WrapKind("wait for the log", fault.Timeout, ctx.Err())
		}
	}
}
