package roster

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/peer"
)

// Others returns the other members whose replicas count, and those that can be read now. A member that is being emptied
// can be read. Members that store nothing are in neither list.
func Others(v *cluster.View, id cluster.PeerID) (counting, available []cluster.PeerID) {
	for _, p := range v.Peers {
		if p.ID == id || p.NoStore {
			continue
		}
		if p.Counts() {
			counting = append(counting, p.ID)
		}
		if p.Available() {
			available = append(available, p.ID)
		}
	}
	return counting, available
}

// Storing returns the members that do not run with --no-store.
func (r *Roster) Storing() (ids []cluster.PeerID) {
	for _, p := range r.View().Peers {
		if !p.NoStore {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// A network may be broken between two peers only, or in one direction between them, while both hear a third. Then the
// third one relays what they send each other (net/peer). Meanwhile
//
//	a reader takes blocks from another replica (blockstore/pool);
//	a recall goes by way of a third peer;
//	a leader that does not reach a member hands over to a peer that reaches more members without a relay.

// LacksDirectLink reports whether this peer reaches another one not at all, or only by way of a third one.
func LacksDirectLink(net *peer.Net, id cluster.PeerID) bool {
	return net.IsSilent(id) || net.IsRelayed(id)
}

// IsResponsive reports whether net has a link to a peer that is not silent.
func IsResponsive(net *peer.Net, id cluster.PeerID) bool {
	return slices.ContainsFunc(net.Links(), func(l peer.LinkState) bool { return l.Peer == id && l.Up }) &&
		!net.IsSilent(id)
}

// OthersAcceptData reports whether another member than id is present and accepts data.
func OthersAcceptData(v *cluster.View, id cluster.PeerID) bool {
	return slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool { return p.ID != id && p.Counts() && p.Available() })
}

// StateOf returns the state of a member for people: the one in the log if there is one, otherwise this peer's belief.
func StateOf(p cluster.Peer) cluster.State {
	if p.State != cluster.Alive {
		return p.State
	}
	return p.Seen
}
