package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
)

// Place is a position in the walk over all extents. The zero value is the start.
type Place struct {
	Ino Ino
	End int64 // of the last extent seen
	// Stripe is the last stripe seen. Stripes come after the files' maps.
	Stripe blockstore.ID `json:",omitzero"`
}

// Short is an extent with too few replicas.
type Short struct {
	Ino    Ino
	Extent extent.Extent
	Target int // number of wanted replicas
	Have   int // number of replicas on members that are not lost
}

// Spare returns how many more replicas or shards s can lose before its bytes are lost.
func (s *Short) Spare() int { return s.Have - max(1, int(s.Extent.Location.Data)) }

// Spares returns the different values of Spare that extents below their target have, the most endangered first. Lost
// extents are left out. It reads the histogram.
func (v *Image) Spares() (all []int, err error) {
	members, err := readMembers(v.r)
	if err != nil {
		return nil, err
	}
	add := func(have, want, need int) {
		if have < want && have >= need && !slices.Contains(all, have-need) {
			all = append(all, have-need)
		}
	}
	err = eachBucket(v.r, func(b bucket) {
		have, want := b.state(members)
		add(have, want, 1)
	})
	if err == nil {
		err = eachStripes(v.r, func(b stripes) {
			have, want := b.state(members)
			add(have, want, int(b.data))
		})
	}
	slices.Sort(all)
	return all, err
}

// Repairs checks up to examine extents after a place. It returns those with too few replicas, and the place to
// continue; done says that there are no more. A shard without a member is returned whole, as a part of the file
// Striped. If there are fewer members than a stripe has shards, the pieces of files in it are returned, because they
// must become replicas again. Usage.BelowExtents says whether a walk is worth the cost.
func (v *Image) Repairs(after Place, examine int) (below []Short, next Place, done bool, err error) {
	members, err := readMembers(v.r)
	if err != nil {
		return nil, after, false, err
	}
	var list []short
	examine, next, done, err = v.eachRecord(after, examine, func(ino Ino, rec record) {
		if rec.striped() {
			if int(rec.Location.Data)+int(rec.Location.Parity) > len(members) {
				want := min(int(rec.Location.Parity)+1, len(members))
				list = append(list, short{Short{Ino: ino, Extent: rec.Extent, Target: want, Have: want - 1}, rec})
			}
			return
		}
		h := bucket{copies: rec.copies, peers: rec.Location.Peers}
		if have, want := h.state(members); have < want {
			list = append(list, short{Short{Ino: ino, Extent: rec.Extent, Target: want, Have: have}, rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}
	if below, err = v.withoutDoomed(list); err != nil || !done {
		return below, next, done, err
	}
	next, done, err = v.eachStripe(next, examine, func(s Stripe) {
		if len(s.Peers) > len(members) {
			return
		}
		var missing []extent.Extent
		for i, p := range s.Peers {
			if !isMember(members, p) {
				missing = append(missing, s.Shard(i))
			}
		}
		for _, e := range missing {
			below = append(below, Short{Ino: Striped, Extent: e, Target: len(s.Peers),
				Have: len(s.Peers) - len(missing)})
		}
	})
	return below, next, done, err
}

// eachRecord calls fn for the records of all files after a place, at most examine of them. left is the unused part of
// examine.
func (v *Image) eachRecord(after Place, examine int, fn func(Ino, record)) (
	left int, next Place, done bool, err error,
) {
	next, done = after, true
	if after.Stripe != (blockstore.ID{}) {
		return examine, next, true, nil
	}
	err = scan(v.r, prefix('x'), extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		if examine--; examine < 0 {
			done = false
			return false, nil
		}
		next = Place{Ino: Ino(number(k, 2)), End: int64(number(k, 10))}
		rec, err := decodeRecord(next.End, b)
		if err == nil {
			fn(next.Ino, rec)
		}
		return err == nil, err
	})
	return examine, next, done, err
}

// withoutDoomed removes doomed records, which need no repair.
func (v *Image) withoutDoomed(list []short) (kept []Short, err error) {
	var n Inode
	var cs cuts
	for _, s := range list {
		if s.Ino != n.Ino {
			if n, err = v.Stat(s.Ino); err != nil {
				return nil, err
			}
			if cs, err = loadCuts(v.r, &n); err != nil {
				return nil, err
			}
		}
		if cs.doomed(s.rec) {
			continue
		}
		m := extent.Map{s.Extent}
		if err := v.locate(m); err != nil {
			return nil, err
		}
		s.Extent = m[0]
		kept = append(kept, s.Short)
	}
	return kept, nil
}

// short is a Short with its whole record.
type short struct {
	Short
	rec record
}
