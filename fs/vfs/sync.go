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
	"dfs/fs/writeback"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A successful sync does not prove that the bytes are safe. A peer may lose them in a power cut, restart, and then
// answer the sync without an error. So this mount remembers when it stored the oldest unsynced bytes of a file. If all
// peers that answered the sync of an extent have restarted since then, fsync reads the extent to check that it still
// exists.

// fsyncs lets concurrent fsyncs of one file share their work. One runs at a time, and covers all that were called
// before it began.
type fsyncs struct {
	turn  chan struct{} // a lock
	begun atomic.Uint64 // number of the newest run
	done  uint64        // number of the newest run that has succeeded; guarded by turn
}

// syncNode flushes n, and syncs all its bytes.
func (f *FS) syncNode(ctx context.Context, n *node) error {
	s := &n.fsyncs
	before := s.begun.Load()
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return fault.Because("wait for an fsync", fault.EndOf(ctx), ctx.Err())
	}
	defer func() { <-s.turn }()
	if s.done > before {
		return nil
	}
	run := s.begun.Add(1)
	err := f.flushNode(ctx, n, flushOptions{sync: true})
	if err == nil {
		err = f.syncForGood(ctx, n)
	}
	if err == nil {
		s.done = run
	}
	return err
}

// syncForGood is syncAll, and also ensures that the file is never shortened because some of these bytes are missing.
func (f *FS) syncForGood(ctx context.Context, n *node) error {
	var st meta.Inode
	var end meta.EndState
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(n.ino); err == nil {
			end, err = v.EndState(st)
		}
		return err
	})
	if err == nil || errors.Is(err, fault.NotExist) {
		err = f.syncAll(ctx, n)
	}
	if end == meta.EndSuspect {
		f.endNotes.add(suspectNote(n.ino))
	}
	if err == nil {
		err = f.checkSuspect(ctx, n.ino)
	}
	for r := (meta.Result{More: end != meta.EndFirm}); r.More && err == nil; {
		r, err = f.proposer.ApplyUnreleased(ctx, meta.Fsynced{Ino: n.ino, Size: st.Size})
	}
	return err
}

// secureNames is the last step of an fsync. The changes of the file or directory must be in the log.
func (f *FS) secureNames(ctx context.Context, ino meta.Ino) error {
	if f.o.SecureNames == nil {
		return nil
	}
	var st meta.Inode
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		st, err = v.Stat(ino)
		return err
	})
	if err != nil && !errors.Is(err, fault.NotExist) { // its removal is secured like a file with the default layout
		return err
	}
	return f.o.SecureNames(ctx, f.o.Applied(), st.Layout)
}

// sync syncs the extents at the given locations. The parameter "since" is a timestamp (Syncer.Moment) from before the
// extents were stored. The result lists the peers that did not sync, and those that have restarted after that
// timestamp.
func (f *FS) sync(ctx context.Context, at []placement.Location, since uint64) (o writeback.Outcome, err error) {
	if o.Failed, err = f.blocks.Sync(ctx, at); err != nil {
		return o, err
	}
	for _, l := range at {
		for _, p := range l.Peers {
			if f.blocks.StartedSince(p, since) && !slices.Contains(o.Restarted, p) {
				o.Restarted = append(o.Restarted, p)
			}
		}
	}
	return o, nil
}

