// Package check decides whether files are durable, and finds those that cannot be read.
//
// Both cover the bytes that only snapshots and the trash still hold (history.go).
package check

import (
	"context"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/roster"
	"dfs/fs/drive"
	"dfs/fs/extent"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Checker is the part of a peer that the checks need.
type Checker struct {
	Store   *drive.MetaStore
	Roster  *roster.Roster
	Upkeep  *upkeep.StoreMaintainer
	Logs    *drive.LogReplicaWaiter
	CatchUp func(context.Context) // waits until the state has the changes that have returned on other machines
}

// ReplicaFilter hides the replicas of former members. A map goes on naming a member that has left, even if nothing is
// missing.
type ReplicaFilter struct {
	members    cluster.View
	redundancy *placement.RedundancyChecker
}

// NewReplicaFilter returns the filter for these members.
func NewReplicaFilter(members cluster.View) *ReplicaFilter {
	return &ReplicaFilter{members, placement.RedundancyCheckerFor(members).WithAbsent()}
}

// WithoutReplaced returns e without the replicas of former members, if the near members have as many as layout asks of
// them. As in repair, a far copy replaces no near one: it comes later, and for a version never.
func (f *ReplicaFilter) WithoutReplaced(e extent.Extent, layout placement.Layout) extent.Extent {
	if e.Location.IsStriped() {
		return e
	}

	var current []cluster.PeerID
	near := 0
	for _, id := range e.Location.Peers {
		if f.members.Find(id) == nil {
			continue
		}
		current = append(current, id)
		if !slices.Contains(f.redundancy.FarMembers(), id) {
			near++
		}
	}

	if near >= f.redundancy.TargetCopies(layout) {
		e.Location.Peers = current
	}
	return e
}

// CountStoring counts the members that do not run with --no-store.
func CountStoring(v *cluster.View) (n int) {
	for i := range v.Peers {
		if !v.Peers[i].NoStore {
			n++
		}
	}
	return n
}

// UnverifiedDisk names a member with a disk that may have changed, and that no scrub has read since, or returns "".
func UnverifiedDisk(members cluster.View, hints map[cluster.PeerID]roster.GossipedPeerStatus) string {
	for _, p := range members.Peers {
		if h := hints[p.ID]; p.Seen != cluster.Dead && h.Unverified {
			return h.ScrubLeft.Describe(p.Name)
		}
	}
	return ""
}

// ignoreNotExist ignores the error for a name that was removed while it was being examined.
func ignoreNotExist(err error) error {
	if fault.KindOf(err) == fault.NotExist {
		return nil
	}
	return err
}
