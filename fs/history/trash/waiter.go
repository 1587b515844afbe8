package trash

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/clock"
)

const (
	awaitPoll               = 250 * time.Millisecond
	awaitIdleTimeout        = 15 * time.Second // a write fails if nothing has given way for this time
	awaitCompactionTimeout  = 35 * time.Second // or for this time, once something has: a hard disk compacts slowly
	awaitMax                = 45 * time.Second // and in any case then, which is before the time limit of a flush
	evictionRequestInterval = 2 * time.Second  // pause between two RequestTrashEviction ops
	refusalTTL              = time.Minute      // after a wait in vain, like writes fail at once for this time

	// The leader's denial counts if it has seen the state from denialSettleDelay after the last change of the supply.
	// By then, mounts have reported the saves that were just closed.
	denialSettleDelay = time.Second
	// takes the place of refusalTTL, because the supply does not show the end of a save
	denialTTL = 5 * time.Second
)

// RoomWaiter lets a write that has found the drive full wait for the space of the trash, of expendable snapshots, and
// of files that were just deleted.
type RoomWaiter struct {
	View    func() (*meta.StateView, error)
	Propose ProposeFunc
	Refusal *FailedEvictionCache // of the mount
	Layout  placement.Layout
	Bytes   int
	Loan    int64       // see placement.WithOverdraft
	Coming  func() bool // reports whether deleted files are about to give the room; may be nil

	OnlyAsks bool // Await asks for the room, but returns false at once

	firstAwaitAt                             time.Time // of the first Await
	nothingEvictable                         bool      // nothing gives way
	waitStart, lastProgressAt, lastRequestAt time.Time
	idleTimeout                              time.Duration // after lastProgressAt; 0: awaitIdleTimeout
	lastSupply                               evictableSupply

	supplyChangedAt time.Time // when lastSupply has changed
	settledIndex    uint64    // the log index at denialSettleDelay since then; 0: not yet
	refusedUntil    time.Time // the end of its Refusal
}

// evictableSupply is what could give way.
type evictableSupply struct {
	blocks       uint64
	snapshots    int
	droppedAt    meta.Time
	allSnapshots int // all snapshots: without one of them, the trash may free more
}

// FailedEvictionCache remembers the last RoomWaiter for which nothing gave way. The zero value is ready.
type FailedEvictionCache struct{ last atomic.Pointer[RoomWaiter] }

func (c *FailedEvictionCache) covers(w *RoomWaiter, s evictableSupply, now time.Time) bool {
	refused := c.last.Load()
	return refused != nil && refused.lastSupply == s && refused.Layout == w.Layout && refused.Bytes <= w.Bytes &&
		refused.Loan >= w.Loan && now.Before(refused.refusedUntil)
}

func (w *RoomWaiter) readSupply() (t meta.TrashState, s evictableSupply, err error) {
	v, err := w.View()
	if err != nil {
		return t, s, err
	}
	defer v.Close()
	t, err = v.Trash()
	if err != nil {
		return t, s, err
	}
	blocks, err := evictableBlocks(v, t)
	if err != nil {
		return t, s, err
	}

	expendable, err := countExpendable(v)
	listed, listErr := v.Snapshots()
	farState, farErr := unfinishedFarState(v)
	s = evictableSupply{blocks, expendable, t.DroppedAt, len(listed)}
	if farState != 0 {
		s.snapshots++
	}
	return t, s, cmp.Or(err, listErr, farErr)
}

// evictableBlocks returns the blocks of the trash that are in the stores, and in no held version. It includes files
// that are marked as open: they may just have been closed, which the leader knows first.
func evictableBlocks(v *meta.StateView, t meta.TrashState) (uint64, error) {
	if t.Blocks <= t.InlineBlocks {
		return 0, nil
	}

	blocks := t.Blocks - t.InlineBlocks
	held, err := readHeldVersions(v)
	for _, version := range held {
		if version.Blocks > 1 { // otherwise it is probably among the inline blocks
			blocks -= min(blocks, version.Blocks)
		}
	}
	return blocks, err
}

