package node

import "dfs/net/cluster"

// mayStandBy implements raft.IdlePolicy.Standby. Pins and watchers must follow each change within a second.
func (c cyclicDependencyProxy) mayStandBy() (allowed, eager bool) {
	n := c.node
	pins, pendingFiles := n.CachePinService.Pins.Counts()
	allowed = pendingFiles == 0 && n.started.Load() && n.roster.IsDispensable()
	eager = pins > 0 || n.IsWatched() || n.mounted.Echoes()
	return allowed, eager
}

// setStandby passes the log's decision on to the timers and to gossip.
func (c cyclicDependencyProxy) setStandby(on bool) {
	c.node.standby.Set(on)
	c.node.statusGossiper.Gossip.SetStandby(on)
}

// linkOnStandby reports whether either end of the link to a peer is on standby.
func (c cyclicDependencyProxy) linkOnStandby(id cluster.PeerID) bool {
	return c.node.standby.On() || c.node.statusGossiper.Gossip.OnStandby(id)
}
