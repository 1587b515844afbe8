package cache

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/net/bufpool"
	"dfs/net/clock"
)

const (
	queueBytes   = 64 << 20    // memory for written blocks that wait for the disk
	queueCostMin = 16 << 10    // a piece counts with at least this size, which limits their number
	queueTimeout = time.Second // a writer waits this long for a full queue

	// Written blocks wait for the hold of a pin within these limits. It never comes if their commit fails, or if they
	// are overwritten at once.
	pinWaitMax      = time.Minute
	pinWaitBytesMax = 256 << 20
)

// queuedCacheFill is a reserved piece with its blocks.
type queuedCacheFill struct {
	piece *cachedSpan
	data  []byte
}

func queueCost(s blockstore.Span) int64 { return max(queueCostMin, s.Bytes()) }

// AddWritten stores a new extent that this peer has written and that a pin is about to hold, if there is room. It only
// copies the data, which Run then writes. It evicts as much as Ensure would for a Hold, or for a loose one.
func (c *Cache) AddWritten(ctx context.Context, s blockstore.Span, data []byte, looseHold bool) {
	if !c.acquireQueueRoom(ctx, queueCost(s)) {
		return // the pin fetches the blocks
	}

	maxEvictRank := rankWritten
	if looseHold {
		maxEvictRank = rankIdle
	}
	// The reservation cannot be left to Run. Ensure might come first, and would then depend on the network.
	newPieces, _ := c.reserve(s, maxEvictRank)
	if len(newPieces) == 0 {
		c.fillQueueRoom.Release(queueCost(s))
		return
	}

	if !looseHold {
		c.mu.Lock()
		c.extents[s.Extent].pinWaitDeadline = clock.Boot() + pinWaitMax
		c.mu.Unlock()
	}

	q := queuedCacheFill{newPieces[0], bufpool.Get(len(data))} // a new extent is a single gap
	copy(q.data, data)
	c.fillQueue <- q
}

// acquireQueueRoom takes room in the queue. It waits for a slow disk, but only once for a disk that stands still.
func (c *Cache) acquireQueueRoom(ctx context.Context, cost int64) bool {
	ok := c.fillQueueRoom.TryAcquire(cost)
	if !ok && !c.fillQueueStalled.Load() {
		ctx, cancel := context.WithTimeout(ctx, queueTimeout)
		defer cancel()
		ok = c.fillQueueRoom.Acquire(ctx, cost) == nil
	}
	c.fillQueueStalled.Store(!ok)
	return ok
}

// storeQueued writes the queued pieces until ctx has ended and none is left.
func (c *Cache) storeQueued(ctx context.Context) {
	for ctx.Err() == nil || len(c.fillQueue) > 0 {
		select {
		case q := <-c.fillQueue:
			c.finishWrite(q.piece, 0, c.writePiece(q.piece, q.data))
			bufpool.Put(q.data)
			c.fillQueueRoom.Release(queueCost(q.piece.span))
		case <-ctx.Done():
		}
	}
}

// expireLocked makes the written extents idle that exceed the limits of their wait.
func (c *Cache) expireLocked() {
	for t := &c.tiers[rankWritten]; t.lru.Len() > 0; {
		e := t.lru.Back().Value.(*extentEntry)
		if t.bytes <= pinWaitBytesMax && clock.Boot() < e.pinWaitDeadline {
			return
		}
		e.pinWaitDeadline = 0
		c.rerankLocked(e)
	}
}
