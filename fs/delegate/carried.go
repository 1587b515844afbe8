package delegate

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/meta"
)

// A small commit may carry its bytes (meta.Commit.Logged). If the log never applies it, neither the state nor a store
// has them, and its copy must read them here.

// CarriedExtent returns the extent of such a commit, or nil.
func (m *Manager) CarriedExtent(id blockstore.ID) *blockstore.Extent {
	m.lock()
	defer m.mu.Unlock()
	for _, extent := range m.carriedExtents {
		if extent.ID == id {
			return extent
		}
	}
	return nil
}

// exposeCommitBytes lets CarriedExtent find the bytes of the commits until end is called.
func (m *Manager) exposeCommitBytes(commits []meta.Commit) (end func()) {
	m.lock()
	defer m.mu.Unlock()
	for _, c := range commits {
		if c.Logged != nil {
			m.carriedExtents = append(m.carriedExtents, c.Logged)
		}
	}
	return func() {
		m.lock()
		defer m.mu.Unlock()
		for _, c := range commits { // by address, because another copy may need the same extent
			m.carriedExtents = slices.DeleteFunc(m.carriedExtents, func(x *blockstore.Extent) bool {
				return x == c.Logged
			})
		}
	}
}

// ExposeUnsentBytes lets CarriedExtent find the bytes of the commits in s until end is called.
func (m *Manager) ExposeUnsentBytes(s UnsealedFile) (end func()) {
	var commits []meta.Commit
	for _, change := range s.Changes {
		if c, is := change.Op.(meta.Commit); is {
			commits = append(commits, c)
		}
	}
	return m.exposeCommitBytes(commits)
}
