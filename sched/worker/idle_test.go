package worker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// countingDaemon counts the calls of a worker to its daemon.
type countingDaemon struct {
	link.Daemon
	calls *atomic.Int64
}

func (d countingDaemon) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	d.calls.Add(1)
	return d.Daemon.Ask(ctx, a, fresh)
}

func (d countingDaemon) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	d.calls.Add(1)
	return d.Daemon.Propose(ctx, op)
}

func (d countingDaemon) ReportCapacity(ctx context.Context, report plane.Report) error {
	d.calls.Add(1)
	return d.Daemon.ReportCapacity(ctx, report)
}

// A worker without tasks makes no calls to its daemon. It stays available, reports a change, and starts a task at once.
func TestIdleWorkerMakesNoDaemonCalls(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		host := sim.hosts[0]
		host.stop()
		var calls atomic.Int64
		var gate atomic.Value
		gate.Store("")
		host.adjustOptions = func(opts *Options) {
			opts.Daemon = countingDaemon{opts.Daemon, &calls}
			opts.Gate = func() string { return gate.Load().(string) }
		}
		host.start()

		for _, address := range []string{"host-a:1", "host-a:2"} {
			time.Sleep(sessionIdleTimeout + 10*time.Second)
			before := calls.Load()
			time.Sleep(time.Minute)
			if n := calls.Load() - before; n != 0 {
				t.Errorf("%d calls in a minute without tasks", n)
			}

			gate.Store(address)
			host.worker.Changed()
			time.Sleep(time.Minute)
			r, _, err := host.daemon.Ask(t.Context(), plane.Ask{What: plane.AskWork}, false)
			if err != nil || !r.Reports[0].Available || r.Reports[0].Gate != address {
				t.Errorf("%+v, %v", r.Reports, err)
			}

			id := sim.submit(sleepSpec(10 * time.Second)) // longer than a session without renewals
			time.Sleep(takeTimeout)
			if task := sim.task(id); task.State != plane.TaskRunning {
				t.Errorf("after a rest: %v", task.State)
			}
			if task := sim.waitForEnd(id); task.State != plane.TaskDone || task.Attempt != 1 {
				t.Errorf("%v, attempt %d: %s", task.State, task.Attempt, task.Error)
			}
		}
	})
}
