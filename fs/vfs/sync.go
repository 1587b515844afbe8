package vfs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/fault"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// A successful sync does not prove that the bytes are safe. A peer may lose them in a power cut, restart, and then
// answer the sync without an error. So this mount remembers when it stored the oldest unsynced bytes of a file. If all
// peers that answered the sync of an extent have restarted since then, fsync reads the extent to check that it still
// exists.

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
	if len(o.Restarted) == 0 {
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
	st, at, err := f.unsynced(ctx, n, here != 0)
	if err != nil {
		return err
	}
	if len(at) > 0 {
		o, err := f.sync(ctx, at, cmp.Or(since, f.blocks.Moment()))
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
	n.mu.Lock()
	defer n.mu.Unlock()
	// Synced returns false if another commit has left unsynced bytes during the sync.
	if n.file.Synced(st.DataGen, commits) {
		f.recent.forget(n.ino)
	}
	return nil
}

// unsynced returns the locations that an fsync of n must sync. That is normally every location of the file. The result
// is empty in two cases:
//
//   - This mount has synced the file since the file's last change.
//   - The replicated state says that the peers have synced the file, and the parameter "wrote" is false.
//
// "wrote" means that this mount has written bytes and has not synced them. A peer may have lost these bytes in a power
// cut, which the replicated state does not show. The writer must learn of that loss, so its fsync asks the peers.
func (f *FS) unsynced(ctx context.Context, n *node, wrote bool) (st meta.Inode, at []placement.Location, err error) {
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
		if !wrote {
			if on, err := v.Unsynced(n.ino); err != nil || len(on) == 0 {
				return err // nil if no peer has unsynced extents of the file
			}
		}
		for off := int64(0); off < st.Size; {
			m, next, err := mapFrom(v, n.ino, off, st.Size)
			if err != nil {
				return err
			}
			at = writeback.Locations(at, m...)
			off = next
		}
		return nil
	})
	if errors.Is(err, fault.NotExist) {
		return meta.Inode{}, nil, nil
	}
	return st, at, err
}
