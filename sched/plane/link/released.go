package link

import (
	"context"

	"dfs/sched/plane"
)

// Log is the Daemon of release 0.1.0, for programs that pass one to control.New.
type Log interface {
	State

	// Tell is Daemon.ReportCapacity.
	Tell(ctx context.Context, w plane.Worker) error
}

var _ Log = (*Remote)(nil)

// Tell implements Log.
func (r *Remote) Tell(ctx context.Context, w plane.Worker) error {
	return r.ReportCapacity(ctx, w.Report())
}
