package vfs

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// LogCarrier lets small synced writes travel in the log, so that an fsync waits for no block store. See
// meta.Commit.Logged.
type LogCarrier interface {
	// Seal returns data as an extent for the log, and as a piece at offset 0. The extent is nil if the bytes must be
	// stored at peers first.
	Seal(data []byte, note blockstore.ExtentOwner, w placement.Layout) (*blockstore.Extent, extent.Extent)
	// Secure returns when the committed logged extents of a file are on as many disks as the layout w asks for. It
	// leaves out the wait of Options.SecureNames. So it returns at once, unless the members have changed since Seal.
	Secure(ctx context.Context, ino meta.Ino, w placement.Layout) error
}

// placeInLog carries out the action Place without a request to a peer, if the commit can carry the bytes.
func (f *FS) placeInLog(n *node, a writeback.PlacePayloads) (p writeback.PlaceResult, ok bool) {
	if !a.MayLog {
		return p, false
	}

	note := f.extentOwner(n.ino, a.Payloads[0], a.Session)
	x, e := f.opts.Carrier.Seal(a.Payloads[0].Bytes(), note, a.Layout)
	if x == nil {
		return p, false
	}

	n.logged.Store(&a.Layout)
	return writeback.PlaceResult{
		Payloads: [][]extent.Extent{{e}}, Notes: []blockstore.ExtentOwner{note}, Since: f.blocks.RestartMark(),
		Logged: x,
	}, true
}

// secureLogged waits for the copies of the bytes that have travelled in the log.
func (f *FS) secureLogged(ctx context.Context, n *node) error {
	if w := n.logged.Load(); w != nil {
		return f.opts.Carrier.Secure(ctx, n.ino, *w)
	}
	return nil
}
