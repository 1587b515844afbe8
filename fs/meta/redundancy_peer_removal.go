package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

// DataAmount is a number of extents and their blocks.
type DataAmount struct{ Extents, Blocks uint64 }

// Bytes returns the size of the blocks.
func (a DataAmount) Bytes() int64 { return int64(a.Blocks) * blockstore.Size }

func (a *DataAmount) addBucket(b extentBucket) { a.addAmount(DataAmount{b.extents, b.blocks}) }

func (a *DataAmount) addAmount(b DataAmount) {
	a.Extents += b.Extents
	a.Blocks += b.Blocks
}

// PeerRemovalDataImpact says what the removal of some peers would do to the data.
type PeerRemovalDataImpact struct {
	Held DataAmount // the data that the maps place on any of these peers
	Only DataAmount // the part that would be lost, without the versions that are kept near
	Less DataAmount // the part that would lack copies, which the remaining peers are enough to restore

	TooFew bool // some of the held data asks for more copies than there are members that count
}

// EffectOfRemoving returns what would become of the data on the peers in removed, if only those in staying were left.
// It reads the histogram, not the records.
func (v *StateView) EffectOfRemoving(
	removed, staying []cluster.PeerID,
) (effect PeerRemovalDataImpact, err error) {
	staying = sortPeers(slices.Clone(staying))
	checker, err := v.RedundancyChecker()
	if err != nil {
		return effect, err
	}
	near := slices.DeleteFunc(slices.Clone(staying), func(id cluster.PeerID) bool {
		return slices.Contains(checker.FarMembers(), id)
	})
	err = eachBucket(v.r, func(b extentBucket) {
		if !slices.ContainsFunc(b.peers, func(id cluster.PeerID) bool { return slices.Contains(removed, id) }) {
			return
		}
		effect.Held.addBucket(b)
		effect.TooFew = effect.TooFew ||
			(b.goal != farOnlyGoal && checker.HasTooFewMembers(placement.Layout{Copies: b.goal.Copies}))

		have, want := b.replicaCounts(staying)
		availablePeers := len(staying)
		if b.goal.Version {
			availablePeers = len(near)
		} else if have == 0 {
			effect.Only.addBucket(b)
		}
		haveNear, _ := b.replicaCounts(near) // a far replica does not stand in for one that a near peer could have
		if have < min(want, max(1, availablePeers)) || haveNear < min(want, len(near)) {
			effect.Less.addBucket(b)
		}
	})
	if err != nil {
		return PeerRemovalDataImpact{}, err
	}

	err = eachStripeBucket(v.r, func(b stripeBucket) {
		leaving := 0
		for _, id := range b.peers {
			if slices.Contains(removed, id) {
				leaving++
			}
		}

		// If the remaining shards are too few, a leaving far copy takes all data shards with it.
		if leaving == 0 && !b.isReadableFrom(staying) && len(withoutPeers(b.far, removed)) < len(b.far) {
			leaving = int(b.data)
		}
		if leaving == 0 {
			return
		}

		effect.Held.addAmount(b.shardsSize(leaving))
		effect.TooFew = effect.TooFew || checker.HasTooFewMembers(placement.Layout{Data: b.data, Parity: b.parity})
		have, want := b.shardCounts(staying)
		if !b.isReadableFrom(staying) {
			// Nothing of it can be read, or only the shards on the remaining peers.
			effect.Only.addAmount(b.shardsSize(int(b.data)))
		}
		if have < want { // a stripe with too many shards for the remaining peers must become replicas again
			effect.Less.addAmount(b.shardsSize(leaving))
		}
	})
	return effect, err
}

// RedundanciesOn returns the copies or shards that the data on a peer asks for, as layouts that may repeat. It reads
// the histogram.
func (v *StateView) RedundanciesOn(id cluster.PeerID) (layouts []placement.Layout, err error) {
	err = eachBucket(v.r, func(b extentBucket) {
		if b.goal != farOnlyGoal && isMember(b.peers, id) {
			layouts = append(layouts, placement.Layout{Copies: b.goal.Copies})
		}
	})
	if err != nil {
		return nil, err
	}

	err = eachStripeBucket(v.r, func(b stripeBucket) {
		if isMember(b.peers, id) || isMember(b.far, id) {
			layouts = append(layouts, placement.Layout{Data: b.data, Parity: b.parity})
		}
	})
	return layouts, err
}

