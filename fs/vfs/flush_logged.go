package vfs

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// LogCarrier lets the bytes of a small synced write travel in the log, inside their commit, so that an fsync waits for
// no block store. Such an extent is called logged; see meta.Commit.Logged.
type LogCarrier interface {
	// Seal returns data as an extent for the commit to carry, and the entry for the file's map, at offset 0. The extent
	// is nil if the bytes must be stored at peers first.
	Seal(data []byte, note blockstore.ExtentOwner, w placement.Layout) (*blockstore.Extent, extent.Extent)
	// IsCheap reports whether the log reaches only storing peers, and none of them over a slow path.
	IsCheap() bool
	// Secure returns when the committed logged extents of a file are on as many disks as the layout w asks for, given
	// that the caller also waits for Options.SecureNames. It returns at once, unless the members have changed since
	// Seal.
	Secure(ctx context.Context, ino meta.Ino, w placement.Layout) error
}

// placeInLog carries out the action PlacePayloads without a request to a peer, by leaving the bytes to the commit. It
// returns false if the commit cannot carry them.
func (f *FS) placeInLog(n *node, action writeback.PlacePayloads) (result writeback.PayloadPlacementResult, ok bool) {
	if !action.MayLog && !(action.MayLogIfCheap && f.opts.Carrier.IsCheap()) {
		return result, false
	}

	owner := f.extentOwner(n.ino, action.Payloads[0], action.Session)
	sealed, piece := f.opts.Carrier.Seal(action.Payloads[0].Bytes(), owner, action.Layout)
	if sealed == nil {
		return result, false
	}

	n.loggedLayout.Store(&action.Layout)
	return writeback.PayloadPlacementResult{
		Payloads:    [][]extent.Extent{{piece}},
		Notes:       []blockstore.ExtentOwner{owner},
		RestartMark: f.blocks.RestartMark(),
		Logged:      sealed,
	}, true
}

// secureLogged returns when the logged extents of n are on enough disks. It returns at once if n has had none.
func (f *FS) secureLogged(ctx context.Context, n *node) error {
	if w := n.loggedLayout.Load(); w != nil {
		return f.opts.Carrier.Secure(ctx, n.ino, *w)
	}
	return nil
}
