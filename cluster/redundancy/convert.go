package redundancy

import (
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/striping"
	"dfs/net/fault"
)

// scheduleConvert schedules a walk that makes stripes, unless one is scheduled already or no layout asks for stripes.
func (w *simulation) scheduleConvert(d time.Duration) {
	if w.convertScheduled || !w.Layout.IsStriped() {
		return
	}
	w.convertScheduled = true
	w.schedule(w.now+d, func() {
		w.convertScheduled = false
		w.convertToStripes()
	})
}

// convertToStripes walks over all extents, and makes stripes of those that have been quiet for long enough. It
// schedules the next walk if some were too young, or could not be converted.
func (w *simulation) convertToStripes() {
	if int(w.Layout.Data)+int(w.Layout.Parity) > w.countingMembers() {
		return // listRepairs schedules a walk once there are enough members
	}

	var collector striping.Collector[*simulatedExtent]
	var stripes []striping.PendingStripe[*simulatedExtent]
	quietCutoff := w.time().Add(-striping.QuietTime)
	needsRetry := false
	for _, e := range w.extents {
		switch {
		case e.lost || w.survivingDisks(e) == 0 || striping.Fits(w.Layout, e.location, false):
		case !striping.IsOldEnough(e.writtenAt, quietCutoff):
			needsRetry = true
		default:
			if full, isFull := collector.Put(w.Layout, blocksOf(e.bytes), e); isFull {
				stripes = append(stripes, full)
			}
		}
	}

	if stripes = append(stripes, collector.Remaining(false)...); len(stripes) > 0 {
		defer w.membersChanged()
	}

	for _, stripe := range stripes {
		switch err := w.makeStripe(stripe); {
		case err == nil:
			continue
		case fault.KindOf(err) == fault.NoSpace: // the next stripe would fail, too
			w.scheduleConvert(retryDelay)
			return
		}
		needsRetry = true
	}

	if needsRetry {
		w.scheduleConvert(striping.WalkInterval)
	}
}

// makeStripe makes a stripe of extents. One that is larger than a real stripe stands for many of them on the same
// peers.
func (w *simulation) makeStripe(stripe striping.PendingStripe[*simulatedExtent]) error {
	bytes := int64(0)
	for _, e := range stripe.Pieces {
		bytes += e.bytes
	}

	shardPeers, err := striping.PickPeers(w.policy(stripe.Layout, nil), w.members, stripe.Layout,
		blocksOf(bytes/int64(stripe.Layout.Data)))
	if err != nil {
		return err
	}

	for _, e := range stripe.Pieces {
		for _, id := range e.location.Peers {
			w.addStored(id, -e.bytesPerHolder())
		}
		e.location = placement.ExtentLocation{
			Data:   stripe.Layout.Data,
			Parity: stripe.Layout.Parity,
			Peers:  slices.Clone(shardPeers),
		}
		for _, id := range shardPeers {
			w.addStored(id, e.bytesPerHolder())
			w.outcome.Traffic.Converted += e.bytesPerHolder()
		}
	}
	return nil
}
