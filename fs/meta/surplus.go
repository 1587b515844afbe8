package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/cluster"
)

// Surplus counts the replicas that no layout asks for: those beyond their target, and those on peers in leave where the
// others are enough. It reads the histogram.
func (v *Image) Surplus(leave []cluster.PeerID) (a Amount, err error) {
	members, err := readMembers(v.r)
	if err != nil {
		return a, err
	}
	err = eachBucket(v.r, func(b bucket) {
		if n := uint64(b.surplus(members, leave)); n > 0 {
			a.plus(Amount{b.extents * n, b.blocks * n})
		}
	})
	return a, err
}

func (b bucket) surplus(members, leave []cluster.PeerID) (n int) {
	have, want := b.state(members)
	if have < want {
		return 0
	}
	n = have - want
	for _, id := range b.peers {
		if slices.Contains(leave, id) && !isMember(members, id) {
			n++
		}
	}
	return n
}

// SurplusIn looks at up to examine extents after place and returns those with a surplus, and where to go on; done says
// that there are no more. Shards have none.
func (v *Image) SurplusIn(
	leave []cluster.PeerID, after Place, examine int,
) (list []Short, next Place, done bool, err error) {
	members, err := readMembers(v.r)
	if err != nil {
		return nil, after, false, err
	}
	var found []short
	_, next, done, err = v.eachRecord(after, examine, func(ino Ino, rec record) {
		b := bucket{copies: rec.copies, peers: rec.Location.Peers}
		if b.surplus(members, leave) > 0 {
			have, want := b.state(members)
			found = append(found, short{Short{Ino: ino, Extent: rec.Extent, Target: want, Have: have}, rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}
	list, err = v.withoutDoomed(found)
	return list, next, done, err
}

// CountsOf returns the extents of a file with more replicas than wanted, and the number of those with fewer than wanted
// that the members could have. Shards do not count.
func (v *Image) CountsOf(ino Ino) (surplus []Short, lacking int, err error) {
	members, err := readMembers(v.r)
	if err != nil {
		return nil, 0, err
	}
	file, err := v.Stat(ino)
	if err != nil {
		return nil, 0, err
	}
	cs, err := loadCuts(v.r, &file)
	if err != nil {
		return nil, 0, err
	}
	err = scanRecords(v.r, &file, 0, func(rec record) bool {
		if rec.striped() || rec.Inline != "" || cs.doomed(rec) {
			return true
		}
		b := bucket{copies: rec.copies, peers: rec.Location.Peers}
		have, want := b.state(members)
		if b.surplus(members, nil) > 0 {
			surplus = append(surplus, Short{Ino: ino, Extent: rec.Extent, Target: want, Have: have})
		} else if have < min(want, len(members)) {
			lacking++
		}
		return true
	})
	return surplus, lacking, err
}

// SharedIn checks up to examine extents after a place. It returns the replicated ones that several records may name,
// and the place to continue; done says that there are no more. If nothing was ever shared, it reads no record.
func (v *Image) SharedIn(after Place, examine int) (list []MapEntry, next Place, done bool, err error) {
	if c, err := readCounters(v.r); err != nil || c.shared == (blockstore.ID{}) {
		return nil, after, true, err
	}
	var found []short
	_, next, done, err = v.eachRecord(after, examine, func(ino Ino, rec record) {
		if rec.shared && !rec.striped() {
			found = append(found, short{Short{Ino: ino, Extent: rec.Extent}, rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}
	living, err := v.withoutDoomed(found)
	for _, s := range living {
		list = append(list, MapEntry{s.Ino, s.Extent})
	}
	return list, next, done, err
}
