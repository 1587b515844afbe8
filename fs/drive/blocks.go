package drive

import (
	"context"
	"errors"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/trash"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Blocks adapts the pool for the file system. It turns spans into extents.
type Blocks struct {
	*pool.Pool
	Store *Store
}

var _ vfs.Blocks = Blocks{}

// Write implements vfs.Blocks. If the drive is full, it waits while the trash gives way.
func (d Blocks) Write(ctx context.Context, p []byte, n blockstore.Note, w placement.Layout, hard bool) ([]extent.Extent,
	error) {
	write := d.Pool.WriteStrict
	if hard {
		write = d.Pool.WriteSynced
	}
	pieces, err := write(ctx, p, n, w)
	if errors.Is(err, fault.NoSpace) {
		room := trash.Waiter{View: d.Store.NewestImage, Propose: d.Store.ApplyUnreleased, Refusal: &d.Store.refusal,
			Layout: w, Bytes: len(p)}
		for errors.Is(err, fault.NoSpace) && room.Await(ctx) {
			pieces, err = write(ctx, p, n, w)
		}
	}
	if err != nil {
		return nil, err
	}
	return extents(pieces), nil
}

// WriteAll implements vfs.Blocks.
func (d Blocks) WriteAll(
	ctx context.Context, p [][]byte, n []blockstore.Note, w placement.Layout,
) ([][]extent.Extent, error) {
	pieces, err := d.Pool.WriteAll(ctx, p, n, w)
	if err != nil {
		return nil, err
	}
	out := make([][]extent.Extent, len(pieces))
	for i := range pieces {
		out[i] = extents(pieces[i])
	}
	return out, nil
}

func extents(pieces []pool.Piece) []extent.Extent {
	out := make([]extent.Extent, len(pieces))
	for i, piece := range pieces {
		out[i] = extent.Extent{Off: piece.Off, Span: piece.Span, Location: piece.Location}
	}
	return out
}

// Read implements vfs.Blocks.
func (d Blocks) Read(ctx context.Context, s blockstore.Span, l placement.Location, p []byte) error {
	return d.Pool.Read(ctx, s, l, p)
}

// Sync implements vfs.Blocks.
func (d Blocks) Sync(ctx context.Context, at []placement.Location, patient bool) (failed []cluster.PeerID, err error) {
	if !patient {
		return d.Pool.SyncAnswering(ctx, at)
	}
	return d.Pool.SyncLocations(ctx, at)
}
