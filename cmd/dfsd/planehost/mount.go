package planehost

import (
	"context"
	"net"
	"time"

	"dfs/cluster/admin"
	"dfs/sched/plane/link"
)

// Mount is the part of drive.Mount that tells whether an outage has harmed the programs of tasks.
type Mount interface {
	NoteSidecar(process uint32) (end func())
	Failures() uint64
	HasRecovered() bool
	UnsettledFiles() []uint64
	LogWriteBack(ctx context.Context, age time.Duration, processes []uint32) error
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

// LogWriteBack implements link.MountWatcher.
func (p *SidecarBackend) LogWriteBack(ctx context.Context, age time.Duration, processes []uint32) error {
	return p.Mount.LogWriteBack(ctx, age, processes)
}

// TasksByProcess returns the IDs of this machine's running tasks, by the sidecar's children that work for them.
func (p *SidecarBackend) TasksByProcess(ctx context.Context) (map[uint32]uint64, error) {
	var answer link.TaskProcesses
	err := p.sidecar.Ask(ctx, link.TaskProcessesVerb, struct{}{}, &answer)
	return answer.TaskByProcess, err
}

type clientProcessKey struct{}

// withClientProcess adds the process at the other end of a connection to the context of its requests.
func withClientProcess(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientProcessKey{}, admin.ProcessOf(c))
}

// noteSidecar tells the mount of the process that follows the changes. A sidecar does that as long as it lives, so the
// mount forgets its number before another process can get it.
func (p *SidecarBackend) noteSidecar(ctx context.Context) (end func()) {
	process, _ := ctx.Value(clientProcessKey{}).(uint32)
	if process == 0 {
		return func() {}
	}
	return p.Mount.NoteSidecar(process)
}
