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

func (a *DataAmount) add(b replicaBucket) { a.plus(DataAmount{b.extents, b.blocks}) }

func (a *DataAmount) plus(b DataAmount) {
	a.Extents += b.Extents
	a.Blocks += b.Blocks
}

// RemovalEffect is the effect of removing some peers.
type RemovalEffect struct {
	Held DataAmount // data that the maps place on one of them
	Only DataAmount // the part without a replica on the remaining peers, which would be lost; not versions kept near
	Less DataAmount // the part with fewer replicas than wanted, although the remaining peers are enough for more

	TooFew bool // the members that count are too few for the copies of some of the held data
}

// Without returns the effect on the data of the peers in the list "gone" if only those in the list "stay" were left. It
// reads the histogram, not the extents.
func (v *FullView) Without(gone, stay []cluster.PeerID) (p RemovalEffect, err error) {
	stay = sortPeers(slices.Clone(stay))
	j, err := v.Judge()
	if err != nil {
		return p, err
	}
	near := slices.DeleteFunc(slices.Clone(stay), func(id cluster.PeerID) bool {
		return slices.Contains(j.FarMembers(), id)
	})
	err = eachBucket(v.r, func(b replicaBucket) {
		if !slices.ContainsFunc(b.peers, func(id cluster.PeerID) bool { return slices.Contains(gone, id) }) {
			return
		}
		p.Held.add(b)
		p.TooFew = p.TooFew || (b.goal != farOnlyGoal && j.HasTooFewMembers(placement.Layout{Copies: b.goal.Copies}))

		have, want := b.state(stay)
		offered := len(stay)
		if b.goal.Version {
			offered = len(near)
		} else if have == 0 {
			p.Only.add(b)
		}
		haveNear, _ := b.state(near) // a far replica does not stand in for one that a near peer could have
		if have < min(want, max(1, offered)) || haveNear < min(want, len(near)) {
			p.Less.add(b)
		}
	})
	if err != nil {
		return RemovalEffect{}, err
	}

	err = eachStripes(v.r, func(b stripeBucket) {
		going := 0
		for _, id := range b.peers {
			if slices.Contains(gone, id) {
				going++
			}
		}
		if going == 0 && !b.readable(stay) && len(without(b.far, gone)) < len(b.far) {
			going = int(b.data)
		}
		if going == 0 {
			return
		}

		p.Held.plus(b.lacking(going))
		p.TooFew = p.TooFew || j.HasTooFewMembers(placement.Layout{Data: b.data, Parity: b.parity})
		have, want := b.state(stay)
		if !b.readable(stay) {
			p.Only.plus(b.lacking(int(b.data))) // nothing of it can be read, or only the shards on the remaining peers
		}
		if have < want { // a stripe with too many shards for the remaining peers must become replicas again
			p.Less.plus(b.lacking(going))
		}
	})
	return p, err
}

// Sole returns, for each of the given peers, the amount of data that would be unreachable if only that peer failed.
// Like Without it reads the histogram.
func (v *FullView) Sole(there []cluster.PeerID) (map[cluster.PeerID]DataAmount, error) {
	there = sortPeers(slices.Clone(there))
	sole := map[cluster.PeerID]DataAmount{}
	need := func(peers []cluster.PeerID, a DataAmount) {
		for _, id := range peers {
			if isMember(there, id) {
				sum := sole[id]
				sum.plus(a)
				sole[id] = sum
			}
		}
	}

	err := eachBucket(v.r, func(b replicaBucket) {
		if have, _ := b.state(there); have == 1 {
			need(b.peers, DataAmount{b.extents, b.blocks})
		}
	})
	if err != nil {
		return nil, err
	}

	err = eachStripes(v.r, func(b stripeBucket) {
		far, _ := stripeBucket{peers: b.far}.state(there)
		if have, _ := b.state(there); have < int(b.data) && far == 1 {
			need(b.far, b.lacking(int(b.data)))
		} else if have == int(b.data) && far == 0 {
			gone := len(b.peers) - have // these are rebuilt now, and could not be any more
			need(b.peers, b.lacking(min(gone+1, int(b.data))))
		}
	})
	return sole, err
}

// Unreadable returns the amount of data that cannot be read from the given peers. Of a stripe it counts the shards that
// cannot be rebuilt, as if all of them were data shards. Like Without it reads the histogram.
func (v *FullView) Unreadable(there []cluster.PeerID) (a DataAmount, err error) {
	there = sortPeers(slices.Clone(there))
	err = eachBucket(v.r, func(b replicaBucket) {
		if have, _ := b.state(there); have == 0 {
			a.add(b)
		}
	})
	if err != nil {
		return a, err
	}
	err = eachStripes(v.r, func(b stripeBucket) {
		if have, all := b.state(there); !b.readable(there) {
			a.plus(b.lacking(min(all-have, int(b.data))))
		}
	})
	return a, err
}

// readable reports whether a peer in stay, which is sorted, has rec's blocks, or whether the shards in stay are enough
// to rebuild them.
func (v *FullView) readable(rec mapRecord, stay []cluster.PeerID) (bool, error) {
	if !rec.striped() {
		return anyMember(stay, rec.Location.Peers), nil
	}
	m := extent.Map{rec.Extent}
	if err := v.locate(m); err != nil {
		return false, err
	}
	l := m[0].Location
	return stripeBucket{data: l.Data, peers: l.Peers, far: l.Far}.readable(stay) || isMember(stay, m[0].Holders()[0]),
		nil
}

// WithoutReplicaOn returns up to limit files with an extent that has no replica on any of the given peers. It checks up
// to examine extents after a place, and returns the place to continue; done says that there are no more.
func (v *FullView) WithoutReplicaOn(stay []cluster.PeerID, after WalkPosition, examine, limit int) (
	inos []Ino, next WalkPosition, done bool, err error,
) {
	stay = sortPeers(slices.Clone(stay))
	next = after
	done = true
	err = scan(v.r, prefix('x'), extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		examine--
		if examine < 0 || len(inos) >= limit {
			done = false
			return false, nil
		}

		next = WalkPosition{Ino: Ino(number(k, 2)), End: int64(number(k, 10))}
		rec, err := decodeRecord(next.End, b)
		if err != nil {
			return false, err
		}
		home, err := v.readable(rec, stay)
		if err == nil && !home && !rec.farOnly() && !rec.goal.Version && !slices.Contains(inos, next.Ino) {
			inos = append(inos, next.Ino)
		}
		return err == nil, err
	})
	return inos, next, done, err
}

// Distinct returns the size of all extents and the largest share that one peer can have of all stripes: no peer can
// hold more than that. It reads the histogram.
func (v *FullView) Distinct() (a DataAmount, err error) {
	if err = eachBucket(v.r, func(b replicaBucket) { a.add(b) }); err != nil {
		return a, err
	}
	err = eachStripes(v.r, func(b stripeBucket) { a.plus(b.lacking(1)) })
	return a, err
}

// BlocksByPeer returns the number of blocks that the maps place on each peer, including removed members.
func (v *FullView) BlocksByPeer() (map[cluster.PeerID]uint64, error) {
	held := map[cluster.PeerID]uint64{}
	err := eachBucket(v.r, func(b replicaBucket) {
		for _, p := range b.peers {
			held[p] += b.blocks
		}
	})
	if err != nil {
		return nil, err
	}
	err = eachStripes(v.r, func(b stripeBucket) {
		for _, p := range b.peers {
			held[p] += b.blocks
		}
	})
	return held, err
}
