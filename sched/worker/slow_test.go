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
	renew, isRenewal := op.(*plane.Renew)
	delay := time.Duration(d.renewDelay.Load())
	if !isRenewal || delay == 0 {
		return d.Daemon.Propose(ctx, op)
	}
	if d.slowRenewals.Add(1) > 1 {
		op = &plane.Prolong{Session: renew.Sessions[0], TTL: int64(3 * sessionTTL)}
	}
	res, err := d.Daemon.Propose(ctx, op)
	if !clock.Sleep(ctx, delay) {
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
	for delay, attempts := range map[time.Duration]uint64{2500 * time.Millisecond: 1, 5500 * time.Millisecond: 2} {
		inVirtualTime(t, func(t *testing.T) {
			sim := startCluster(t, 1)
			host := sim.hosts[0]
			daemon := &slowDaemon{Daemon: host.daemon}
			killTimer := time.AfterFunc(time.Hour, func() { t.Error("the kernel kills the sidecar") })
			defer killTimer.Stop()
			host.stop()
			host.adjustOptions = func(opts *Options) {
				opts.Daemon = daemon
				opts.Deadline = func(after time.Duration) {
					killTimer.Stop()
					if after > 0 {
						killTimer.Reset(after)
					}
				}
			}
			host.start()

			id := sim.submit(sleepOnceSpec(time.Minute), sleepSpec(time.Minute))
			time.Sleep(5 * time.Second)
			daemon.renewDelay.Store(int64(delay))
			for i, want := range []uint64{1, attempts} {
				if task := sim.waitForEnd(id + uint64(i)); task.State != plane.TaskDone || task.Attempt != want {
					t.Errorf("renewals of %v, once %v: %v in attempt %d", delay, task.Once, task.State, task.Attempt)
				}
			}
		})
	}
}

// The program of a task that has failed with its session does not continue, and ends even without an answer.
func TestLostTaskNeverContinues(t *testing.T) {
	for _, reconnects := range []bool{true, false} {
		inVirtualTime(t, func(t *testing.T) {
			sim := startCluster(t, 1)
			host := sim.hosts[0]
			id := sim.submit(sleepOnceSpec(time.Hour))
			time.Sleep(5 * time.Second)

			host.daemon.Cut(true)
			time.Sleep(freezeMargin + renewInterval)
			sim.tracker.setRunning(id, "nobody", true) // fails the test if the program runs from now on
			time.Sleep(sessionTTL)
			host.daemon.Cut(!reconnects)
			time.Sleep(frozenWaitMax)

			if task := sim.task(id); task.State != plane.TaskFailed || task.Attempt != 1 || host.worker.cpuTime() != 0 {
				t.Errorf("%v in attempt %d; CPU time of programs: %v", task.State, task.Attempt, host.worker.cpuTime())
			}
			host.daemon.Cut(false)
		})
	}
}
