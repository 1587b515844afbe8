package writeback

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

// earlierMark returns the earlier of two restart marks, and ignores one that is 0. A restart mark
// (vfs.PeerExtentSyncer.RestartMark) is a timestamp from before some extents were stored. It tells a sync which peers
// have restarted since.
func earlierMark(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// SyncOutcome is the result of a sync. Failed lists the peers that did not sync. Restarted lists the peers that have
// restarted since they got the bytes; such a peer reports success even if it has lost the bytes.
type SyncOutcome struct {
	Failed, Restarted []cluster.PeerID
}

// AllSynced reports whether all peers certainly have all bytes.
func (o SyncOutcome) AllSynced() bool { return len(o.Failed)+len(o.Restarted) == 0 }

// covers reports whether at least one peer of l has certainly synced its extents.
func (o SyncOutcome) covers(l placement.ExtentLocation) bool {
	return slices.ContainsFunc(l.Peers, func(p cluster.PeerID) bool {
		return !slices.Contains(o.Failed, p) && !slices.Contains(o.Restarted, p)
	})
}

// With returns one action that syncs the extents of both s and other.
func (s SyncExtents) With(other SyncExtents) SyncExtents {
	sum := SyncExtents{slices.Clone(s.Locations), earlierMark(s.RestartMark, other.RestartMark)}
	for _, l := range other.Locations {
		sum.Locations = appendLocation(sum.Locations, l)
	}
	return sum
}

// AppendLocations adds the locations of extents to the given list, without duplicates. It leaves out erasure-coded
// extents and bytes that are stored in the inode, because both are on disk once they are committed.
func AppendLocations(list []placement.ExtentLocation, extents ...extent.Extent) []placement.ExtentLocation {
	for _, e := range extents {
		if !e.Location.IsStriped() && e.Inline == "" {
			list = appendLocation(list, e.Location)
		}
	}
	return list
}

// appendLocation adds l to the list, unless the list has a location with the same peers.
func appendLocation(list []placement.ExtentLocation, l placement.ExtentLocation) []placement.ExtentLocation {
	if slices.ContainsFunc(list, func(o placement.ExtentLocation) bool { return slices.Equal(o.Peers, l.Peers) }) {
		return list
	}
	return append(list, l)
}
