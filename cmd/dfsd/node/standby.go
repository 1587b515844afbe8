package node

import (
	"dfs/cluster/level"
	"dfs/net/cluster"
)

// mayStandBy implements raft.IdlePolicy.Standby. Pins and watchers must follow each change within a second.
func (c cyclicDependencyProxy) mayStandBy() (may, eager bool) {
	n := c.node
	pins, pending := n.CachePinService.Pins.Counts()
	return pending == 0 && n.started.Load() && n.store.Machine.Level() >= level.Programs && n.roster.IsDispensable(),
		pins > 0 || n.IsWatched() || n.mounted.Echoes()
}

// setStandby passes the log's decision on to the timers and to gossip.
func (c cyclicDependencyProxy) setStandby(on bool) {
	c.node.standby.Set(on)
	c.node.presence.Gossip.SetStandby(on)
}

// linkOnStandby reports whether either end of the link to a peer is on standby.
func (c cyclicDependencyProxy) linkOnStandby(id cluster.PeerID) bool {
	return c.node.standby.On() || c.node.presence.Gossip.OnStandby(id)
}
