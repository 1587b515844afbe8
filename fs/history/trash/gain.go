package trash

import (
	"context"
	"maps"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// A store gets room only from segments that are worth a compaction, and the state does not know the segments. So the
// leader asks the full peers before it counts on a deletion.

// FreedSpaceEstimator returns the room that the deletion of spans would bring on a peer, and which of them have a part
// in it.
type FreedSpaceEstimator func(
	context.Context, cluster.PeerID, []blockstore.Span,
) (bytes int64, useful []bool, err error)

// afterCompaction returns the outcome of a trial with only the room that compaction would bring. All bytes count on a
// peer that has ample room, that gives no answer, or that would lose too many spans for one question.
func (c *evictionChooser) afterCompaction(ctx context.Context, f *meta.FreeingForecast) predictedFreedSpace {
	o := predictedFreedSpace{maps.Clone(f.Bytes), f.Missing}
	for _, p := range c.members.Peers {
		spans := f.Spans[p.ID]
		full := placement.IsRoomKnown(&p) && placement.Room(&p) < max(p.Capacity/lowSpaceDivisor, extentBytes)
		if c.estimateGain == nil || c.unresponsivePeers[p.ID] || !full || len(spans) == 0 {
			continue
		}

		var useful []bool
		bytes := f.Bytes[p.ID]
		if len(spans) <= meta.FreedSpansMax {
			gain, answer, err := c.estimateGain(ctx, p.ID, spans)
			c.unresponsivePeers[p.ID] = err != nil
			if err == nil {
				bytes = min(bytes, c.unmappedFreedBytes[p.ID]+gain)
				useful = answer
			}
		}
		o.freed[p.ID] = bytes
		for i, span := range spans {
			f.SetFreesNoSpace(span.Extent, p.ID, useful != nil && !useful[i])
		}
	}
	return o
}
