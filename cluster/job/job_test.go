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
	level   atomic.Uint32
	index   atomic.Uint64
	serving atomic.Bool
	logged  bytes.Buffer
	stop    func() // returns when the runner has ended
}

func (f *runnerFixture) Level() uint32 { return f.level.Load() }

// startRunner runs jobs on a peer that serves and does not lead.
func startRunner(t *testing.T, jobs ...Job) *runnerFixture {
	f := &runnerFixture{}
	f.Levels = f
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
			{Name: "level", Level: 2},
			{Name: "change", OnChange: true},
			{Name: "peer", EveryPeer: true},
		}
		ran := make([]atomic.Bool, len(jobs))
		for i := range jobs {
			jobs[i].Every = time.Second
			jobs[i].Step = func(context.Context) (StepResult, error) { ran[i].Store(true); return Done, nil }
		}

		p := startRunner(t, jobs...)

		expect := func(what, want string) {
			t.Helper()
			advanceMinute()
			var got []string
			for i, j := range jobs {
				if ran[i].Swap(false) {
					got = append(got, j.Name)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: %v ran, want %s", what, got, want)
			}
		}

		expect("a follower", "peer")
		p.serving.Store(false)
		p.SetLeading(true)
		expect("a leader that starts", "early peer")
		p.serving.Store(true)
		expect("it serves", "plain early change peer")
		p.level.Store(2)
		expect("the level has risen", "plain early level peer")
		p.index.Store(2)
		expect("the log has moved", "plain early level change peer")
		p.SetLeading(true)
		expect("another term", "plain early level change peer")
		p.index.Store(0)
		expect("it has no state", "peer")
	})
}

func TestStepIsCanceledWhenTermEnds(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var begun, running atomic.Int32
		p := startRunner(t, Job{
			Every: time.Second,
			Begin: func() { begun.Add(1) },
			Step: func(ctx context.Context) (StepResult, error) {
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return Retry, ctx.Err()
			},
		})

		for i, c := range []struct {
			leading        bool
			begun, running int32
		}{{true, 1, 1}, {false, 1, 0}, {true, 2, 1}, {true, 3, 1}} {
			p.SetLeading(c.leading)
			advanceMinute()
			if begun.Load() != c.begun || running.Load() != c.running {
				t.Errorf("term %d: begun %d times, %d steps run", i, begun.Load(), running.Load())
			}
		}

		p.stop()
		if running.Load() != 0 || p.logged.Len() > 0 {
			t.Errorf("at the end %d steps run, and the log has %q", running.Load(), &p.logged)
		}
	})
}

func TestStepResultSetsNextPause(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		results := []StepResult{Retry, Retry, Retry, Retry, More, Retry, Fruitless, Done}
		want := []int{2, 4, 8, 10, 2, 2, 9}
		var pauses []int
		var ended time.Time
		p := startRunner(t, Job{
			Every:    time.Millisecond,
			Pause:    2 * time.Second,
			PauseMax: 10 * time.Second,
			OnChange: true,
			Failure:  "it failed",
			Step: func(context.Context) (r StepResult, err error) {
				if !ended.IsZero() {
					pauses = append(pauses, int(time.Since(ended)/time.Second))
				}
				time.Sleep(time.Second)
				ended = time.Now()
				if r, results = results[0], results[1:]; r == More {
					err = errors.New("the cause")
				}
				return r, err
			},
		})

		p.SetLeading(true)
		advanceMinute()
		p.stop()
		if !slices.Equal(pauses, want) {
			t.Errorf("pauses %v, want %v", pauses, want)
		}
		if text := p.logged.String(); strings.Count(text, "it failed") != 1 || !strings.Contains(text, "the cause") {
			t.Errorf("the log has %q", text)
		}
	})
}
