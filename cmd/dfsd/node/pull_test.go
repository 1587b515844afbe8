package node

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
)

func TestPeerPullsExtentOnRequest(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		data := testBlocks(1024)
		note := blockstore.ExtentOwner{Ino: 7, Off: 512, Session: a.session.ID.Load(), Time: 9}
		pieces, err := b.pool.Write(t.Context(), data, note, placement.Layout{Copies: 1, Policy: placement.LocalFirst})
		must(t, err)
		piece := pieces[0]

		must(t, a.upkeep.AskToPull(t.Context(), c.id.ID(),
			pool.CopyRequest{Span: piece.Span, Note: note, From: piece.Location}))
		must(t, a.pool.Verify(t.Context(), piece.Span, piece.Location, c.id.ID()))
		if got, _, err := c.upkeep.Blocks.OwnerOf(t.Context(), piece.Span.Extent); err != nil || got != note {
			t.Errorf("its note is %+v, %v", got, err)
		}
	})
}
