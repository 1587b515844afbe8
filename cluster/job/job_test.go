package job

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
)

// runnerFixture is a runner whose surroundings a test sets.
type runnerFixture struct {
	Runner
	index   atomic.Uint64
	serving atomic.Bool
	logged  bytes.Buffer
	stop    func() // returns when the runner has ended
}

// startRunner runs jobs on a peer that serves and does not lead.
func startRunner(t *testing.T, jobs ...Job) *runnerFixture {
	f := &runnerFixture{}
	f.Index = f.index.Load
	f.Serving = f.serving.Load
	f.Log = slog.New(slog.NewTextHandler(&f.logged, nil))
	f.index.Store(1)
	f.serving.Store(true)

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		f.Run(ctx, jobs...)
	}()
	f.stop = func() { cancel(); <-ended }
	t.Cleanup(f.stop)
	return f
}

// advanceMinute lets a minute pass on the clock of the bubble.
func advanceMinute() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

func TestJobRunsOnlyWhenItsConditionsHold(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		jobs := []Job{
			{Name: "plain"},
			{Name: "early", Early: true},
			{Name: "change", OnChange: true},
			{Name: "peer", EveryPeer: true},
		}
		ran := make([]atomic.Bool, len(jobs))
		for i := range jobs {
			jobs[i].Every = time.Second
			jobs[i].Step = func(context.Context) (StepResult, error) { ran[i].Store(true); return Done, nil }
		}

		runner := startRunner(t, jobs...)

		expectJobsRun := func(step, want string) {
			t.Helper()
			advanceMinute()
			var got []string
			for i, j := range jobs {
				if ran[i].Swap(false) {
					got = append(got, j.Name)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: %v ran, want %s", step, got, want)
			}
		}

		expectJobsRun("a follower", "peer")
		runner.serving.Store(false)
		runner.SetLeading(true)
		expectJobsRun("a leader that starts", "early peer")
		runner.serving.Store(true)
		expectJobsRun("it serves", "plain early change peer")
		expectJobsRun("the log stands still", "plain early peer")
		runner.index.Store(2)
		expectJobsRun("the log has moved", "plain early change peer")
		runner.SetLeading(true)
		expectJobsRun("another term", "plain early change peer")
		runner.index.Store(0)
		expectJobsRun("it has no state", "peer")
	})
}

func TestStepIsCanceledWhenTermEnds(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var beginCalls, running atomic.Int32
		runner := startRunner(t, Job{
			Every: time.Second,
			Begin: func() { beginCalls.Add(1) },
			Step: func(ctx context.Context) (StepResult, error) {
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return Retry, ctx.Err()
			},
		})

		for i, c := range []struct {
			leading             bool
			beginCalls, running int32
		}{{true, 1, 1}, {false, 1, 0}, {true, 2, 1}, {true, 3, 1}} {
			runner.SetLeading(c.leading)
			advanceMinute()
			if beginCalls.Load() != c.beginCalls || running.Load() != c.running {
				t.Errorf("term %d: begun %d times, %d steps run", i, beginCalls.Load(), running.Load())
			}
		}

		runner.stop()
		if running.Load() != 0 || runner.logged.Len() > 0 {
			t.Errorf("at the end %d steps run, and the log has %q", running.Load(), &runner.logged)
		}
	})
}

func TestStepResultSetsNextPause(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		results := []StepResult{Retry, Retry, Retry, Retry, More, Retry, Fruitless, Done}
		want := []int{2, 4, 8, 10, 2, 2, 9}
		var pauses []int
		var lastStepEnd time.Time
		runner := startRunner(t, Job{
			Every:    time.Millisecond,
			Pause:    2 * time.Second,
			PauseMax: 10 * time.Second,
			OnChange: true,
			Failure:  "it failed",
			Step: func(context.Context) (r StepResult, err error) {
				if !lastStepEnd.IsZero() {
					pauses = append(pauses, int(time.Since(lastStepEnd)/time.Second))
				}
				time.Sleep(time.Second)
				lastStepEnd = time.Now()
				if r, results = results[0], results[1:]; r == More {
					err = errors.New("the cause")
				}
				return r, err
			},
		})

		runner.SetLeading(true)
		advanceMinute()
		runner.stop()
		if !slices.Equal(pauses, want) {
			t.Errorf("pauses %v, want %v", pauses, want)
		}
		if text := runner.logged.String(); strings.Count(text, "it failed") != 1 ||
			!strings.Contains(text, "the cause") {
			t.Errorf("the log has %q", text)
		}
	})
}
