package worker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

func TestSuccessWaitsForWriteBackTrees(t *testing.T) {
	for _, tc := range []struct {
		answer error
		want   plane.TaskState
	}{
		{nil, plane.TaskDone},
		{fault.Conflict, plane.TaskFailed},
	} {
		inVirtualTime(t, func(t *testing.T) {
			var answered atomic.Bool
			sim := startCluster(t, 1)
			host := sim.hosts[0]
			host.stop()
			host.mount = "/dfs"
			host.adjustOptions = func(opts *Options) {
				opts.LogWriteBack = func(context.Context, time.Duration, []uint32) error {
					if !answered.Load() {
						return fault.Busy
					}
					return tc.answer
				}
			}
			host.start()

			id := sim.submit(sleepSpec(time.Second))
			time.Sleep(time.Minute)
			sim.checkState(id, plane.TaskRunning)

			answered.Store(true)
			time.Sleep(time.Minute)
			sim.checkState(id, tc.want)
		})
	}
}
