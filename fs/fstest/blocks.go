package fstest

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state/statetest"
	"dfs/fs/extent"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Blocks is a data plane in memory for tests. It has one peer, and cuts extents at the unit of the layout. Set the
// hooks before use.
type Blocks struct {
	Peer         cluster.PeerID
	OnWrite      func(data []byte) error             // called before bytes are stored; an error fails the Write
	Lends        func() bool                         // reports whether a Write with a loan skips OnWrite
	OnRead       func(s blockstore.Span) error       // called before bytes are read; an error fails the Read
	OnSync       func(at []placement.ExtentLocation) // called for every Sync
	ReadDelay    time.Duration                       // time that a Read takes, unless its context ends
	mu           sync.Mutex
	extents      map[blockstore.ID][]byte
	unsynced     []blockstore.ID // not synced
	restarts     uint64          // number of power cuts and restarts of the peer
	writes       int
	syncedWrites int // number of writes that were synced, too
	reads        int
}

var _ vfs.BlockPool = (*Blocks)(nil)

// NewBlocks returns an empty data plane. Its peer is the first member of a metatest.Local.
func NewBlocks() *Blocks {
	return &Blocks{Peer: statetest.Member(0).ID, extents: map[blockstore.ID][]byte{}}
}

// Write implements vfs.BlockPool.
func (b *Blocks) Write(
	ctx context.Context, data []byte, _ blockstore.ExtentOwner, layout placement.Layout, synced bool,
) ([]extent.Extent, error) {
	if len(data) == 0 || len(data)%blockstore.Size != 0 {
		return nil, fault.New("blocks write", fault.Invalid, "%d bytes", len(data))
	}

	borrows := blockstore.OverdraftOf(ctx) > 0 && b.Lends != nil && b.Lends()
	if b.OnWrite != nil && !borrows {
		if err := b.OnWrite(data); err != nil {
			return nil, err
		}
	}

	unit := int(layout.UnitBlocks)
	unit = cmp.Or(unit, blockstore.MaxBlocks)

	b.mu.Lock()
	defer b.mu.Unlock()
	b.writes++

	var out []extent.Extent
	for off := 0; off < len(data); off += unit * blockstore.Size {
		p := slices.Clone(data[off:min(off+unit*blockstore.Size, len(data))])
		var id blockstore.ID
		rand.Read(id[:])
		b.extents[id] = p
		if !synced {
			b.unsynced = append(b.unsynced, id)
		}
		out = append(out, extent.Extent{
			Off:      int64(off),
			Span:     blockstore.Span{Extent: id, Count: uint32(len(p) / blockstore.Size)},
			Location: placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{b.Peer}},
		})
	}

	if synced {
		b.syncedWrites++
		if b.OnSync != nil {
			b.OnSync([]placement.ExtentLocation{out[0].Location})
		}
	}
	return out, nil
}

// WriteAll implements vfs.BlockPool.
func (b *Blocks) WriteAll(
	ctx context.Context, data [][]byte, owners []blockstore.ExtentOwner, layout placement.Layout,
) (all [][]extent.Extent, err error) {
	for i, p := range data {
		extents, err := b.Write(ctx, p, owners[i], layout, false)
		if err != nil {
			return nil, err
		}
		all = append(all, extents)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writes -= len(data) - 1
	return all, nil
}

// Read implements vfs.BlockPool.
func (b *Blocks) Read(ctx context.Context, s blockstore.Span, _ placement.ExtentLocation, p []byte) error {
	if b.ReadDelay > 0 && !clock.Sleep(ctx, b.ReadDelay) {
		return fault.WrapKind("blocks read", fault.KindOfContext(ctx), ctx.Err())
	}
	if b.OnRead != nil {
		if err := b.OnRead(s); err != nil {
			return err
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.reads++
	data, exists := b.extents[s.Extent]
	from := int(s.First) * blockstore.Size
	if !exists || from+len(p) > len(data) || int64(len(p)) != s.Bytes() {
		return fault.New("blocks read", fault.NotExist, "%v into %d bytes", s, len(p))
	}
	copy(p, data[from:])
	return nil
}

// Discard implements vfs.BlockPool. It deletes the extent at once, so that a test notices if the extent is still
// needed.
func (b *Blocks) Discard(s blockstore.Span, _ blockstore.ExtentOwner, _ []cluster.PeerID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.extents, s.Extent)
}

// Sync implements vfs.BlockPool.
func (b *Blocks) Sync(_ context.Context, locations []placement.ExtentLocation, _ bool) ([]cluster.PeerID, error) {
	if b.OnSync != nil {
		b.OnSync(locations)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unsynced = nil
	return nil, nil
}

// CutPower simulates a short power cut of the peer, which loses all unsynced extents.
func (b *Blocks) CutPower() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range b.unsynced {
		delete(b.extents, id)
	}
	b.unsynced = nil
	b.restarts++
}

// Restart simulates a restart of the peer, which loses nothing.
func (b *Blocks) Restart() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.restarts++
}

// RestartMark implements vfs.BlockPool.
func (b *Blocks) RestartMark() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.restarts + 1
}

// RestartedSince implements vfs.BlockPool.
func (b *Blocks) RestartedSince(_ cluster.PeerID, mark uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.restarts >= mark
}

// Drop deletes an extent, like the freeing of replaced blocks.
func (b *Blocks) Drop(id blockstore.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.extents, id)
}

// ExtentCount returns the number of extents.
func (b *Blocks) ExtentCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.extents)
}

// SyncedWrites returns the number of writes that were synced, too.
func (b *Blocks) SyncedWrites() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.syncedWrites
}

// Counts returns the number of writes and reads.
func (b *Blocks) Counts() (writes, reads int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.writes, b.reads
}