// Await waits a moment, and reports whether the write should be tried again. That is so while something may give way,
// or has just done so. After false, w must not be used again.
func (w *RoomWaiter) Await(ctx context.Context) bool {
	if w.firstAwaitAt.IsZero() {
		w.firstAwaitAt = time.Now()
	}
	if !w.nothingEvictable && w.awaitSupply(ctx) {
		return true
	}
	w.nothingEvictable = true
	if w.OnlyAsks || w.Coming == nil || time.Since(w.firstAwaitAt) > awaitMax {
		return false
	}
	return w.Coming() && clock.Sleep(ctx, awaitPoll)
}

// awaitSupply is Await for the trash and for snapshots.
func (w *RoomWaiter) awaitSupply(ctx context.Context) bool {
	trash, supply, err := w.readSupply()
	now := time.Now()
	hasSupply := supply.blocks > 0 || supply.snapshots > 0
	at := meta.Time(now.UnixNano())
	switch age := time.Duration(at - supply.droppedAt); {
	case err != nil || w.Refusal.covers(w, supply, now):
		return false
	case !w.waitStart.IsZero():
		if supply.droppedAt != w.lastSupply.droppedAt || supply.snapshots < w.lastSupply.snapshots {
			w.lastProgressAt = now
			w.idleTimeout = awaitCompactionTimeout
		}
	case hasSupply:
		w.waitStart = now
		w.lastProgressAt = now
	case age.Abs() < awaitIdleTimeout:
		w.waitStart = now
		w.lastProgressAt = now.Add(-max(age, 0))
	default:
		return false
	}

	if supply != w.lastSupply || w.supplyChangedAt.IsZero() {
		w.lastSupply = supply
		w.supplyChangedAt = now
		w.settledIndex = 0
	}

	if now.Sub(w.lastProgressAt) > max(awaitIdleTimeout, w.idleTimeout) {
		return w.giveUp(w.lastRequestAt.Add(refusalTTL))
	}
	if now.Sub(w.supplyChangedAt) >= denialSettleDelay && w.isDenied() {
		return w.giveUp(now.Add(denialTTL))
	}
	if now.Sub(w.waitStart) > awaitMax {
		return false
	}

	if now.Sub(w.lastRequestAt) >= evictionRequestInterval { // also if nothing is left, for the denial
		w.lastRequestAt = now
		want := w.demand().Layout
		alreadyRequested := trash.Wanted == want && trash.WantedLoan == w.Loan // perhaps by another write
		if !alreadyRequested || time.Duration(at-trash.WantedAt).Abs() >= evictionRequestInterval {
			if _, err := w.Propose(ctx, meta.RequestTrashEviction{Layout: want, Time: at, Loan: w.Loan}); err != nil {
				return false
			}
		}
	}
	return !w.OnlyAsks && clock.Sleep(ctx, awaitPoll)
}

// demand returns what w asks for. The unit of its layout tells the size of the write; 0 is the largest.
func (w *RoomWaiter) demand() meta.WriteSpaceDemand {
	layout := w.Layout
	layout.UnitBlocks = uint32(min((w.Bytes-1)/blockstore.Size+1, blockstore.MaxBlocks) % blockstore.MaxBlocks)
	return meta.WriteSpaceDemand{Layout: layout, Loan: w.Loan}
}

// isDenied reports whether the leader has found that nothing can give way to w.
func (w *RoomWaiter) isDenied() bool {
	v, err := w.View()
	if err != nil {
		return false
	}
	defer v.Close()
	w.settledIndex = cmp.Or(w.settledIndex, v.Index())
	denial, err := v.LastDenial()
	return err == nil && denial.Seen >= w.settledIndex && slices.Contains(denial.Wants, w.demand())
}

// giveUp lets like writes fail at once until some time, and returns false.
func (w *RoomWaiter) giveUp(until time.Time) bool {
	w.refusedUntil = until
	w.Refusal.last.Store(w)
	return false
}
