package check

import (
	"context"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
)

// The states of a replica or shard. Programs see these words in JSON.
const (
	OK          = "ok"
	Writing     = "writing" // it travels in the log
	Rotten      = "rotten"
	Missing     = "missing"
	Unreachable = "unreachable"
)

// UnsafeReasons says for each extent of m why it is less safe than the layout asks, or has "" for it. state gives the
// state of extent n at place k of its location, which UnsafeReasons may change from OK to Writing.
func (c Checker) UnsafeReasons(
	ctx context.Context, v *meta.StateView, layout placement.Layout, m extent.Map,
	state func(n, k int) *string,
) (reasons []string) {
	d := c.newDurabilityCheck(v)
	for n, e := range m {
		why := whyUnsafe(d.redundancy, layout, e, func(k int) bool {
			s := state(n, k)
			if !d.isInTransit(ctx, e, k) {
				return *s == OK || *s == Unreachable
			}
			if *s == OK {
				*s = Writing
			}
			return false
		})
		if why == "" && tooFewPeersAnswer(e, func(k int) bool { return *state(n, k) == OK }) {
			why = "depends on peers that do not answer"
		}
		if why == "" && d.lacksFarShard(ctx, e) {
			why = notFarYet
		}
		if e.Inline != "" && !d.inlineSafe(ctx, layout) {
			why = "is in the metadata, and too few peers confirm that they have it"
		}

		reasons = append(reasons, why)
	}
	return reasons
}

// isInTransit reports whether e is a logged extent that the peer at place k is not known to have, even in its log.
func (d *durabilityCheck) isInTransit(ctx context.Context, e extent.Extent, k int) bool {
	id := e.Location.Peers[k]
	if !d.Upkeep.Pool.AwaitsLoggedExtent(e.Span.Extent, id) {
		return false
	}
	if _, asked := d.hasLog[id]; !asked {
		d.hasLog[id] = d.awaitLogCopies(ctx, func(logs []cluster.PeerID) bool { return slices.Contains(logs, id) })
	}
	return !d.hasLog[id]
}

// StateOf describes some blocks of a replica, given its peer's answer or nil.
func StateOf(reply *upkeep.ExamineReply, span blockstore.Span) string {
	want := blockset.Of(span.First, span.Count)
	switch {
	case reply == nil:
		return Unreachable
	case len(want.Intersect(reply.Bad)) > 0:
		return Rotten
	case len(want.Minus(reply.Live)) > 0:
		return Missing
	}
	return OK
}
