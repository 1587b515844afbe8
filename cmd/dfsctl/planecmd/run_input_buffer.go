package planecmd

import (
	"context"
	"math"
	"sync"
	"time"

	"dfs/net/clock"
)

const (
	feedChunkMin   = 32 << 10
	feedChunkMax   = 704 << 10              // as base64, this fits into a message of 1 MiB between peers
	feedDelayMax   = 200 * time.Millisecond // that the bytes of a request may add to a round trip
	inputBufferMax = 2 * feedChunkMax       // while one request is under way, the next is read
)

// chunkSizer chooses how many bytes of standard input a request may carry. Large requests save round trips. But they
// share a connection with the leases, which they must not delay on a thin link.
type chunkSizer struct {
	size      int
	roundTrip time.Duration // of the fastest request
}

func newChunkSizer() *chunkSizer { return &chunkSizer{size: feedChunkMin, roundTrip: math.MaxInt64} }

// record adapts the size to a request that has delivered this number of bytes.
func (s *chunkSizer) record(bytes int, took time.Duration) {
	s.roundTrip = min(s.roundTrip, took)
	switch delay := took - s.roundTrip; {
	case delay > feedDelayMax:
		s.size = max(s.size/2, feedChunkMin)
	case delay < feedDelayMax/2 && bytes == s.size:
		s.size = min(s.size*2, feedChunkMax)
	}
}

// inputBuffer collects standard input, so that one request carries many reads. Safe for concurrent use.
type inputBuffer struct {
	mu      sync.Mutex
	data    []byte
	ended   bool
	changed clock.ChangeBroadcaster
}

// add appends data, which is the last if ended is true. It then waits for room, and returns false if ctx ends first.
func (b *inputBuffer) add(ctx context.Context, data []byte, ended bool) bool {
	b.mu.Lock()
	b.data = append(b.data, data...)
	b.ended = ended
	b.changed.Send()
	b.mu.Unlock()

	for {
		waiting, _, changed := b.peek(inputBufferMax)
		if len(waiting) < inputBufferMax {
			return ctx.Err() == nil
		}
		if !clock.Await(ctx, changed) {
			return false
		}
	}
}

// peek returns up to limit bytes, whether they are the last of the input, and a channel for the next change.
func (b *inputBuffer) peek(limit int) (data []byte, last bool, changed <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data[:min(limit, len(b.data))], b.ended && len(b.data) <= limit, b.changed.C()
}

// discard removes the first n bytes.
func (b *inputBuffer) discard(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = b.data[n:]
	b.changed.Send()
}
