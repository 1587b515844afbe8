package vfs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/loss"
	"dfs/fs/writeback"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// fsyncGroup lets concurrent fsyncs of one file share their work. One runs at a time, and covers all that were called
// before it began.
type fsyncGroup struct {
	lock          chan struct{} // held during a run
	lastStarted   atomic.Uint64 // number of the newest run
	lastSucceeded uint64        // number of the newest run that has succeeded; guarded by lock
}

// syncNode flushes n, and returns when all its bytes are synced on their peers. Concurrent calls share the work.
func (f *FS) syncNode(ctx context.Context, n *node) error {
	group := &n.fsyncs
	startedBefore := group.lastStarted.Load()

	select {
	case group.lock <- struct{}{}:
	case <-ctx.Done():
		return fault.WrapKind("wait for an fsync", fault.KindOfContext(ctx), ctx.Err())
	}
	defer func() { <-group.lock }()

	// A run that began after this call has already covered its bytes.
	if group.lastSucceeded > startedBefore {
		return nil
	}

	run := group.lastStarted.Add(1)
	err := f.flushNode(ctx, n, flushOptions{sync: true})
	if err == nil {
		err = f.syncCommitted(ctx, n.ino)
	}
	if err == nil {
		group.lastSucceeded = run
	}
	return err
}

// flushBeforeReplace flushes a file that is about to replace another, and fails if it has lost bytes. Like an fsync, it
// reports dropped bytes once.
func (f *FS) flushBeforeReplace(ctx context.Context, st meta.Inode) error {
	if st.Type != meta.File {
		return nil
	}
	n := f.files.pin(st.Ino)
	defer f.files.unpin(n)
	if n.hasUnflushed() {
		if err := f.flushNode(ctx, n, flushOptions{sync: true}); err != nil {
			return err
		}
	}
	return f.losses.Report(loss.Sync, n.ino, nil, f.syncCommitted(ctx, n.ino))
}

// secureNames returns when the log, as far as it is applied here, is on as many peers as the layout of ino asks for. It
// is the last step of an fsync, so the changes of the file or directory must be in the log already.
func (f *FS) secureNames(ctx context.Context, ino meta.Ino) error {
	var st meta.Inode
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		st, err = v.Stat(ino)
		return err
	})
	if err != nil && !errors.Is(err, fault.NotExist) { // its removal is secured like a file with the default layout
		return err
	}
	return f.opts.SecureNames(ctx, f.opts.Applied(), st.Layout)
}

// syncExtents syncs the extents at the given locations. The parameter "since" is a timestamp
// (PeerExtentSyncer.RestartMark) from before the extents were stored. The result lists the peers that did not sync, and
// those that have restarted after that timestamp.
func (f *FS) syncExtents(
	ctx context.Context, locations []placement.ExtentLocation, since uint64,
) (o writeback.SyncOutcome, err error) {
	o.Failed, err = f.blocks.Sync(ctx, locations, false)
	if err != nil {
		return o, err
	}
	for _, l := range locations {
		for _, p := range l.Peers {
			if f.blocks.RestartedSince(p, since) && !slices.Contains(o.Restarted, p) {
				o.Restarted = append(o.Restarted, p)
			}
		}
	}
	return o, nil
}

// syncCommitted makes the committed bytes of ino durable. It repeats the sync on the peers that have missed the sync of
// a commit.
//
// Mounts up to 0.5.0 also commit bytes that no peer has synced. syncCommitted fails if a power cut has taken such
// bytes. Otherwise it records the fsync in the log, so that the file is never shortened for them.
func (f *FS) syncCommitted(ctx context.Context, ino meta.Ino) error {
	var st meta.Inode
	var tailState meta.FileTailDurability
	var peers []cluster.PeerID
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(ino); err == nil && st.Size > 0 {
			if tailState, err = v.TailDurability(st); err == nil {
				peers, err = v.Unsynced(meta.LiveIno(ino))
			}
		}
		return err
	})

	var failed []cluster.PeerID
	if len(peers) > 0 {
		var syncErr error
		if failed, syncErr = f.blocks.Sync(ctx, []placement.ExtentLocation{{Data: 1, Peers: peers}},
			true); syncErr != nil {
			failed = peers
		}
	}

	if err == nil && (tailState != meta.TailFirm || (len(peers) > 0 && ino.InSnapshot())) {
		err = f.verifyExtentsExist(ctx, st, failed)
	}

	// One op may do only a part of the work, so it is repeated while the result asks for more.
	for r := (meta.Result{More: tailState != meta.TailFirm}); r.More && err == nil; {
		r, err = f.proposer.ApplyUnreleased(ctx, meta.RecordFsync{Ino: ino, Size: st.Size})
	}

	// A file that was deleted meanwhile has nothing left to sync.
	if errors.Is(err, fault.NotExist) && f.isGone(ino) {
		return nil
	}
	return err
}

// verifyExtentsExist returns nil if each replicated extent of the file st is on a peer that is not in failed. A
// successful sync does not prove that, because a peer that has lost power answers it without an error. Such a peer
// loses an extent whole or not at all, so one block of each is read.
func (f *FS) verifyExtentsExist(ctx context.Context, st meta.Inode, failed []cluster.PeerID) (err error) {
	seen := map[blockstore.ID]bool{}
	for off := int64(0); off < st.Size && err == nil; {
		var m extent.Map
		err = f.awaitNewest(ctx, func(v meta.View) (err error) {
			m, off, err = mapFrom(v, st.Ino, off, st.Size, mapPartMax)
			return err
		})

		var reads []func() error
		for _, e := range m {
			if !seen[e.Span.Extent] && !e.Location.IsStriped() && e.Inline == "" {
				seen[e.Span.Extent] = true
				reads = append(reads, func() error { return f.verifyExtentExists(ctx, st.Ino, e, failed) })
			}
		}
		err = cmp.Or(err, inParallel(reads))
	}
	return err
}

// verifyExtentExists is verifyExtentsExist for one extent. It returns fault.Unreachable if all its peers are in failed,
// and fault.Damaged if the others have lost it.
func (f *FS) verifyExtentExists(ctx context.Context, ino meta.Ino, e extent.Extent, failed []cluster.PeerID) error {
	firstBlock := e.Span
	location := e.Location
	firstBlock.Count = 1
	location.Peers = slices.Clone(location.Peers)
	location.Peers = slices.DeleteFunc(location.Peers, func(p cluster.PeerID) bool {
		return slices.Contains(failed, p)
	})
	if len(location.Peers) == 0 {
		return fault.New("vfs sync", fault.Unreachable, "no holder of inode %d at %d has synced", ino, e.Off)
	}

	readErr := f.blocks.Read(ctx, firstBlock, location, make([]byte, blockstore.Size))
	if !errors.Is(readErr, fault.NotExist) && !errors.Is(readErr, fault.Damaged) {
		return readErr
	}

	// The extent is missing. That is damage only if the file still needs it from these peers.
	return f.awaitNewest(ctx, func(v meta.View) error {
		m, err := v.Extents(ino, e.Off, blockstore.Size)
		current, _ := blockAt(m, e.Off)
		if current.Span.Extent != e.Span.Extent { // the file no longer uses the extent
			return err
		}
		for _, p := range current.Location.Peers {
			if !slices.Contains(e.Location.Peers, p) { // repair has moved it, and has synced the new copy
				return nil
			}
		}
		return fault.WrapKind("vfs sync", fault.Damaged, readErr)
	})
}
