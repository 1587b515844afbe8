package rewrite

import (
	"cmp"
	"context"
	"errors"
	"time"

	"dfs/blockstore"
	"dfs/cluster/striping"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Stripes are pipelined, so that one is being sent while others are read, synced or committed.
const (
	inFlightStripesMax = 3
	inFlightBytesMax   = 48 << 20 // total size of their shards; the rest of the pool's memory is for programs
)

// stripeInFlight is a stripe that is being written. Its goroutine sets dataBytes, and then sends the result on done.
type stripeInFlight struct {
	pieceCount            int
	shardBytes, dataBytes int64
	done                  chan error
}

// beginStripe starts writing a stripe in the background. It returns an error only if the conversion cannot continue.
func (c *conversionRun) beginStripe(
	ctx context.Context, pending striping.PendingStripe[meta.ExtentNeedingRelayout],
) error {
	layout := pending.Layout
	shardBlocks := striping.ShardBlocks(pending.Blocks, layout)
	stripe := &stripeInFlight{
		pieceCount: len(pending.Pieces),
		done:       make(chan error, 1),
		shardBytes: (int64(layout.Data) + int64(layout.Parity)) * int64(shardBlocks) * blockstore.Size,
	}

	// Write one stripe at a time under foreground load, and on a nearly full drive, where concurrent stripes could
	// compete for the last free space until all of them fail.
	_, pickErr := striping.PickPeers(c.repairOpts.PolicyFor(layout, nil), c.repairOpts.Members(), layout,
		inFlightStripesMax*shardBlocks)
	serial := pickErr != nil || (c.opts.Files == nil && c.loadYielder.IsBusy())
	othersBytesMax := inFlightBytesMax - stripe.shardBytes
	if serial {
		othersBytesMax = 0
	}

	if err := c.awaitStripes(ctx, othersBytesMax); err != nil {
		return err
	}

	peersGainingSpace, err := c.checkStripeSpace(pending)
	if err != nil {
		return c.recordStripe(stripe, err)
	}
	if err := c.rate.Wait(ctx, int64(pending.Blocks)*blockstore.Size); err != nil {
		return err
	}

	began := time.Now()
	c.stripesInFlight = append(c.stripesInFlight, stripe)
	c.bytesInFlight += stripe.shardBytes
	go func() {
		var err error
		stripe.dataBytes, err = c.makeStripe(ctx, pending, peersGainingSpace)
		stripe.done <- err
	}()

	if !serial {
		return nil
	}
	if err := c.awaitStripes(ctx, 0); err != nil {
		return err
	}
	return c.yieldToForeground(ctx, began)
}

// awaitStripes waits until the pipeline has a free slot, and the stripes in flight total at most maxBytes.
func (c *conversionRun) awaitStripes(ctx context.Context, maxBytes int64) (err error) {
	for len(c.stripesInFlight) == inFlightStripesMax || c.bytesInFlight > max(0, maxBytes) {
		stripe := c.stripesInFlight[0]
		c.stripesInFlight = c.stripesInFlight[1:]
		c.bytesInFlight -= stripe.shardBytes
		err = cmp.Or(err, c.recordStripe(stripe, <-stripe.done))
	}
	return cmp.Or(ctx.Err(), err)
}

// recordStripe adds the outcome of a stripe to the result. It returns err if the next stripe would fail, too.
func (c *conversionRun) recordStripe(stripe *stripeInFlight, err error) error {
	if err == nil {
		c.result.Bytes += stripe.dataBytes
		c.result.Stripes++
		return nil
	}
	c.result.Left += stripe.pieceCount
	if err != errNoShardSpace && errors.Is(err, fault.NoSpace) {
		return err
	}
	if !errors.Is(err, fault.Conflict) {
		c.result.Err = err
	}
	return nil
}

// yieldToForeground pauses a background walk under foreground load, in proportion to the work done since began. A
// conversion of listed files never pauses, because a user is waiting for it or the files lack parity.
func (c *conversionRun) yieldToForeground(ctx context.Context, began time.Time) error {
	if c.opts.Files != nil {
		return ctx.Err()
	}
	return c.loadYielder.Yield(ctx, began)
}
