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

// WithoutReplaced returns e without the replicas of former members, if members have as many as layout wants. The map
// goes on naming a member that has left, but nothing is missing then.
func WithoutReplaced(e extent.Extent, layout placement.Layout, v *cluster.View) extent.Extent {
	current := slices.DeleteFunc(slices.Clone(e.Location.Peers), func(id cluster.PeerID) bool {
		return v.Find(id) == nil
	})
	if !e.Location.IsStriped() && len(current) >= placement.TargetCopies(layout, CountStoring(v)) {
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
