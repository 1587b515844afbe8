package worker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/sched/plane"
)

func TestOnlyReloadHonoursGraceOfTask(t *testing.T) {
	for _, c := range []struct {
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
			l := startCluster(t, 1)
			h := l.hosts[0]
			env := plane.RunOptions{Grace: c.grace}.Variables(nil)
			id := l.submit(plane.Spec{Name: "linger", Estimate: int64(day), Env: env})
			time.Sleep(5 * time.Second)

			begun := time.Now()
			if c.reloads {
				if jobs := h.worker.PauseTaking(); !slices.Equal(jobs, []string{fmt.Sprint(id, " (linger)")}) {
					t.Errorf("the jobs are %q", jobs)
				}
				h.worker.StopForReload(t.Context())
			}
			h.stop()
			if took := time.Since(begun).Round(time.Second); took != c.want {
				t.Errorf("%+v: the program had %v", c, took)
			}

			h.start()
			time.Sleep(2 * time.Second)
			l.checkRunningAttempt(id, 2)
			if lost := l.task(id).Lost; lost != 0 {
				t.Errorf("%d attempts count as lost", lost)
			}
		})
	}
}

func TestPauseLetsJobsFinishAndExpires(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		w := l.hosts[0].worker
		first := l.submit(sleepSpec(time.Minute))
		time.Sleep(5 * time.Second)

		w.PauseTaking()
		second := l.submit(sleepSpec(day))
		for len(w.PauseTaking()) > 0 {
			time.Sleep(time.Second)
		}
		l.checkState(first, plane.TaskDone)
		l.checkState(second, plane.TaskPending)

		time.Sleep(pauseLength + 2*time.Second)
		l.checkRunningAttempt(second, 1)
	})
}
