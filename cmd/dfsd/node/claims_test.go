package node

import (
	"path/filepath"
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/state"
)

// A power cut takes an extent from a peer before the extent's commit is logged. The peer gets the extent back from the
// others, even if it was away until its session had ended.
func TestExtentLostBeforeItsCommitIsRestored(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.waitUntil("both take bytes", func() bool {
			v := a.roster.View()
			return len(v.Peers) == 2 && v.Peers[0].Available() && v.Peers[1].Available()
		})

		a.writeFile("before", testBlocks(2))
		b.waitUntil("it has synced, and so has looked through what it had at its start",
			func() bool { return b.upkeep.SyncedIndex.Load() > 0 })

		pieces, commit := a.placeFile("f", placement.Layout{Copies: 2})
		span := pieces[0].Span
		if len(pieces[0].Location.Peers) != 2 {
			t.Fatalf("it is on %v", pieces[0].Location.Peers)
		}

		must(t, b.upkeep.Blocks.Delete(t.Context(), span))
		_, err := a.store.Propose(t.Context(), state.EndSession{Session: b.session.ID.Load()})
		must(t, err)
		commit()

		b.waitUntil("it has the file again", func() bool {
			live, err := b.upkeep.Blocks.Live(t.Context(), span.Extent)
			return err == nil && live.Len() == span.Count
		})
		a.waitUntil("all is on disk", a.isDurable)
	})
}
