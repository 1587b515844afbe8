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

func (c countingDaemon) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	c.calls.Add(1)
	return c.Daemon.Ask(ctx, a, fresh)
}

func (c countingDaemon) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	c.calls.Add(1)
	return c.Daemon.Propose(ctx, op)
}

func (c countingDaemon) ReportCapacity(ctx context.Context, w plane.Report) error {
	c.calls.Add(1)
	return c.Daemon.ReportCapacity(ctx, w)
}

// A worker without tasks leaves its daemon alone. It stays available, reports a change, and starts a task at once.
func TestIdleWorkerMakesNoDaemonCalls(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		h := l.hosts[0]
		h.stop()
		var calls atomic.Int64
		var gate atomic.Value
		gate.Store("")
		h.options = func(opts *Options) {
			opts.Daemon = countingDaemon{opts.Daemon, &calls}
			opts.Gate = func() string { return gate.Load().(string) }
		}
		h.start()

		for _, address := range []string{"host-a:1", "host-a:2"} {
			time.Sleep(sessionIdleTimeout + 10*time.Second)
			before := calls.Load()
			time.Sleep(time.Minute)
			if n := calls.Load() - before; n != 0 {
				t.Errorf("%d calls in a minute without tasks", n)
			}

			gate.Store(address)
			h.worker.Changed()
			time.Sleep(time.Minute)
			r, _, err := h.daemon.Ask(t.Context(), plane.Ask{What: plane.AskWork}, false)
			if err != nil || !r.Reports[0].Available || r.Reports[0].Gate != address {
				t.Errorf("%+v, %v", r.Reports, err)
			}

			id := l.submit(sleepSpec(10 * time.Second)) // longer than a session without renewals
			time.Sleep(takeTimeout)
			if x := l.task(id); x.State != plane.TaskRunning {
				t.Errorf("after a rest: %v", x.State)
			}
			if x := l.waitForEnd(id); x.State != plane.TaskDone || x.Attempt != 1 {
				t.Errorf("%v, attempt %d: %s", x.State, x.Attempt, x.Error)
			}
		}
	})
}
