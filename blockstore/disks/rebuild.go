package disks

import (
	"time"

	"dfs/blockstore/segment"
)

// rebuildProgress is the last report of a disk whose index is being rebuilt.
type rebuildProgress struct {
	segment.ReplayProgress
	reportedAt time.Time
}

// onReplay is segment.Options.OnReplay for a further disk. The rebuild stops if the disk is no longer needed.
func (s *Store) onReplay(m *memberDisk, p segment.ReplayProgress) bool {
	s.mu.Lock()
	m.rebuild = &rebuildProgress{p, s.opts.Now()}
	dropped := m.removedFromList
	s.mu.Unlock()
	if dropped || s.closing.Load() {
		return false
	}
	if report := s.opts.First.OnReplay; report != nil && !s.opened.Load() { // Open waits for this disk
		return report(p)
	}
	return true
}

// isRebuildingLocked reports whether the index of a disk is being rebuilt. A disk that hangs meanwhile is missing.
func (s *Store) isRebuildingLocked(m *memberDisk) bool {
	return m.rebuild != nil && s.opts.Now().Sub(m.rebuild.reportedAt) < loseAfterChecks*checkInterval
}

// ProblemText is Describe for this disk, under a path that may be shortened.
func (i DiskInfo) ProblemText(path string) string {
	if i.Rebuilds {
		return "disk " + path + ": " + i.Problem
	}
	if i.Copied {
		return "disk " + path + " is another file system, and waits for dfsctl disk add"
	}
	return Describe(path, i.State)
}
