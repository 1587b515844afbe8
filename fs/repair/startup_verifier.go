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

// StartupVerifier runs once after a start. It finds extents that a power cut has removed from the peer's own store,
// because they were not synced yet. Until it is done, the peer must not report that it has synced anything. Otherwise
// those commits would count as safe, and the extents that they replaced would be freed.
type StartupVerifier struct {
	Self      cluster.PeerID
	View      func() (*meta.StateView, error)
	Store     IndexedStore
	Propose   func(context.Context, meta.Op) (meta.Result, error)
	OnDamaged func(meta.InodeExtentPair) // called for extents that are missing here and have no other replica; may be nil

	// Elsewhere is set if the unsynced extents can still be read here, but may not be on disk. It reports whether
	// another peer has an extent now. If none has, this peer stays in the extent's location, so that the last readable
	// copy is not given up. nil means that the bytes are gone from this store.
	ExistsElsewhere func(context.Context, extent.Extent) bool
}

// IndexedStore is implemented by stores that know their content without reading it.
type IndexedStore interface {
	// Live returns the blocks of an extent that a Get should find.
	Live(ctx context.Context, id blockstore.ID) (blockset.Set, error)
}

const filesPerView = 256 // files per view

// Run removes this peer from the locations of extents that it has lost, so that they count as having too few copies.
// damaged is the number of lost extents without another replica; reads of their files will fail. With Elsewhere,
// damaged counts the extents that no other peer is known to have.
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

// findMissing returns the extents that this peer should hold and does not, and the last file it has checked. It checks
// files that have unsynced commits, or whose commits became stable without this peer.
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

	// Each list is complete only up to its own last file, so the merged one is cut to the same length.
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

// hasLost reports whether the store of self should have a replica of e, and does not. A rotten block counts as present:
// the scrub or a reader will have it healed, and the rest of the replica may be the only one.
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
	logged, err := v.AwaitsPeer(e.Span.Extent, self) // the state has the bytes
	return !logged, err
}

// withdrawHolder removes a peer from the locations of ascending pieces of one file. fault.Conflict means that the map
// has changed meanwhile, and may still name the peer for parts of them.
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
