package delegate

import (
	"context"
	"maps"
	"slices"

	"dfs/fs/meta"
)

// GiveUpAll ends the delegations of all inodes that are not in use. It reports whether no delegation and no queued op
// is left.
func (m *Manager) GiveUpAll(ctx context.Context) (done bool) {
	m.lock()
	delegated := slices.Sorted(maps.Keys(m.delegations))
	m.mu.Unlock()
	for part := range slices.Chunk(delegated, meta.ListMax-1) {
		if inos := m.claimForEnding(part, true); len(inos) > 0 && m.endDelegations(ctx, inos) != nil {
			return false
		}
	}
	return m.Status() == Status{}
}
