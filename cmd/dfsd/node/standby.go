package node

import (
	"dfs/cluster/level"
	"dfs/net/cluster"
)

// mayStandBy implements raft.IdlePolicy.Standby. Pins and watchers must follow each change within a second.
func (l lateBinding) mayStandBy() (may, eager bool) {
	n := l.node
	pins, pending := n.Pinner.Pins.Counts()
	return pending == 0 && n.started.Load() && n.store.Machine.Level() >= level.Programs && n.roster.IsDispensable(),
		pins > 0 || n.IsWatched() || n.mounted.Echoes()
}

// setStandby passes the log's decision on to the timers and to gossip.
func (l lateBinding) setStandby(on bool) {
	l.node.standby.Set(on)
	l.node.presence.Gossip.SetStandby(on)
}

// linkOnStandby reports whether either end of the link to a peer is on standby.
func (l lateBinding) linkOnStandby(id cluster.PeerID) bool {
	return l.node.standby.On() || l.node.presence.Gossip.OnStandby(id)
}
