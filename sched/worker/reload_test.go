package worker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/sched/plane"
)

func TestOnlyReloadHonoursGraceOfTask(t *testing.T) {
	for _, tc := range []struct {
		grace, want time.Duration
		reloads     bool
	}{
		{0, shutdownGrace, true},
		{time.Second, time.Second, true},
		{30 * time.Second, 30 * time.Second, true},
		{time.Hour, time.Minute, true},
		{30 * time.Second, shutdownGrace, false},
	} {
		inVirtualTime(t, func(t *testing.T) {
			sim := startCluster(t, 1)
			host := sim.hosts[0]
			env := plane.RunOptions{Grace: tc.grace}.Variables(nil)
			id := sim.submit(plane.Spec{Name: "linger", Estimate: int64(day), Env: env})
			time.Sleep(5 * time.Second)

			start := time.Now()
			if tc.reloads {
				if jobs := host.worker.PauseTaking(); !slices.Equal(jobs, []string{fmt.Sprint(id, " (linger)")}) {
					t.Errorf("the jobs are %q", jobs)
				}
				host.worker.StopForReload(t.Context())
			}
			host.stop()
			if took := time.Since(start).Round(time.Second); took != tc.want {
				t.Errorf("%+v: the program had %v", tc, took)
			}

			host.start()
			time.Sleep(2 * time.Second)
			sim.checkRunningAttempt(id, 2)
			if lost := sim.task(id).Lost; lost != 0 {
				t.Errorf("%d attempts count as lost", lost)
			}
		})
	}
}

func TestPauseLetsJobsFinishAndExpires(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		w := sim.hosts[0].worker
		first := sim.submit(sleepSpec(time.Minute))
		time.Sleep(5 * time.Second)

		w.PauseTaking()
		second := sim.submit(sleepSpec(day))
		for len(w.PauseTaking()) > 0 {
			time.Sleep(time.Second)
		}
		sim.checkState(first, plane.TaskDone)
		sim.checkState(second, plane.TaskPending)

		time.Sleep(pauseLength + 2*time.Second)
		sim.checkRunningAttempt(second, 1)
	})
}

// A reload at this point would lose the result, and the task would run again.
func TestPauseWaitsUntilResultIsInLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		host := sim.hosts[0]
		time.Sleep(2 * time.Second)
		id := sim.submit(sleepSpec(2 * time.Second))
		time.Sleep(time.Second)

		host.daemon.Cut(true)
		time.Sleep(2 * time.Second)
		if jobs := host.worker.PauseTaking(); len(jobs) != 1 {
			t.Errorf("the jobs are %q, although the log lacks the result", jobs)
		}

		host.daemon.Cut(false)
		for len(host.worker.PauseTaking()) > 0 {
			time.Sleep(time.Second)
		}
		sim.checkState(id, plane.TaskDone)
	})
}
