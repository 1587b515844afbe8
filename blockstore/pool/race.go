package pool

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/net/cluster"
)

// replicaRace is the state of one hedgedGet. One goroutine uses it at a time; the gets only send their answers.
type replicaRace struct {
	pool  *Pool
	fetch getFunc
	span  blockstore.Span
	dst   []byte

	ctx     context.Context // of the gets; it ends when one has won
	cancel  context.CancelFunc
	answers chan replicaAnswer

	unasked       []cluster.PeerID
	running       int
	dstInUse      bool  // a get is writing to dst
	reservedBytes int64 // of Pool.memoryBudget, for the buffers of parallel gets
	winner        []byte
	causes        []error

	hedgeTimer    *time.Timer
	stallDetector readStallDetector // of the peer that was asked last
}

// replicaAnswer is the result of one get in a replicaRace.
type replicaAnswer struct {
	err error
	buf []byte
}

// hedgedGet asks peers, best first, until one gives a good answer. It asks the next peer when a get fails, or has run
// for hedgeDelay and is not merely queued. Only one get at a time writes to dst; a parallel get has a buffer of its
// own. hedgedGet returns when every get that it started has returned. causes are the errors of earlier attempts.
func (p *Pool) hedgedGet(
	ctx context.Context, fetch getFunc, peers []cluster.PeerID, s blockstore.Span, dst []byte, causes []error,
) error {
	r := &replicaRace{
		pool:       p,
		fetch:      fetch,
		span:       s,
		dst:        dst,
		answers:    make(chan replicaAnswer, len(peers)),
		unasked:    peers,
		causes:     causes,
		hedgeTimer: time.NewTimer(time.Hour),
	}
	r.ctx, r.cancel = context.WithCancel(ctx)
	defer r.close()

	// The first get runs on this goroutine, because a new one would have to be woken and to grow its stack. Another
	// goroutine leads the race only if that get is late.
	if get, hedgeDelay := r.prepareNext(); get != nil {
		finished := make(chan struct{})
		late := time.AfterFunc(hedgeDelay, func() {
			defer close(finished)
			r.awaitGets()
		})
		get()
		if late.Stop() {
			r.awaitGets()
		} else {
			<-finished
		}
	}

	if r.winner == nil {
		return readError(ctx, r.causes)
	}

	// The winner had its own buffer. Every get has returned by now, so dst is free.
	if &r.winner[0] != &dst[0] {
		copy(dst, r.winner)
	}
	return nil
}

func (r *replicaRace) close() {
	r.cancel()
	r.hedgeTimer.Stop()
	if r.reservedBytes > 0 {
		r.pool.memoryBudget.Release(r.reservedBytes)
	}
}

// prepareNext returns the get from the next peer, which the caller must run, and the time after which it is late. get
// is nil if no peer can be asked now.
func (r *replicaRace) prepareNext() (get func(), hedgeDelay time.Duration) {
	p := r.pool
	if len(r.unasked) == 0 || r.winner != nil || r.ctx.Err() != nil {
		return nil, 0
	}

	buf := r.dst
	if r.dstInUse {
		bytes := min(r.span.Bytes(), p.opts.Bytes)
		if !p.memoryBudget.TryAcquire(bytes) {
			r.hedgeTimer.Reset(hedgeDelayMin) // too many bytes in use for a second buffer: try again later
			return nil, 0
		}
		r.reservedBytes += bytes
		buf = make([]byte, len(r.dst))
	}

	peer := r.unasked[0]
	r.unasked = r.unasked[1:]
	r.dstInUse = true
	r.running++

	hedgeDelay = p.hedgeDelay(peer, r.span.Bytes())
	if v := p.opts.View(); len(r.unasked) > 0 && v.Far(r.unasked[0]) {
		hedgeDelay = max(hedgeDelay, farHedgeDelay)
	}
	r.hedgeTimer.Reset(hedgeDelay)
	r.stallDetector = p.newStallDetector(peer)
	return func() { r.answers <- replicaAnswer{p.getWith(r.ctx, r.fetch, peer, r.span, buf), buf} }, hedgeDelay
}

func (r *replicaRace) startNext() {
	if get, _ := r.prepareNext(); get != nil {
		go get() // awaitGets waits for it
	}
}

// awaitGets returns when no get is running. It starts further ones until one has won.
func (r *replicaRace) awaitGets() {
	for r.running > 0 {
		select {
		case <-r.hedgeTimer.C:
			// A second request would only add to the queue of a full link.
			if r.stallDetector.isQueued() {
				r.hedgeTimer.Reset(hedgeDelayMin)
			} else {
				r.startNext()
			}
		case answer := <-r.answers:
			r.noteAnswer(answer)
		}
	}
}

func (r *replicaRace) noteAnswer(answer replicaAnswer) {
	r.running--
	if &answer.buf[0] == &r.dst[0] {
		r.dstInUse = false
	}

	switch {
	case r.winner != nil:
	case answer.err == nil:
		r.winner = answer.buf
		r.cancel()
	default:
		r.causes = append(r.causes, answer.err)
		r.startNext()
	}
}
