package pool

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A peer reports the space of deleted extents as room before compaction has freed it. So if a peer refuses a write for
// which it has reported room, the write is repeated: until the peer takes it, or reports that it is full.
const (
	roomTimeout      = 10 * time.Second
	roomPollInterval = 250 * time.Millisecond
)

// WriteStrict is like Write, but fails with fault.NoSpace if full peers alone prevent the replicas or the zones that
// layout asks for (placement.IsFull). It still makes fewer replicas while peers are away.
func (p *Pool) WriteStrict(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) ([]WrittenExtent, error) {
	return singleBuffer(p.write(ctx, [][]byte{data}, []blockstore.ExtentOwner{owner}, layout,
		writeGuaranteeFlags{strict: true}))
}

// viewFor is View with the room that the overdraft of ctx adds.
func (p *Pool) viewFor(ctx context.Context) cluster.View {
	return placement.WithOverdraft(p.View(), blockstore.OverdraftOf(ctx))
}

// awaitRoom waits a moment if a peer has refused extents of the given size although it reports room for them, or if
// they came before a peer's first report. It reports whether the extents should be placed again.
func (p *Pool) awaitRoom(ctx context.Context, pending []*extentWriteProgress, bytes int64) bool {
	v := p.viewFor(ctx)
	hasRoom := func(id cluster.PeerID) bool {
		peer := v.Find(id)
		return peer != nil && !placement.LacksRoom(peer, bytes)
	}
	mayFitLater := func(d *extentWriteProgress) bool {
		return d.awaitsReport || slices.ContainsFunc(d.fullPeers, hasRoom)
	}
	if !slices.ContainsFunc(pending, mayFitLater) || !clock.Sleep(ctx, roomPollInterval) {
		return false
	}

	// The refusals are forgotten, so that the next round asks the same peers again.
	for _, d := range pending {
		d.failedPeers = nil
		d.fullPeers = nil
		d.awaitsReport = false
	}
	return true
}

// markUnreported marks the extents if a peer seems too small for them and has not reported yet, because only reports
// count further disks. v must be the view that places them: a later one may have the report, and show no reason to
// wait.
func markUnreported(v *cluster.View, pending []*extentWriteProgress) {
	for i := range v.Peers {
		if p := &v.Peers[i]; isUnreported(p) && placement.LacksRoom(p, bytesOf(pending)) {
			for _, d := range pending {
				d.awaitsReport = true
			}
		}
	}
}

// isUnreported reports whether p is starting, and has not reported its disks yet.
func isUnreported(p *cluster.Peer) bool {
	starting := p.Seen == cluster.Suspect || (p.Seen == cluster.Alive && p.Surveying)
	return starting && !p.NoStore && p.Stored == 0
}

// IsFull reports whether the peers' reports leave no room for the replicas of an extent of the given size. maybeFull
// also counts this pool's recent writes, which the reports may or may not include.
func (p *Pool) IsFull(ctx context.Context, layout placement.Layout, bytes int64) (certainlyFull, maybeFull bool) {
	v := p.viewFor(ctx)
	return placement.IsFull(&v, layout, func(p *cluster.Peer) bool { return lacksRoom(p, bytes) }),
		placement.IsFull(&v, layout, func(p *cluster.Peer) bool { return lacksRoom(p, bytes+p.InFlight) })
}

// IsScarce reports whether the given bytes cannot be promised: the drive is perhaps IsFull, if shared disks count once.
func (p *Pool) IsScarce(ctx context.Context, layout placement.Layout, bytes int64) bool {
	v := placement.WithSharedRoomDivided(p.viewFor(ctx))
	return placement.IsFull(&v, layout, func(p *cluster.Peer) bool { return lacksRoom(p, bytes+p.InFlight) })
}

func lacksRoom(p *cluster.Peer, bytes int64) bool {
	return placement.LacksRoom(p, bytes) && !isUnreported(p)
}

// checkRoom returns fault.NoSpace if full peers alone keep an extent from meeting the layout.
func checkRoom(v *cluster.View, pending []*extentWriteProgress, layout placement.Layout) error {
	for _, d := range pending {
		bytes := spanOf(d).Bytes()
		if placement.IsFull(v, layout, func(p *cluster.Peer) bool {
			return !slices.Contains(d.ackedPeers, p.ID) &&
				(placement.LacksRoom(p, bytes) || slices.Contains(d.fullPeers, p.ID))
		}) {
			return fault.New("pool write", fault.NoSpace, "too few peers have space for the copies of %d bytes", bytes)
		}
	}
	return nil
}

// capInFlightBytes lowers the bytes in flight in v, so that they alone make no peer too full for the given further
// bytes. They are counted twice for a moment (see RecordReport). A peer that is really full refuses the put.
func capInFlightBytes(v *cluster.View, bytes int64) {
	for i := range v.Peers {
		p := &v.Peers[i]
		p.InFlight = max(0, min(p.InFlight, p.Capacity-p.Reserve-p.Stored-bytes))
	}
}

// onlyNoSpace reports whether all errors are fault.NoSpace.
func onlyNoSpace(errs []error) bool {
	return !slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, fault.NoSpace) })
}