// checkLost returns fault.Damaged if the file has bytes that were lost before they were synced. o is the result of the
// sync; it says which peers have restarted, and so may have lost bytes.
func (f *FS) checkLost(ctx context.Context, ino meta.Ino, o writeback.Outcome) error {
	if len(o.Restarted) == 0 && !o.AnyRestarted {
		return nil
	}
	looked := map[blockstore.ID]bool{}
	for off, size := int64(0), int64(1); off < size; {
		var looks []func() error
		err := f.awaitNewest(ctx, func(v meta.View) error {
			st, err := v.Stat(ino)
			if err != nil {
				return err
			}
			size = st.Size
			m, next, err := mapFrom(v, ino, off, size)
			off = next
			for _, e := range m {
				if !looked[e.Span.Extent] && len(o.PeersToCheck(e.Location)) > 0 {
					looked[e.Span.Extent] = true
					looks = append(looks, func() error { return f.checkLostAt(ctx, ino, e, o) })
				}
			}
			return err
		})
		if errors.Is(err, fault.NotExist) {
			return nil
		}
		if err == nil {
			err = inParallel(looks)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkLostAt does the work of checkLost for one extent. A store loses an extent whole or not at all, so reading one
// block is enough.
func (f *FS) checkLostAt(ctx context.Context, ino meta.Ino, e extent.Extent, o writeback.Outcome) error {
	for {
		one, at := e.Span, e.Location
		one.Count = 1
		if at.Peers = o.PeersToCheck(e.Location); len(at.Peers) == 0 {
			return nil
		}
		err := f.blocks.Read(ctx, one, at, make([]byte, blockstore.Size))
		if !errors.Is(err, fault.NotExist) && !errors.Is(err, fault.Damaged) {
			return err
		}
		var now extent.Extent
		if err := f.awaitNewest(ctx, func(v meta.View) error {
			m, err := v.Extents(ino, e.Off, blockstore.Size)
			now, _ = blockAt(m, e.Off)
			return err
		}); err != nil {
			return err
		}
		switch {
		case now.Span.Extent != e.Span.Extent:
			return nil // the file no longer uses the missing extent
		case slices.Equal(now.Location.Peers, e.Location.Peers):
			return fault.Because("vfs sync", fault.Damaged, err)
		}
		e.Location = now.Location // the extent's peers have changed meanwhile, so check the new ones
	}
}

// syncAll syncs the committed extents of n that may be unsynced. If it finds that bytes of this mount were lost before
// the sync, it reports fault.Damaged to every open handle of the file.
func (f *FS) syncAll(ctx context.Context, n *node) error {
	since, here, commits := f.unsyncedSince(n)
	st, peers, err := f.unsynced(ctx, n, here.At)
	if err != nil {
		return err
	}
	if len(peers) > 0 {
		o, err := f.syncPeers(ctx, n.ino, peers, cmp.Or(since, f.blocks.Moment()))
		if err == nil {
			err = f.checkLost(ctx, n.ino, o)
		}
		if err != nil && !errors.Is(err, fault.Damaged) {
			return err
		}
		if err != nil {
			f.reportError(n, err)
		}
	}
	f.checkEnd(n, st)
	n.mu.Lock()
	defer n.mu.Unlock()
	// Synced returns false if another commit has left unsynced bytes during the sync.
	if n.file.Synced(st.DataGen, commits) {
		f.recent.forget(n.ino)
		f.recordFile(n)
	}
	return nil
}

// unsynced returns the peers that an fsync of n must sync: those that the replicated state names for the file's
// unsynced commits, and those at which this mount has left unsynced bytes. The state may call the latter stable
// although a peer has lost them in a power cut, and the writer must learn of that loss.
func (f *FS) unsynced(
	ctx context.Context, n *node, left []placement.Location,
) (st meta.Inode, peers []cluster.PeerID, err error) {
	err = f.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(n.ino); err != nil {
			return err
		}
		n.mu.Lock()
		known := n.file.IsSynced(st.DataGen)
		n.mu.Unlock()
		if known || st.Size == 0 {
			return nil
		}
		peers, err = v.Unsynced(n.ino)
		for _, l := range left {
			peers = append(peers, l.Peers...)
		}
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return meta.Inode{}, nil, nil
	}
	slices.SortFunc(peers, cluster.PeerID.Compare)
	return st, slices.Compact(peers), err
}

// syncPeers is like FS.sync, for the given peers of a file. It reads the file's map only if some of them fail, to
// check that each extent has another peer.
func (f *FS) syncPeers(
	ctx context.Context, ino meta.Ino, peers []cluster.PeerID, since uint64,
) (writeback.Outcome, error) {
	o, failure := f.sync(ctx, []placement.Location{{Data: 1, Peers: peers}}, since)
	if failure != nil {
		o.Failed = peers
	}
	if len(o.Failed) == 0 {
		return o, nil
	}
	at, err := f.locationsWithin(ctx, ino, o.Failed)
	if err != nil || len(at) == 0 {
		return o, err
	}
	if failure != nil {
		return o, failure
	}
	again, err := f.sync(ctx, at, since) // now it waits for slow peers, because extents depend on them
	o.Failed = slices.DeleteFunc(o.Failed, func(p cluster.PeerID) bool {
		return slices.ContainsFunc(at, func(l placement.Location) bool { return slices.Contains(l.Peers, p) })
	})
	return writeback.Outcome{
		Failed: append(o.Failed, again.Failed...), Restarted: append(o.Restarted, again.Restarted...),
	}, err
}

// locationsWithin returns the locations of the file that have only the given peers.
func (f *FS) locationsWithin(
	ctx context.Context, ino meta.Ino, peers []cluster.PeerID,
) (at []placement.Location, err error) {
	err = f.awaitNewest(ctx, func(v meta.View) error {
		st, err := v.Stat(ino)
		for off := int64(0); off < st.Size && err == nil; {
			var m extent.Map
			m, off, err = mapFrom(v, ino, off, st.Size)
			at = writeback.Locations(at, m...)
		}
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return nil, nil
	}
	return slices.DeleteFunc(at, func(l placement.Location) bool {
		return slices.ContainsFunc(l.Peers, func(p cluster.PeerID) bool { return !slices.Contains(peers, p) })
	}), err
}
