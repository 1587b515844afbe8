package vfs

import (
	"context"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock"
)

// logWaitMax is how long FlushAll waits for queued ops to reach the log. Ops that take longer are in the journal, and
// the next daemon sends them.
const logWaitMax = 5 * time.Second

// backgroundWaitMax is how long the end of Run waits for ops whose loss breaks no promise.
const backgroundWaitMax = 2 * time.Second

// Run does the background work. It flushes files that are no longer being written or whose changes have waited too
// long, retries failed flushes, and gives up delegations in batches. When ctx ends, it flushes everything once more. It
// returns when its last goroutine has ended.
func (f *FS) Run(ctx context.Context) error {
	f.background.begin()
	f.checkSpace()

	endsTicker := clock.NewAlignedTicker(ctx, delegationEndsInterval)
	defer endsTicker.Stop()
	idleTicker := clock.NewAlignedTicker(ctx, f.opts.Idle/4)
	defer idleTicker.Stop()

	for {
		select {
		case <-endsTicker.C:
			hasEnds := f.delegationEnds.hasQueued()
			if hasEnds { // an idle mount starts no goroutines
				f.background.run(f.sendDelegationEnds)
			}
			endsTicker.SetIdle(!hasEnds && !f.delayedFlushes.hasQueued())
			f.delayedFlushes.flushDue()
		case <-idleTicker.C:
			f.flushIdle(f.opts.Now())
			f.pruneWriters(f.opts.Now())
			f.checkSpace()
			f.quotaAccount.checkNameless()
			f.locks.Tick()
			if f.saves.isDue(f.opts.Now(), f.nearlyFull.anyPeer.Load()) {
				f.background.run(f.endSaves)
			}
			if f.atimes.nonEmpty.Load() {
				f.background.run(f.atimes.send)
			}
		case <-ctx.Done():
			cancelTimer := time.AfterFunc(f.opts.Stretch(backgroundWaitMax), f.cancelBackground)
			f.flushAtStop(context.WithoutCancel(ctx))
			f.background.end()
			f.endSaves()
			cancelTimer.Stop()
			f.recordLossesAtStop()
			return nil
		}
	}
}

// flushAtStop is the last FlushAll. It may use the stores' whole allowance for overdrafts (write_room.go), because
// bytes that find no room now may be lost.
func (f *FS) flushAtStop(ctx context.Context) {
	ctx = blockstore.WithOverdraft(ctx, placement.WholeAllowance)
	f.FlushAll(ctx)
	if f.bytesAwaitingRoom.Load() > 0 { // flushes that were already running had no overdraft
		f.FlushAll(ctx)
	}
}

// flushIdle starts the flushes that are due, in the background. It also drops released overlays, the failing bytes of
// removed files, and unused nodes.
func (f *FS) flushIdle(now time.Time) {
	if f.opts.CutOff() != nil {
		return // no commit can succeed, so a flush would only leave orphaned extents
	}
	for _, n := range f.files.pinAll() {
		f.forgetReleased(n)
		n.mu.Lock()
		due, failing := n.file.FlushDue(now, f.opts.Idle)
		stuck := n.file.Stuck()
		n.mu.Unlock()
		switch {
		case (failing || stuck) && f.discardAndUndelegate(n): // the file is removed, so nothing is left to flush
		case failing && !f.worthRetrying(n, now): // the retry waits for room
		case due:
			f.runInBackground(n, func(ctx context.Context) { _ = f.flushNode(ctx, n, flushOptions{skipRelease: true}) })
		case f.inOldDir(n): // the node has outlasted the close, because rsync changes the attributes afterwards
			f.files.forgetIfUnused(n)
		}
		f.files.unpin(n)
	}
}

// FlushAll flushes every file, and ends the delegations that closed files no longer need. If the flush of a file fails,
// the next close or fsync of that file reports the error.
func (f *FS) FlushAll(ctx context.Context) {
	flush := func(n *node) {
		_ = f.flushNode(ctx, n, flushOptions{endDelegation: !f.hasWriteBack(n) && !f.inOldDir(n)})
		f.files.unpin(n)
	}

	f.FlushClosed()
	var wg sync.WaitGroup
	var others []*node
	for _, n := range f.files.pinAll() {
		if n.hasUnflushed() && !n.hasAckedUnflushed() { // no journal has its bytes, and a stop has little time
			wg.Go(func() { flush(n) })
		} else {
			others = append(others, n)
		}
	}

	for _, n := range others {
		flush(n)
	}
	wg.Wait()

	f.sendDelegationEnds()
	f.atimes.send()
	if f.delegations != nil {
		ctx, cancel := context.WithTimeout(ctx, logWaitMax)
		defer cancel()
		if err := f.delegations.WaitLogged(ctx); err != nil {
			f.opts.Log.Warn("some changes are only in the journal; the next start sends them", "err", err)
		}
	}
}
