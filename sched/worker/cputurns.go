package worker

import (
	"context"
	"sync"

	"dfs/net/clock"
)

// setSlots changes the number of slots. Turns that have begun go on.
func (c *cpuSlotScheduler) setSlots(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slotCount = n
	c.slotsChanged.Send()
}

// run begins turns in the order of the discipline, until ctx ends. An attempt gets all its slots at once, and no later
// attempt passes it while it waits for them.
func (c *cpuSlotScheduler) run(ctx context.Context) {
	var turns sync.WaitGroup
	defer turns.Wait()

	for c.awaitFreeSlots(ctx, 1, nil) {
		c.mu.Lock()
		changed := c.changed.C()
		slotsChanged := c.slotsChanged.C()
		id, slice, ok := c.queue.Pop()
		state := c.byJobID[id]
		c.mu.Unlock()
		if !ok {
			select {
			case <-changed:
			case <-slotsChanged: // an attempt whose turn has ended is back in the queue
			case <-ctx.Done():
			}
			continue
		}
		if state == nil || !c.awaitFreeSlots(ctx, state.width, state.done) {
			continue // the attempt has just ended
		}

		c.useSlots(state.width)
		turns.Go(func() {
			defer c.useSlots(-state.width)
			state.resume()
			if c.awaitTurnEnd(ctx, id, state, slice) {
				c.queue.Charge(id, state.suspend())
				c.queue.Return(id)
			}
		})
	}
}

// awaitFreeSlots waits until n slots are free, or all if there are fewer by now. It returns false if ctx ends first, or
// the attempt that needs them. attemptDone is nil if no attempt has left the queue yet.
func (c *cpuSlotScheduler) awaitFreeSlots(ctx context.Context, n int, attemptDone <-chan struct{}) bool {
	for {
		c.mu.Lock()
		changed := c.slotsChanged.C()
		isOver := ctx.Err() != nil || clock.IsClosed(attemptDone)
		areFree := c.slotsInUse+min(n, c.slotCount) <= c.slotCount
		c.nextWaits = attemptDone != nil && !areFree && !isOver
		c.mu.Unlock()
		if isOver || areFree {
			return !isOver
		}

		select {
		case <-changed:
		case <-attemptDone:
		case <-ctx.Done():
		}
	}
}

// useSlots takes n slots, or gives them back if n is negative.
func (c *cpuSlotScheduler) useSlots(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slotsInUse += n
	c.slotsChanged.Send()
}

// anyWaits reports whether an attempt waits for a turn.
func (c *cpuSlotScheduler) anyWaits() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nextWaits || c.queue.Len() > 0
}
