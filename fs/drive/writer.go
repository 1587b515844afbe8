package drive

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
)

// PinSet tells which files are pinned. See pin.Set.
type PinSet interface {
	Covers(view func() (meta.View, error), ino meta.Ino) (covered, fits bool)
}

// Write implements vfs.BlockPool.
func (b *CachingBlockAdapter) Write(
	ctx context.Context, p []byte, owner blockstore.ExtentOwner, layout placement.Layout, withSync bool,
) (stored []extent.Extent, err error) {
	err = b.retry(ctx, nil, func() (err error) {
		stored, err = b.BlockPoolAdapter.Write(ctx, p, owner, layout, withSync)
		return err
	})
	b.cachePinned(ctx, p, owner, stored)
	return stored, err
}

// WriteAll implements vfs.BlockPool.
func (b *CachingBlockAdapter) WriteAll(
	ctx context.Context, p [][]byte, owners []blockstore.ExtentOwner, layout placement.Layout,
) (stored [][]extent.Extent, err error) {
	err = b.retry(ctx, nil, func() (err error) {
		stored, err = b.BlockPoolAdapter.WriteAll(ctx, p, owners, layout)
		return err
	})
	for i := range stored {
		b.cachePinned(ctx, p[i], owners[i], stored[i])
	}
	return stored, err
}

// Sync implements vfs.BlockPool.
func (b *CachingBlockAdapter) Sync(
	ctx context.Context, locations []placement.ExtentLocation, patient bool,
) (failed []cluster.PeerID, err error) {
	var holders []cluster.PeerID
	for _, l := range locations {
		holders = append(holders, l.Peers...)
	}
	err = b.retry(ctx, holders, func() (err error) {
		failed, err = b.BlockPoolAdapter.Sync(ctx, locations, patient)
		return err
	})
	return failed, err
}

// cachePinned puts the new extents of a pinned file into the cache. The network may be gone before the pin could fetch
// them.
func (b *CachingBlockAdapter) cachePinned(
	ctx context.Context, p []byte, owner blockstore.ExtentOwner, stored []extent.Extent,
) {
	isStoredElsewhere := func(e extent.Extent) bool { return !slices.Contains(e.Holders(), b.Self) }
	if b.Cache == nil || !slices.ContainsFunc(stored, isStoredElsewhere) {
		return
	}
	covered, fits := b.Pins.Covers(b.newestView, meta.Ino(owner.Ino))
	for _, e := range stored {
		if covered && isStoredElsewhere(e) {
			b.Cache.AddWritten(ctx, e.Span, p[e.Off:][:e.Span.Bytes()], !fits)
		}
	}
}

// cachingLogPolicy caches logged extents too, because the state drops them as soon as their peers have stored
// them.
type cachingLogPolicy struct {
	LoggedWritePolicy
	blocks *CachingBlockAdapter
}

var _ vfs.LogCarrier = cachingLogPolicy{}

// Seal implements vfs.LogCarrier.
func (c cachingLogPolicy) Seal(
	data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) (*blockstore.Extent, extent.Extent) {
	x, e := c.LoggedWritePolicy.Seal(data, owner, layout)
	if x != nil {
		c.blocks.cachePinned(context.Background(), data, owner, []extent.Extent{e})
	}
	return x, e
}