// SoleHolderAmounts returns, for each of the present peers, the amount of data that would be unreachable if that peer
// failed too. It reads the histogram.
func (v *StateView) SoleHolderAmounts(present []cluster.PeerID) (map[cluster.PeerID]DataAmount, error) {
	present = sortPeers(slices.Clone(present))
	sole := map[cluster.PeerID]DataAmount{}
	addSoleHolders := func(peers []cluster.PeerID, a DataAmount) {
		for _, id := range peers {
			if isMember(present, id) {
				sum := sole[id]
				sum.addAmount(a)
				sole[id] = sum
			}
		}
	}

	err := eachBucket(v.r, func(b extentBucket) {
		if have, _ := b.replicaCounts(present); have == 1 {
			addSoleHolders(b.peers, DataAmount{b.extents, b.blocks})
		}
	})
	if err != nil {
		return nil, err
	}

	err = eachStripeBucket(v.r, func(b stripeBucket) {
		// A stripe depends on a single far copy if its shards are too few. It depends on each shard if they are just
		// enough, and there is no far copy.
		far, _ := stripeBucket{peers: b.far}.shardCounts(present)
		if have, _ := b.shardCounts(present); have < int(b.data) && far == 1 {
			addSoleHolders(b.far, b.shardsSize(int(b.data)))
		} else if have == int(b.data) && far == 0 {
			gone := len(b.peers) - have // these are rebuilt now, and could not be any more
			addSoleHolders(b.peers, b.shardsSize(min(gone+1, int(b.data))))
		}
	})
	return sole, err
}

// Unreadable returns the amount of data that cannot be read from the given peers. Of a stripe it counts the shards that
// cannot be rebuilt, as if all of them were data shards. It reads the histogram.
func (v *StateView) Unreadable(peers []cluster.PeerID) (a DataAmount, err error) {
	peers = sortPeers(slices.Clone(peers))
	err = eachBucket(v.r, func(b extentBucket) {
		if have, _ := b.replicaCounts(peers); have == 0 {
			a.addBucket(b)
		}
	})
	if err != nil {
		return a, err
	}
	err = eachStripeBucket(v.r, func(b stripeBucket) {
		if have, all := b.shardCounts(peers); !b.isReadableFrom(peers) {
			a.addAmount(b.shardsSize(min(all-have, int(b.data))))
		}
	})
	return a, err
}

// isReadableFrom reports whether a peer in stay, which is sorted, has rec's blocks, or whether the shards in stay are
// enough to rebuild them.
func (v *StateView) isReadableFrom(rec extentRecord, stay []cluster.PeerID) (bool, error) {
	if !rec.striped() {
		return anyMember(stay, rec.Location.Peers), nil
	}
	m := extent.Map{rec.Extent}
	if err := v.fillStripePeers(m); err != nil {
		return false, err
	}
	l := m[0].Location
	return stripeBucket{data: l.Data, peers: l.Peers, far: l.Far}.isReadableFrom(stay) ||
		isMember(stay, m[0].Holders()[0]), nil
}

// WithoutReplicaOn returns up to limit files with a piece that cannot be read from the peers in stay. It ignores
// far-only records, and versions that are kept near. It reads up to scanLimit records after the cursor, and also
// returns the next cursor; done says that no records are left.
func (v *StateView) WithoutReplicaOn(stay []cluster.PeerID, after ExtentScanCursor, scanLimit, limit int) (
	inos []Ino, next ExtentScanCursor, done bool, err error,
) {
	stay = sortPeers(slices.Clone(stay))
	next = after
	done = true
	err = scan(v.r, keyPrefix('x'), extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		scanLimit--
		if scanLimit < 0 || len(inos) >= limit {
			done = false
			return false, nil
		}

		next = ExtentScanCursor{Ino: Ino(uint64At(k, 2)), End: int64(uint64At(k, 10))}
		rec, err := decodeRecord(next.End, b)
		if err != nil {
			return false, err
		}
		readable, err := v.isReadableFrom(rec, stay)
		if err == nil && !readable && !rec.isFarOnly() && !rec.goal.Version && !slices.Contains(inos, next.Ino) {
			inos = append(inos, next.Ino)
		}
		return err == nil, err
	})
	return inos, next, done, err
}

// DistinctAmount returns the most data that one peer can hold: one replica of every extent, and one shard of every
// stripe. It reads the histogram.
func (v *StateView) DistinctAmount() (a DataAmount, err error) {
	if err = eachBucket(v.r, func(b extentBucket) { a.addBucket(b) }); err != nil {
		return a, err
	}
	err = eachStripeBucket(v.r, func(b stripeBucket) { a.addAmount(b.shardsSize(1)) })
	return a, err
}

// BlocksByPeer returns the number of blocks that the maps place on each peer, including removed members.
func (v *StateView) BlocksByPeer() (map[cluster.PeerID]uint64, error) {
	held := map[cluster.PeerID]uint64{}
	err := eachBucket(v.r, func(b extentBucket) {
		for _, p := range b.peers {
			held[p] += b.blocks
		}
	})
	if err != nil {
		return nil, err
	}
	err = eachStripeBucket(v.r, func(b stripeBucket) {
		for _, p := range b.peers {
			held[p] += b.blocks
		}
	})
	return held, err
}
