package repair

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// StartupVerifier runs once at startup to find unsynced extents that the local store lost in a power cut. The peer must
// not report sync progress until it is done. Otherwise those commits would count as durable, and the extents that they
// replaced would be freed.
type StartupVerifier struct {
	Self      cluster.PeerID
	View      func() (*meta.StateView, error)
	Store     IndexedStore
	Propose   func(context.Context, meta.Op) (meta.Result, error)
	OnDamaged func(meta.InodeExtentPair) // called for a missing extent with no other replica; may be nil

	// ExistsElsewhere reports whether another peer currently has the extent. Set it if unsynced extents are still
	// readable here but may not be on disk: this peer then stays a holder of any extent that no other peer has. Leave
	// it nil if the local data is gone.
	ExistsElsewhere func(context.Context, extent.Extent) bool
}

// IndexedStore is a store that can list an extent's blocks without reading them.
type IndexedStore interface {
	// Live returns the blocks of an extent that a Get should find.
	Live(ctx context.Context, id blockstore.ID) (blockset.Set, error)
}

const filesPerView = 256 // files checked per view

// Run removes this peer as a holder of the extents that it has lost, so that repair replicates them again. damaged
// counts the lost extents that have no other replica, and can no longer be read. If ExistsElsewhere is set, it also
// counts those that no other peer confirms.
func (s *StartupVerifier) Run(ctx context.Context) (lost, damaged int, err error) {
	for after := meta.Ino(0); ; {
		missing, lastIno, err := s.findMissing(ctx, after)
		if err != nil {
			return lost, damaged, err
		}

		var soleCopies []meta.InodeExtentPair
		mapChanged := false
		for _, m := range missing {
			if len(m.Extent.Holders()) == 1 || (s.ExistsElsewhere != nil && !s.ExistsElsewhere(ctx, m.Extent)) {
				soleCopies = append(soleCopies, m)
				continue
			}
			switch err := withdrawHolder(ctx, s.Propose, s.Self, m); {
			case err == nil:
				lost++
			case errors.Is(err, fault.Conflict):
				mapChanged = true
			default:
				return lost, damaged, err
			}
		}

		if mapChanged {
			continue // check the same files again
		}
		damaged += len(soleCopies)
		for _, m := range soleCopies {
			if s.OnDamaged != nil {
				s.OnDamaged(m)
			}
		}

		if lastIno == after {
			return lost, damaged, nil
		}
		after = lastIno
	}
}

// findMissing checks the next page of files, and returns their lost pieces and the last inode checked. It covers files
// with unsynced commits, and files whose commits were marked durable while this peer was offline.
func (s *StartupVerifier) findMissing(
	ctx context.Context, after meta.Ino,
) (missing []meta.InodeExtentPair, lastIno meta.Ino, err error) {
	v, err := s.View()
	if err != nil {
		return nil, after, err
	}
	defer v.Close()

	inos, err := v.UnsyncedInos(after, filesPerView)
	if err != nil {
		return nil, after, err
	}
	missed, err := v.Missed(s.Self, after, filesPerView)
	if err != nil || len(inos)+len(missed) == 0 {
		return nil, after, err
	}

	// Each list is complete only up to its own last inode, so cut the merged list to one page.
	inos = append(inos, missed...)
	slices.Sort(inos)
	inos = slices.Compact(inos)
	inos = inos[:min(len(inos), filesPerView)]
	lastIno = inos[len(inos)-1]

	for _, ino := range inos { // unsynced pieces may have moved to shadows
		shadows, err := v.Shadows(ino)
		if err != nil {
			return nil, after, err
		}
		inos = append(inos, shadows...)
	}

	for _, ino := range inos {
		file, err := v.Stat(ino)
		if errors.Is(err, fault.NotExist) {
			continue
		}
		if err != nil {
			return nil, after, err
		}

		m, err := v.Extents(ino, 0, file.Size)
		if err != nil {
			return nil, after, err
		}
		for _, e := range m {
			if lost, err := hasLost(ctx, v, s.Store, s.Self, e); err != nil {
				return nil, after, err
			} else if lost {
				missing = append(missing, meta.InodeExtentPair{Ino: ino, Extent: e})
			}
		}
	}
	return missing, lastIno, nil
}

// hasLost reports whether self is a holder of e but its store lacks some of the blocks. Corrupt blocks count as
// present: they are healed later, and the replica may hold the only copy of its other blocks.
func hasLost(
	ctx context.Context, v *meta.StateView, s IndexedStore, self cluster.PeerID, e extent.Extent,
) (bool, error) {
	if !slices.Contains(e.Holders(), self) {
		return false, nil
	}
	live, err := s.Live(ctx, e.Span.Extent)
	if err != nil || len(blocksOf(e).Minus(live)) == 0 {
		return false, err
	}
	logged, err := v.AwaitsPeer(e.Span.Extent, self) // a logged extent's data is still in the state
	return !logged, err
}

// withdrawHolder removes a peer as a holder of pieces, which must be from one file and in ascending order.
// fault.Conflict means that the map has changed, and may still list the peer for parts of them.
func withdrawHolder(
	ctx context.Context, propose func(context.Context, meta.Op) (meta.Result, error), self cluster.PeerID,
	pieces ...meta.InodeExtentPair,
) error {
	op := meta.ReplaceExtents{Ino: pieces[0].Ino}
	for _, piece := range pieces {
		next := piece.Extent
		next.Location.Peers = Without(next.Location.Peers, []cluster.PeerID{self})
		op.Old = append(op.Old, piece.Extent)
		op.New = append(op.New, next)
	}

	_, err := propose(ctx, op)
	if errors.Is(err, fault.Stale) {
		return nil // the file is gone
	}
	return err
}
