package meta

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

func (s *Safety) addFar(j *placement.Judge, g placement.Goal, peers []cluster.PeerID, a Amount) {
	far := j.FarFor(g)
	if len(far) < len(j.Far()) {
		s.KeptNear.plus(a)
	}
	for _, id := range far {
		if slices.Contains(peers, id) {
			continue
		}
		if s.Late == nil {
			s.Late = map[cluster.PeerID]Amount{}
		}
		sum := s.Late[id]
		sum.plus(a)
		s.Late[id] = sum
	}
}

// PlaceOfKey returns the place of a record of a map, if k is the key of one.
func PlaceOfKey(k string) (Place, bool) {
	if kindOfKey(k) != 'x' {
		return Place{}, false
	}
	return Place{Ino: Ino(number([]byte(k), 2)), End: int64(number([]byte(k), 10))}, true
}

// LateFor checks up to examine extents after a place. It returns those that wait for a far member, and the place to
// continue; done says that there are no more.
func (v *Image) LateFor(far cluster.PeerID, after Place, examine int) (late []Short, next Place, done bool, err error) {
	j, err := v.Judge()
	if err != nil {
		return nil, after, false, err
	}
	var found []short
	_, next, done, err = v.eachRecord(after, examine, func(ino Ino, rec record) {
		peers := rec.Location.Peers
		if !rec.striped() && !slices.Contains(peers, far) && slices.Contains(j.FarFor(rec.goal), far) {
			found = append(found, short{Short{ino, rec.Extent, rec.goal, j.Verdict(rec.goal, peers)}, rec})
		}
	})
	if err != nil {
		return nil, after, false, err
	}
	late, err = v.withoutDoomed(found)
	return late, next, done, err
}
