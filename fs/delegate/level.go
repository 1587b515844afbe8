package delegate

import (
	"dfs/cluster/level"
	"dfs/cluster/state"
)

var _ level.FormatLevelSource = (*Manager)(nil)

// Level returns a format level that the cluster has certainly reached.
func (m *Manager) Level() uint32 {
	if m.level.Load() < level.Newest {
		r, _ := m.metadata.Newest()
		defer r.Close()
		if current, err := state.NewView(r).Level(); err == nil {
			m.level.Store(current)
		}
	}
	return m.level.Load()
}
