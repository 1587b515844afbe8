package placement

import (
	"math"
	"slices"

	"dfs/net/cluster"
)

// WholeAllowance is an overdraft that only the allowances of the peers limit.
const WholeAllowance = math.MaxInt64

// WithOverdraft returns v as a save sees it, for which each peer may go into debt by up to overdraftBytes of its
// allowance.
func WithOverdraft(v cluster.View, overdraftBytes int64) cluster.View {
	if overdraftBytes <= 0 {
		return v
	}
	v.Peers = slices.Clone(v.Peers)
	for i := range v.Peers {
		v.Peers[i].Reserve -= min(overdraftBytes, v.Peers[i].Allowance)
	}
	return v
}
