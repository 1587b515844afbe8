package delegate

import (
	"context"

	"dfs/fs/meta"
)

// EndAll exports endDelegations for tests.
func (m *Manager) EndAll(ctx context.Context, inos []meta.Ino) error {
	return m.endDelegations(ctx, inos)
}

// ClearBackoff lets the mount acquire directories that others have just recalled.
func (m *Manager) ClearBackoff() {
	m.lock()
	defer m.mu.Unlock()
	m.acquirePlanner.backoff = nil
}

// SetDelegatedMax changes Options.DelegatedMax before Run.
func (m *Manager) SetDelegatedMax(count int) { m.opts.DelegatedMax = count }

func (m *Manager) CountDelegatedIn(dir meta.Ino) int { return m.countDelegatedIn(dir) }
