package node

import (
	"dfs/cluster"
	"dfs/cluster/admin"
)

// secrecy returns how this peer's disk is protected.
func (n *Node) secrecy() cluster.Secrecy {
	s := cluster.SecrecyReported
	if !n.cfg.Lock.IsZero() {
		s |= cluster.KeyLocked
	}
	if !n.upkeep.purger.clean.Load() {
		s |= cluster.PlainLeft
	}
	if n.data.stateTried.Load() && !n.state.disk.Encrypted() {
		s |= cluster.PlainState
	}
	return s
}

func privateKeyText(s cluster.Secrecy) string {
	switch {
	case s.Has(cluster.KeyLocked):
		return admin.KeyLocked
	case s.Has(cluster.SecrecyReported):
		return admin.KeyPlain
	}
	return ""
}
