package placement

import (
	"slices"

	"dfs/net/cluster"
)

// ExcludeMaintenance returns v so that no policy chooses a peer in maintenance. It is for data that is rewritten only
// to save space or time, and can wait. Writes and repair use such a peer if the data would otherwise be less safe.
func ExcludeMaintenance(v cluster.View) cluster.View {
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		if p := &v.Peers[i]; p.InMaintenance && p.State == cluster.Alive {
			p.State = cluster.Maintenance
		}
	}
	return v
}
