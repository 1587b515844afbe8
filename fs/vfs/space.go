package vfs

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// DriveSpace describes how full the drive is.
type DriveSpace struct {
	placement.DriveSpace
	Inodes, FreeInodes uint64
}

// freeInodes is shown although only space limits the inodes. Together with the used ones it must fit into 32 bits, or
// statfs fails in 32-bit programs without large-file support.
const freeInodes = 1 << 30

// Statfs returns the space of the drive under the layout of ino, and its number of inodes. Below a quota, it returns
// the limits and the usage of that quota.
func (f *FS) Statfs(ctx context.Context, ino meta.Ino) (DriveSpace, error) {
	s := DriveSpace{DriveSpace: f.shownSpace(ctx, ino), FreeInodes: freeInodes}
	if f.opts.CutOff() != nil {
		s.Free = 0
		s.Writable = 0
	}

	err := f.withNewest(func(v meta.View) error {
		u, err := v.Usage()
		if err != nil {
			return err
		}
		s.Inodes = u.Inodes
		st, _ := v.Stat(ino) // an inode that is gone has no quota
		quotas, err := v.QuotasOf(st)
		s.applyQuotas(quotas)
		return err
	})
	if errors.Is(err, fault.Busy) {
		err = nil // the sizes are known all the same
	}
	return s, err
}

// shownSpace returns the space that df shows under the layout of ino. It includes the room of this mount's removals.
func (f *FS) shownSpace(ctx context.Context, ino meta.Ino) placement.DriveSpace {
	f.awaitQueuedOps(ctx)
	return f.opts.ShownSpace(ctx, f.layoutOf(ino))
}

// unlinkCounts tells whether removals of this mount may still be in the queue of ops. total counts the removed files,
// and awaited is the value that total had at the last wait for the log.
type unlinkCounts struct{ total, awaited atomic.Uint64 }

// queuedOpsTimeout limits awaitQueuedOps, because df must also answer without the other peers.
const queuedOpsTimeout = 5 * time.Second

// awaitQueuedOps waits until the state has this mount's removals, so that their room counts. On a nearly full drive its
// last commits matter too.
func (f *FS) awaitQueuedOps(ctx context.Context) {
	total := f.unlinks.total.Load()
	mustWait := total != f.unlinks.awaited.Load() || f.nearlyFull.anyPeer.Load()
	if !mustWait || f.delegations == nil || f.opts.CutOff() != nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, queuedOpsTimeout)
	defer cancel()
	_ = f.delegations.WaitLogged(ctx) // refused ops are reported to their files
	f.unlinks.awaited.Store(total)
}

// layoutOf returns the layout of an inode, or the default if the inode cannot be read.
func (f *FS) layoutOf(ino meta.Ino) (layout placement.Layout) {
	_ = f.withNewest(func(v meta.View) error {
		st, err := v.Stat(ino)
		layout = st.Layout
		return err
	})
	return layout
}

// nearlyFullCache remembers the layouts under which the drive is nearly full, until the next checkSpace.
type nearlyFullCache struct {
	anyPeer atomic.Bool // some peer is nearly full; otherwise no layout is
	layouts sync.Map    // placement.Layout to bool
}

// checkSpace records in FS.nearlyFull whether some peer is nearly full, and forgets the answers for single layouts.
func (f *FS) checkSpace() {
	f.nearlyFull.layouts.Clear()

	// A layout with a copy on every peer is short of space as soon as one peer is.
	f.nearlyFull.anyPeer.Store(f.isShortOfSpace(placement.Layout{Copies: math.MaxUint8}))
}

// isShortOfSpace reports whether the room under a layout is less than four times what the buffers can hold.
func (f *FS) isShortOfSpace(layout placement.Layout) bool {
	return f.opts.Space(layout).Writable < 4*f.opts.DirtyBytes
}

// isNearlyFull reports whether the drive is nearly full under the layout of ino. A close then flushes at once, so that
// it can report ENOSPC.
func (f *FS) isNearlyFull(ino meta.Ino) bool {
	if !f.nearlyFull.anyPeer.Load() {
		return false
	}

	layout := f.layoutOf(ino)
	isShort, known := f.nearlyFull.layouts.Load(layout)
	if !known {
		isShort = f.isShortOfSpace(layout)
		f.nearlyFull.layouts.Store(layout, isShort)
	}
	return isShort.(bool)
}

// storePayload stores the bytes of one payload at peers, and returns their extents. If the drive is too full for the
// layout, and a close has already reported success for the bytes, it stores as many copies as fit; fs/repair adds the
// others later. Programs that have the file open for writing still get the error.
func (f *FS) storePayload(
	ctx context.Context, n *node, action writeback.PlacePayloads, data []byte, owner blockstore.ExtentOwner,
) ([]extent.Extent, error) {
	layout := action.Layout
	if f.saves.get(n.ino).mayOverdraw(extent.Floor(owner.Off) + int64(len(data))) {
		ctx = blockstore.WithOverdraft(ctx, placement.WholeAllowance)
	}

	stored, firstErr := f.blocks.Write(ctx, data, owner, layout, action.WithSync)
	err := firstErr
	for action.Promised && errors.Is(err, fault.NoSpace) && layout.Replicas() != 1 {
		// The spread over zones is given up first, and then one copy at a time.
		if layout.Zones > 1 {
			layout.Zones = 0
		} else {
			layout = layout.As(placement.Redundancy{Copies: max(layout.Replicas(), 2) - 1})
		}
		stored, err = f.blocks.Write(ctx, data, owner, layout, action.WithSync)
	}

	if firstErr != nil && err == nil {
		f.opts.Log.Warn("the drive is full; a closed file has fewer copies than its layout asks for", "ino", n.ino)
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.writers > 0 {
			f.losses.Record(n.ino, loss.FailOnce, firstErr)
		}
	}
	return stored, err
}
