package delegate

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/clock"
	"dfs/fs/meta"
)

// No Reap ends the delegation of an inode in the trash. It would use up the room for delegations, and a restore would
// have to recall it. So this mount ends such delegations by itself, many in one op.

// trashedEvery is the time for which removed inodes are collected.
const trashedEvery = 250 * time.Millisecond

// endTrashed ends the delegations of inodes that have gone into the trash, until ctx ends.
func (m *Manager) endTrashed(ctx context.Context) {
	for clock.Await(ctx, m.ends.anyTrashed) && clock.Sleep(ctx, trashedEvery) {
		m.lock()
		inos := m.ends.trashed
		m.ends.trashed = nil
		m.mu.Unlock()
		for part := range slices.Chunk(inos, meta.ListMax-1) {
			if claimed := m.markEnding(part, false); len(claimed) > 0 {
				_ = m.endAll(ctx, claimed) // after an error they end when they are recalled
			}
		}
	}
}
