package drive

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/cache"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// CachingBlockAdapter is BlockPoolAdapter for the mount, whose reads use the cache and do not wait for peers while it
// is cut off. Repair and all other checks of replicas must use BlockPoolAdapter or the pool.
type CachingBlockAdapter struct {
	BlockPoolAdapter
	Self   cluster.PeerID
	Cache  *cache.Cache // nil: there is none
	CutOff func() bool
	Silent func(cluster.PeerID) bool
	Pins   PinSet // must be set before the first write, if there is a cache

	newestView func() (meta.View, error)
	retry      func(context.Context, []cluster.PeerID, func() error) error // see Mount.retryAcrossOutages
}

var _ vfs.BlockPool = (*CachingBlockAdapter)(nil)

// Read implements vfs.BlockPool.
func (b *CachingBlockAdapter) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	if b.Cache != nil && b.Cache.Read(s, p) {
		return nil
	}
	err := b.retry(ctx, l.Peers, func() error { return b.Fetch(ctx, s, l, p) })
	if err == nil && b.Cache != nil && !slices.Contains(l.Holders(s.Extent), b.Self) {
		b.Cache.Add(s, p)
	}
	return err
}

// isCached reports whether the cache has all of s.
func (b *CachingBlockAdapter) isCached(s blockstore.Span) bool {
	if b.Cache == nil {
		return false
	}
	present, _ := b.Cache.Has(s)
	return present == s.Count
}

var errNotHere = fault.New("read", fault.CutOff, "the bytes are not on this machine, and no peer that has them answers")

// Fetch is Read without the cache, and does not wait for a peer that restarts.
func (b *CachingBlockAdapter) Fetch(
	ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte,
) error {
	mayAnswer := func(id cluster.PeerID) bool { return !id.IsZero() && !b.Silent(id) }
	if !slices.Contains(l.Peers, b.Self) && b.CutOff() && !slices.ContainsFunc(l.Peers, mayAnswer) {
		return errNotHere
	}
	err := b.BlockPoolAdapter.Read(ctx, s, l, p)
	if errors.Is(err, fault.Unreachable) && b.CutOff() { // the file system would wait for a newer map
		return errNotHere
	}
	return err
}

// distance implements vfs.Options.Distance. Net.Distance ignores load, but is slow to follow a machine that keeps its
// connections while it travels, as a laptop in a VPN does.
func (d *Mount) distance(to cluster.PeerID) time.Duration {
	if self, _ := d.Roster.Member(d.ID.ID()); self.NoStore {
		return d.Net.RTT(to)
	}
	return d.Net.Distance(to)
}
