package upkeep

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/cluster/recovery"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	missedSpansMax     = 1 << 22 // spans kept in memory; the sweep handles any others
	missedSpansPerWalk = 1 << 18 // spans looked up in one walk over all file maps
	missedPollInterval = 5 * time.Second
)

// MissedDeletions deletes freed blocks that the regular deletion misses. A data directory that was restored from a
// backup contains blocks whose deletion this peer has since confirmed, so the state no longer lists them as freed. The
// sweep would keep them for as long as their writer's session lives, because they look like blocks that are about to be
// committed.
type MissedDeletions struct {
	maintainer *StoreMaintainer
	mu         sync.Mutex
	spans      []blockstore.Span
}

var _ state.Subscriber = (*MissedDeletions)(nil)

func (d *MissedDeletions) add(spans ...blockstore.Span) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spans = append(d.spans, spans[:min(len(spans), missedSpansMax-len(d.spans))]...)
}

// Applied implements state.Subscriber. It records the blocks that are freed while this peer catches up with the log.
func (d *MissedDeletions) Applied(e state.AppliedEntry) {
	if d.maintainer.Started.Load() {
		return
	}
	for _, c := range e.Changes {
		if ch, ok := c.What.(*meta.Change); ok {
			for _, f := range ch.Freed {
				if slices.Contains(f.Peers, d.maintainer.ID.ID()) {
					d.add(f.Span)
				}
			}
		}
	}
}

// Reset implements state.Subscriber.
func (*MissedDeletions) Reset(uint64) {}

// BeforeSnapshot records all blocks that the state places on this peer, before a Raft snapshot replaces the state
// during a start. After an error, the remaining blocks are left to the sweep.
func (d *MissedDeletions) BeforeSnapshot() {
	if d.maintainer.Started.Load() {
		return
	}
	v, err := d.maintainer.Store.NewestFullView()
	if err != nil {
		return
	}
	defer v.Close()
	freed, err := v.FreedFor(d.maintainer.ID.ID(), 0, missedSpansMax)
	for _, f := range freed {
		d.add(f.Spans...)
	}
	for at, done := (meta.ExtentScanCursor{}), false; !done && err == nil; {
		var held []meta.InodeExtentPair
		held, at, done, err = v.Replicas(d.maintainer.ID.ID(), at, repair.WalkStep)
		for _, replica := range held {
			d.add(replica.Extent.Span)
		}
	}
}

// run waits until this peer has started, and then deletes the recorded blocks that are no longer referenced.
func (d *MissedDeletions) run(ctx context.Context) error {
	for !d.maintainer.Started.Load() {
		if !clock.Sleep(ctx, stage.CheckInterval) {
			return nil
		}
	}

	// Wait for the regular deletion, which usually leaves nothing to do.
	for at := d.maintainer.Store.Applied.Index(); d.maintainer.DeletedIndex.Load() < at; {
		if !clock.Sleep(ctx, missedPollInterval) {
			return nil
		}
	}

	d.mu.Lock()
	spans := d.spans
	d.spans = nil
	d.mu.Unlock()

	if len(recovery.AsideDirs(d.maintainer.Data.Path)) > 0 { // a quarantined log may refer to them
		return nil
	}

	for part := range slices.Chunk(spans, missedSpansPerWalk) {
		err := d.deleteUnreferenced(ctx, part)
		for errors.Is(err, fault.Busy) && clock.Sleep(ctx, missedPollInterval) {
			err = d.deleteUnreferenced(ctx, part)
		}
		if err != nil {
			d.maintainer.Log.Debug("freed blocks are left to the sweep", "err", err)
			break
		}
	}
	return nil
}

// deleteUnreferenced deletes the blocks of spans that no file map refers to.
func (d *MissedDeletions) deleteUnreferenced(ctx context.Context, spans []blockstore.Span) error {
	sm := d.maintainer
	spans = slices.DeleteFunc(slices.Clone(spans), func(s blockstore.Span) bool {
		live, _ := sm.Blocks.Live(ctx, s.Extent)
		return !live.Overlaps(blockset.Run{First: s.First, End: s.First + s.Count})
	})
	if len(spans) == 0 {
		return nil
	}

	v, err := sm.releasedView(ctx)
	if err != nil {
		return err
	}
	index := v.Index()
	unreferenced, _, err := repair.FindUnreferenced(ctx, v, spans)
	v.Close()
	if err != nil || len(unreferenced) == 0 {
		return err
	}

	for !sm.isSyncedUpTo(index) { // keep replaced blocks until their replacements are durable
		if !clock.Sleep(ctx, missedPollInterval) {
			return ctx.Err()
		}
	}

	if err := sm.VerifyMetadata(ctx); err != nil {
		return err
	}

	sm.Log.Info("deleting blocks that were freed while this peer was behind", "pieces", len(unreferenced))
	for part := range slices.Chunk(unreferenced, repair.WalkStep) {
		if err := sm.Blocks.Delete(ctx, part...); err != nil {
			return err
		}
	}
	return nil
}

// isSyncedUpTo reports whether all commits up to an index are on disk.
func (sm *StoreMaintainer) isSyncedUpTo(index uint64) bool {
	v, err := sm.Store.NewestFullView()
	if err != nil {
		return false
	}
	defer v.Close()
	lowest, found, err := v.UnsyncedCommits()
	return err == nil && (!found || lowest > index)
}
