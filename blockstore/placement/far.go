package placement

import (
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
)

// Far peers (cluster.View.Far). The near peers store data as if there were none, and no policy chooses one. Each far
// peer gets a further replica later, unless the layout keeps the data from it.

func copiesLater(p cluster.Peer) bool { return p.CopyLater > 0 }

// WithoutFar returns v without its far peers. The result may share its peers with v.
func WithoutFar(v cluster.View) cluster.View {
	if i := slices.IndexFunc(v.Peers, copiesLater); i >= 0 && v.Far(v.Peers[i].ID) {
		v.Peers = slices.DeleteFunc(slices.Clone(v.Peers), copiesLater)
	}
	return v
}

// TreatFarAsNear returns v so that policies may choose far peers, too.
func TreatFarAsNear(v cluster.View) cluster.View {
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		v.Peers[i].CopyLater = 0
	}
	return v
}

// CanTake reports whether a peer, near or far, is present and has room for an extent.
func CanTake(p *cluster.Peer, blocks uint32) bool {
	return p != nil && whyIneligible(p, blocks, 1, nil) == ""
}

// KeepsOwnReplica reports whether this peer is far, and should keep a replica of an extent that it writes. Otherwise
// the bytes would cross its line again.
func KeepsOwnReplica(v cluster.View, layout Layout, blocks uint32) bool {
	return v.Far(v.Self) && CanTake(v.Find(v.Self), blocks) &&
		slices.Contains(RedundancyCheckerFor(v).FarMembersFor(layout.Goal()), v.Self)
}

// FarMembers returns the far members, also the absent ones. The caller must not change the list.
func (c *RedundancyChecker) FarMembers() []cluster.PeerID { return c.farPeers }

// FarMembersFor returns FarMembers, or nothing if the goal keeps data from the far members: it asks for one copy or for
// one zone. They get no place in a stripe either; see ExtentLocation.Far.
func (c *RedundancyChecker) FarMembersFor(goal RedundancyGoal) []cluster.PeerID {
	if goal.Parity > 0 || goal.Copies == 1 || (goal.Zones == 1 && !c.NeedsFar(goal)) {
		return nil
	}
	return c.farPeers
}

// NeedsFar reports whether the near members are too few for the replicas of a goal, so that far ones stand in.
func (c *RedundancyChecker) NeedsFar(goal RedundancyGoal) bool {
	return len(c.farPeers) > 0 &&
		len(c.awaitedMembers) < TargetCopies(Layout{Copies: goal.Copies}, len(c.awaitedMembers)+len(c.farPeers))
}

// FarAmong returns those of the peers that are far, and should have data with a goal.
func (c *RedundancyChecker) FarAmong(goal RedundancyGoal, peers []cluster.PeerID) (far []cluster.PeerID) {
	for _, id := range c.FarMembersFor(goal) {
		if slices.Contains(peers, id) {
			far = append(far, id)
		}
	}
	return far
}

// MayStayNear reports whether a goal of replicas keeps data from far members, if the near ones are enough.
func (g RedundancyGoal) MayStayNear() bool { return g.Copies == 1 || g.Zones == 1 }

// HasFarCopy reports whether a peer has a shard as a part of the far copy of its stripe.
func (l ExtentLocation) HasFarCopy(shard blockstore.ID, peer cluster.PeerID) bool {
	return ShardNumber(shard) < int(l.Data) && slices.Contains(l.Far, peer)
}
