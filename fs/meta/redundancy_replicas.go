package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

// InodeExtentPair is an extent in a file's map.
type InodeExtentPair struct {
	Ino    Ino
	Extent extent.Extent
}

// Replicas returns the pieces and shards that holder should have, or all of them if holder is zero. Whole shards come
// last, as parts of the file Striped. It reads up to scanLimit records and stripes after the cursor, and also returns
// the next cursor; done says that none are left.
func (v *StateView) Replicas(
	holder cluster.PeerID, after ExtentScanCursor, scanLimit int,
) (list []InodeExtentPair, next ExtentScanCursor, done bool, err error) {
	var found []repairCandidate
	scanLimit, next, done, err = v.eachRecord(after, scanLimit, func(ino Ino, rec extentRecord) {
		if !rec.striped() && !rec.hasNoHolder() && (holder.IsZero() || slices.Contains(rec.Location.Peers, holder)) {
			found = append(found, repairCandidate{UnderReplicated{Ino: ino, Extent: rec.Extent}, rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}

	liveExtents, err := v.withoutDoomed(found)
	for _, s := range liveExtents {
		list = append(list, InodeExtentPair{s.Ino, s.Extent})
	}
	if err != nil || !done {
		return list, next, done, err
	}

	next, done, err = v.eachStripe(next, scanLimit, func(s Stripe) {
		for i := range s.Peers {
			if shard, has := s.ShardOn(i, holder); has || holder.IsZero() {
				list = append(list, InodeExtentPair{Striped, shard})
			}
		}
	})
	return list, next, done, err
}

// Place returns the cursor that continues a walk after p.
func (p InodeExtentPair) Place() ExtentScanCursor {
	if p.Ino == Striped {
		return ExtentScanCursor{Stripe: placement.ShardOf(p.Extent.Span.Extent, 0)}
	}
	return ExtentScanCursor{Ino: p.Ino, End: p.Extent.End()}
}

// Pieces returns the pieces of the extent id in a file's map within [off, off+n). A deleted file has none. For the file
// Striped it returns the whole shard for each peer that has it, while its stripe exists.
func (v *StateView) Pieces(id blockstore.ID, ino Ino, off, n int64) (list []InodeExtentPair, err error) {
	if ino == Striped {
		s, ok, err := v.Stripe(id)
		if i := placement.ShardNumber(id); ok && err == nil && i < len(s.Peers) {
			for _, p := range slices.Concat(s.Peers[i:i+1], s.Far) {
				if shard, has := s.ShardOn(i, p); has {
					list = append(list, InodeExtentPair{Striped, shard})
				}
			}
		}
		return list, err
	}

	if _, ok, err := getInode(v.r, ino); err != nil || !ok {
		return nil, err
	}
	m, err := v.extents(ino, max(0, off), n, true)
	for _, e := range m {
		if e.Span.Extent == id {
			list = append(list, InodeExtentPair{ino, e})
		}
	}
	return list, err
}
