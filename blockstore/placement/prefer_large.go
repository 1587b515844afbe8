package placement

import (
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
)

// ignoresCapacity reports whether the policy may fill all other peers before it uses the largest ones.
func (n PolicyName) ignoresCapacity() bool { return n == LeastStored || n == LowestLatency }

// largePeerThreshold returns the room from which a peer must get one of the n replicas of a new extent, or 0 if no peer
// must. Such a peer has more room than the others can match. So each extent without a replica on it would shrink the
// drive by more than its own size. The slice eligible has the indexes of the eligible peers.
func (p *scoringPolicy) largePeerThreshold(v *cluster.View, eligible []int, n int, blocks uint32) int64 {
	bytes := int64(blocks) * blockstore.Size
	var sum, maxRoom int64
	for _, i := range eligible {
		r := Room(&v.Peers[i]) - v.Peers[i].InFlight
		sum += r
		maxRoom = max(maxRoom, r)
	}
	if p.Name.ignoresCapacity() || n < 2 || n >= len(eligible) || maxRoom+bytes <= sum/int64(n) {
		return 0
	}
	rooms := make([]int64, len(eligible))
	for k, i := range eligible {
		rooms[k] = Room(&v.Peers[i]) - v.Peers[i].InFlight
	}
	slices.Sort(rooms)
	return max(1, rooms[len(rooms)-n], min(maxRoom, bytesThatFit(rooms, n)-bytes+1))
}

// preferLarge returns the peers of class that have at least the given room, or class itself if there are none.
func preferLarge(v *cluster.View, class []int, minRoom int64) []int {
	small := func(i int) bool { return Room(&v.Peers[i])-v.Peers[i].InFlight < minRoom }
	if minRoom == 0 || !slices.ContainsFunc(class, func(i int) bool { return !small(i) }) {
		return class
	}
	return slices.DeleteFunc(class, small)
}
