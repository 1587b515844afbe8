package planehost

import "dfs/sched/plane/link"

// Mount is the part of drive.Mount that tells whether an outage has harmed programs.
type Mount interface {
	Failures() uint64
	HasRecovered() bool
	UnsettledFiles() []uint64
}

var _ link.MountWatcher = (*SidecarBackend)(nil)

// MountHealth implements link.MountWatcher.
func (p *SidecarBackend) MountHealth(withFiles bool) link.MountHealth {
	health := link.MountHealth{Daemon: p.startedAt.UnixNano(), Serves: p.Mount.HasRecovered()}
	if withFiles {
		health.Unflushed = p.Mount.UnsettledFiles()
	}
	health.Failures = p.Mount.Failures() // last, so that it counts a flush that has just ended
	return health
}
