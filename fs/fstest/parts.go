package fstest

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/latency"
)

// NewFS returns a file system for a test that has its own metadata s, with the state m. The log index and the level
// come from m. Other required parts that o lacks behave as on a healthy peer that is alone, so nobody answers a recall.
// NewFS adds none of the parts that only a mount has: NewDrive does.
func NewFS(m *state.Machine, s meta.Store, b vfs.BlockPool, c vfs.Coherence, o vfs.Options) *vfs.FS {
	o.Applied = m.Applied
	o.Origins = func() bool { return m.Level() >= level.Homes }
	if o.Cramped == nil {
		o.Cramped = func() bool { return false }
	}
	addLog(&o, s)
	addPeers(&o)
	addSpace(&o)
	addListeners(&o)
	store, ok := s.(vfs.MetaStore)
	if !ok {
		store = leveledStore{s, m}
	}
	return vfs.New(store, b, c, o)
}

type leveledStore struct {
	meta.Store
	level.Source
}

// addLog completes o with a log that is never behind, and that holds no bytes of files.
func addLog(o *vfs.Options, s meta.Store) {
	if o.Proposer == nil {
		o.Proposer = waitingProposer{s}
	}
	if o.Barrier == nil {
		o.Barrier = func(context.Context) error { return nil }
	}
	if o.CatchUp == nil {
		o.CatchUp = func(context.Context) error { return nil }
	}
	if o.SecureNames == nil {
		o.SecureNames = func(context.Context, uint64, placement.Layout) error { return nil }
	}
	if o.Carrier == nil {
		o.Carrier = decliningCarrier{}
	}
	if o.Inline == nil {
		o.Inline = func() bool { return false }
	}
}

// addPeers completes o with peers that are near and healthy.
func addPeers(o *vfs.Options) {
	if o.Recall == nil {
		o.Recall = new(mountTable).recall
	}
	if o.CutOff == nil {
		o.CutOff = func() error { return nil }
	}
	if o.Leaving == nil {
		o.Leaving = func() error { return nil }
	}
	if o.Stretch == nil {
		o.Stretch = latency.Unscaled
	}
	if o.Distance == nil {
		o.Distance = func(cluster.PeerID) time.Duration { return 0 }
	}
	if o.DiskAway == nil {
		o.DiskAway = func(placement.Location) bool { return false }
	}
}

// addSpace completes o with a drive that has 1 TiB free, and no trash.
func addSpace(o *vfs.Options) {
	if o.Room == nil {
		o.Room = ampleRoom{}
	}
	if o.Space == nil {
		o.Space = func(placement.Layout) placement.DriveSpace {
			return placement.DriveSpace{Total: 1 << 40, Free: 1 << 40, Writable: 1 << 40}
		}
	}
	if o.WithoutTrash == nil {
		o.WithoutTrash = o.Space
	}
	if o.ShownSpace == nil {
		o.ShownSpace = func(_ context.Context, w placement.Layout) placement.DriveSpace { return o.WithoutTrash(w) }
	}
}

// addListeners completes o with listeners that do nothing.
func addListeners(o *vfs.Options) {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Fragmented == nil {
		o.Fragmented = func(meta.Ino, int64) {}
	}
	if o.LayoutSet == nil {
		o.LayoutSet = func(vfs.Caller, meta.Ino, string, error) {}
	}
}

// waitingProposer proposes with the store's Apply, so each op is released when its call returns.
type waitingProposer struct{ meta.Store }

var _ vfs.Proposer = waitingProposer{}

func (w waitingProposer) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return w.Apply(ctx, op)
}

func (w waitingProposer) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return w.Apply(ctx, op)
}

func (waitingProposer) Released(context.Context, uint64) error { return nil }

// decliningCarrier leaves all bytes to the peers, as the daemon's carrier does when the log is full.
type decliningCarrier struct{}

var _ vfs.LogCarrier = decliningCarrier{}

func (decliningCarrier) Seal([]byte, blockstore.ExtentOwner, placement.Layout) (*blockstore.Extent, extent.Extent) {
	return nil, extent.Extent{}
}

func (decliningCarrier) Secure(context.Context, meta.Ino, placement.Layout) error { return nil }

// ampleRoom stands for peers that never report a full disk.
type ampleRoom struct{}

var _ vfs.RoomChecker = ampleRoom{}

func (ampleRoom) IsScarce(context.Context, placement.Layout, int64) bool   { return false }
func (ampleRoom) AwaitReports(context.Context, placement.Layout, int64)    {}
func (ampleRoom) AwaitRoom(context.Context, placement.Layout, int64) error { return nil }
