package placement

import (
	"slices"

	"dfs/blockstore"
	"dfs/net/cluster"
)

// Reasons why a peer is not eligible; they appear in PeerEvaluation.Filter.
const (
	FilterAvoid       = "avoided: has it already, or just failed"
	FilterDead        = "not alive"
	FilterDraining    = "draining"
	FilterMaintenance = "in maintenance"
	FilterLost        = "lost"
	FilterErrors      = "too many failed requests"
	FilterFar         = "is replicated to asynchronously"
	FilterNone        = "offers no space"
	FilterFull        = "not enough free space above its reserve"
)

// ErrorsMax is the default of Options.MaxErrors.
const ErrorsMax = 0.5

// whyIneligible returns the reason why peer cannot take an extent of blocks, or "" if it can. A suspect peer can: one
// lost probe is no failure, and policies choose it only when there are not enough others.
func whyIneligible(peer *cluster.Peer, blocks uint32, maxErrors float64, avoid []cluster.PeerID) string {
	switch {
	case slices.Contains(avoid, peer.ID):
		return FilterAvoid
	case peer.State == cluster.Lost:
		return FilterLost
	case peer.State == cluster.Maintenance:
		return FilterMaintenance
	case peer.State == cluster.Draining:
		return FilterDraining
	case peer.State == cluster.Dead, peer.Seen != cluster.Alive && peer.Seen != cluster.Suspect:
		return FilterDead
	case peer.Errors > maxErrors:
		return FilterErrors
	case peer.NoStore, peer.Capacity <= 0:
		return FilterNone
	case peer.Stored+peer.InFlight+int64(blocks)*blockstore.Size+peer.Reserve > peer.Capacity:
		return FilterFull
	}
	return ""
}
