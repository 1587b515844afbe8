package drive

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/history/trash"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// BlockPoolAdapter adapts the pool for the file system. It turns spans into extents.
type BlockPoolAdapter struct {
	*pool.Pool
	Store *MetaStore
}

var (
	_ vfs.BlockPool   = BlockPoolAdapter{}
	_ vfs.RoomChecker = BlockPoolAdapter{}
)

const (
	reportDelayMax = 3 * time.Second // by then, the report of a peer includes a write
	reportPoll     = 100 * time.Millisecond
)

// AwaitReports implements vfs.RoomChecker.
func (d BlockPoolAdapter) AwaitReports(ctx context.Context, layout placement.Layout, bytes int64) {
	for range reportDelayMax / reportPoll {
		if certainly, perhaps := d.IsFull(ctx, layout, bytes); certainly == perhaps || !clock.Sleep(ctx, reportPoll) {
			return
		}
	}
}

// AwaitRoom implements vfs.RoomChecker.
func (d BlockPoolAdapter) AwaitRoom(ctx context.Context, layout placement.Layout, bytes int64) error {
	bytes = min(bytes, blockstore.MaxBlocks*blockstore.Size)
	full, _ := d.IsFull(ctx, layout, bytes)
	roomWaiter := d.newRoomWaiter(ctx, layout, int(bytes))
	for full && roomWaiter.Await(ctx) {
		full, _ = d.IsFull(ctx, layout, bytes)
	}

	switch {
	case !full:
		return nil
	case ctx.Err() != nil:
		return fault.WrapKind("wait for room", fault.KindOfContext(ctx), ctx.Err())
	}
	return fault.New("write", fault.NoSpace, "the drive is full")
}

// diskAway implements vfs.Options.DiskAway.
func (d BlockPoolAdapter) diskAway(l placement.ExtentLocation) bool {
	return slices.ContainsFunc(d.View().Peers, func(p cluster.Peer) bool {
		return p.DiskAway && slices.Contains(l.Peers, p.ID)
	})
}

func (d BlockPoolAdapter) newRoomWaiter(ctx context.Context, layout placement.Layout, bytes int) *trash.RoomWaiter {
	overdraftBytes := blockstore.OverdraftOf(ctx)
	isSpaceBeingFreed := func() bool {
		return d.Store.deletionsWillMakeRoom(placement.WithOverdraft(d.View(), overdraftBytes), layout, int64(bytes))
	}
	return &trash.RoomWaiter{
		View:    d.Store.NewestFullView,
		Propose: d.Store.ApplyUnreleased,
		Refusal: &d.Store.failedEviction,
		Layout:  layout,
		Bytes:   bytes,
		Loan:    overdraftBytes,
		Coming:  isSpaceBeingFreed,
	}
}

// Write implements vfs.BlockPool. If the drive is full, it waits while the trash gives way.
func (d BlockPoolAdapter) Write(
	ctx context.Context, p []byte, owner blockstore.ExtentOwner, layout placement.Layout, withSync bool,
) ([]extent.Extent,
	error) {
	write := d.Pool.WriteStrict
	if withSync {
		write = d.Pool.WriteSynced
	}

	firstCtx := ctx
	if blockstore.OverdraftOf(ctx) > 0 { // a full peer must not lend while others have room
		if plain := blockstore.WithOverdraft(ctx, 0); !d.IsScarce(plain, layout, int64(len(p))) {
			firstCtx = plain
		}
	}

	pieces, err := write(firstCtx, p, owner, layout)
	if firstCtx != ctx && errors.Is(err, fault.NoSpace) {
		pieces, err = write(ctx, p, owner, layout)
	}

	if errors.Is(err, fault.NoSpace) {
		room := d.newRoomWaiter(ctx, layout, len(p))
		room.OnlyAsks = vfs.IsProbe(ctx)
		for errors.Is(err, fault.NoSpace) && room.Await(ctx) {
			pieces, err = write(ctx, p, owner, layout)
		}
	}

	if err != nil {
		return nil, err
	}
	return piecesToExtents(pieces), nil
}

// WriteAll implements vfs.BlockPool.
func (d BlockPoolAdapter) WriteAll(
	ctx context.Context, p [][]byte, owners []blockstore.ExtentOwner, layout placement.Layout,
) ([][]extent.Extent, error) {
	pieces, err := d.Pool.WriteAll(ctx, p, owners, layout)
	if err != nil {
		return nil, err
	}
	out := make([][]extent.Extent, len(pieces))
	for i := range pieces {
		out[i] = piecesToExtents(pieces[i])
	}
	return out, nil
}

func piecesToExtents(pieces []pool.WrittenExtent) []extent.Extent {
	out := make([]extent.Extent, len(pieces))
	for i, piece := range pieces {
		out[i] = extent.Extent{Off: piece.Off, Span: piece.Span, Location: piece.Location}
	}
	return out
}

// Read implements vfs.BlockPool.
func (d BlockPoolAdapter) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	return d.Pool.Read(ctx, s, l, p)
}

// Sync implements vfs.BlockPool.
func (d BlockPoolAdapter) Sync(
	ctx context.Context, locations []placement.ExtentLocation, patient bool,
) (failed []cluster.PeerID, err error) {
	if !patient {
		return d.Pool.SyncResponsivePeers(ctx, locations)
	}
	return d.Pool.SyncLocations(ctx, locations)
}
