package placement

import (
	"cmp"
	"slices"

	"dfs/net/cluster"
)

// WithSharedRoomDivided returns v with the room of each file system divided among the peers that store on it, as evenly
// as their limits allow. It is for sums and promises. Policies do not use it, because one peer may take all the room.
func WithSharedRoomDivided(v cluster.View) cluster.View {
	type volumeShare struct {
		cluster.Volume
		peer *cluster.Peer
	}

	v.Peers = slices.Clone(v.Peers)
	byVolume := map[uint64][]volumeShare{}
	for i := range v.Peers {
		p := &v.Peers[i]
		for _, volume := range p.Volumes {
			if volume.ID != 0 && takesNewExtents(p) {
				byVolume[volume.ID] = append(byVolume[volume.ID], volumeShare{volume, p})
			}
		}
	}

	for _, shares := range byVolume {
		freeBytes := slices.MaxFunc(shares, func(a, b volumeShare) int { return cmp.Compare(a.Left, b.Left) }).Left
		// The smallest come first, so that the room which they cannot use goes to the larger ones.
		slices.SortStableFunc(shares, func(a, b volumeShare) int { return cmp.Compare(a.Room, b.Room) })
		for i, share := range shares {
			part := min(share.Room, freeBytes/int64(len(shares)-i))
			share.peer.Reserve += share.Room - part
			freeBytes -= part
		}
	}
	return v
}
