package worker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// slowDaemon answers renewals late. From the second slow one on it prolongs the session.
type slowDaemon struct {
	link.Daemon
	renewDelay, slowRenewals atomic.Int64
}

func (d *slowDaemon) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	renew, is := op.(*plane.Renew)
	takes := time.Duration(d.renewDelay.Load())
	if !is || takes == 0 {
		return d.Daemon.Propose(ctx, op)
	}
	if d.slowRenewals.Add(1) > 1 {
		op = &plane.Prolong{Session: renew.Sessions[0], TTL: int64(3 * sessionTTL)}
	}
	res, err := d.Daemon.Propose(ctx, op)
	if !clock.Sleep(ctx, takes) {
		return plane.Result{}, fault.Timeout
	}
	return res, err
}

func sleepOnceSpec(d time.Duration) plane.Spec {
	s := sleepSpec(d)
	s.Once = true
	return s
}

// Renewals suddenly take so long that the worker cannot know whether its session lasts.
func TestSlowRenewalsFailNoTask(t *testing.T) {
	for takes, attempts := range map[time.Duration]uint64{2500 * time.Millisecond: 1, 5500 * time.Millisecond: 2} {
		inVirtualTime(t, func(t *testing.T) {
			l := startCluster(t, 1)
			h := l.hosts[0]
			d := &slowDaemon{Daemon: h.daemon}
			kill := time.AfterFunc(time.Hour, func() { t.Error("the kernel kills the sidecar") })
			defer kill.Stop()
			h.stop()
			h.options = func(opts *Options) {
				opts.Daemon = d
				opts.Deadline = func(after time.Duration) {
					kill.Stop()
					if after > 0 {
						kill.Reset(after)
					}
				}
			}
			h.start()

			id := l.submit(sleepOnceSpec(time.Minute), sleepSpec(time.Minute))
			time.Sleep(5 * time.Second)
			d.renewDelay.Store(int64(takes))
			for i, want := range []uint64{1, attempts} {
				if x := l.waitForEnd(id + uint64(i)); x.State != plane.TaskDone || x.Attempt != want {
					t.Errorf("renewals of %v, once %v: %v in attempt %d", takes, x.Once, x.State, x.Attempt)
				}
			}
		})
	}
}

// The program of a task that has failed with its session does not continue, and ends even without an answer.
func TestLostTaskNeverContinues(t *testing.T) {
	for _, returns := range []bool{true, false} {
		inVirtualTime(t, func(t *testing.T) {
			l := startCluster(t, 1)
			h := l.hosts[0]
			id := l.submit(sleepOnceSpec(time.Hour))
			time.Sleep(5 * time.Second)

			h.daemon.Cut(true)
			time.Sleep(freezeMargin + renewInterval)
			l.tracker.setRunning(id, "nobody", true) // fails the test if the program runs from now on
			time.Sleep(sessionTTL)
			h.daemon.Cut(!returns)
			time.Sleep(frozenWaitMax)

			if x := l.task(id); x.State != plane.TaskFailed || x.Attempt != 1 || h.worker.cpuTime() != 0 {
				t.Errorf("%v in attempt %d; CPU time of programs: %v", x.State, x.Attempt, h.worker.cpuTime())
			}
			h.daemon.Cut(false)
		})
	}
}
