package fstest

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/latency"
)

// NewFS returns a file system for a test that has its own metadata s, with the state m. The log index comes from m.
// Other required parts that opts lacks behave as on a healthy peer that is alone, so nobody answers a recall. NewFS
// adds none of the parts that only a mount has: NewDrive does.
func NewFS(m *state.Machine, s meta.Store, b vfs.BlockPool, c vfs.Coherence, opts vfs.Options) *vfs.FS {
	opts.Applied = m.Applied
	if opts.Cramped == nil {
		opts.Cramped = func() bool { return false }
	}
	addLog(&opts, s)
	addPeers(&opts)
	addSpace(&opts)
	addListeners(&opts)
	return vfs.New(s, b, c, opts)
}

// addLog completes opts with a log that is never behind, and that holds no bytes of files.
func addLog(opts *vfs.Options, s meta.Store) {
	if opts.Proposer == nil {
		opts.Proposer = waitingProposer{s}
	}
	if opts.Barrier == nil {
		opts.Barrier = func(context.Context) error { return nil }
	}
	if opts.CatchUp == nil {
		opts.CatchUp = func(context.Context) error { return nil }
	}
	if opts.SecureNames == nil {
		opts.SecureNames = func(context.Context, uint64, placement.Layout) error { return nil }
	}
	if opts.HasOneVoter == nil {
		opts.HasOneVoter = func() bool { return false }
	}
	if opts.Carrier == nil {
		opts.Carrier = decliningCarrier{}
	}
	if opts.Inline == nil {
		opts.Inline = func() bool { return false }
	}
}

// addPeers completes opts with peers that are near and healthy.
func addPeers(opts *vfs.Options) {
	if opts.Recall == nil {
		opts.Recall = new(mountTable).recall
	}
	if opts.CutOff == nil {
		opts.CutOff = func() error { return nil }
	}
	if opts.Leaving == nil {
		opts.Leaving = func() error { return nil }
	}
	if opts.Stretch == nil {
		opts.Stretch = latency.Unscaled
	}
	if opts.Distance == nil {
		opts.Distance = func(cluster.PeerID) time.Duration { return 0 }
	}
	if opts.MinDistance == nil {
		opts.MinDistance = opts.Distance
	}
	if opts.DiskAway == nil {
		opts.DiskAway = func(placement.ExtentLocation) bool { return false }
	}
}

// addSpace completes opts with a drive that has 1 TiB free, and no trash.
func addSpace(opts *vfs.Options) {
	if opts.Room == nil {
		opts.Room = ampleRoom{}
	}
	if opts.Space == nil {
		opts.Space = func(placement.Layout) placement.DriveSpace {
			return placement.DriveSpace{Total: 1 << 40, Free: 1 << 40, Writable: 1 << 40}
		}
	}
	if opts.WithoutTrash == nil {
		opts.WithoutTrash = opts.Space
	}
	if opts.ShownSpace == nil {
		opts.ShownSpace = func(_ context.Context, layout placement.Layout) placement.DriveSpace {
			return opts.WithoutTrash(layout)
		}
	}
}

// addListeners completes opts with listeners that do nothing.
func addListeners(opts *vfs.Options) {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.Fragmented == nil {
		opts.Fragmented = func(meta.Ino, int64) {}
	}
	if opts.CheckLayout == nil {
		opts.CheckLayout = func(vfs.Caller, placement.Layout, placement.Layout) error { return nil }
	}
	if opts.LayoutSet == nil {
		opts.LayoutSet = func(vfs.Caller, meta.Ino, string, error) {}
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

func (decliningCarrier) IsCheap() bool { return false }

func (decliningCarrier) Secure(context.Context, meta.Ino, placement.Layout) error { return nil }

// ampleRoom stands for peers that never report a full disk.
type ampleRoom struct{}

var _ vfs.RoomChecker = ampleRoom{}

func (ampleRoom) IsScarce(context.Context, placement.Layout, int64) bool   { return false }
func (ampleRoom) AwaitReports(context.Context, placement.Layout, int64)    {}
func (ampleRoom) AwaitRoom(context.Context, placement.Layout, int64) error { return nil }
