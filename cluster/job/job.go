// Package job runs the background work for the whole drive. A job only says what one step of its work is. The Runner
// decides when steps run:
//
//   - Leadership: steps run on the leader, one at a time for each job. A step's context ends with the leader's term.
//   - Pace: the StepResult of a step sets the pause before the next one. Within a step, Throttle limits the share of
//     the processor, a RateLimiter the bytes per second, and a ForegroundLoadYielder lets programs go first.
//   - Resumption: a step finds its work in the replicated state, so it may be interrupted at any time. Each term begins
//     without memory of earlier ones, and a new leader goes on where the state says.
//   - Cost: after its first walk, a job visits only the places that have changed (DirtySet).
//   - Progress: a ProgressMeter estimates the time that is left. A job whose progress all peers show records it in the
//     log, as often as a Reporter says.
//
// To add a job:
//
//  1. Write a function that returns its Job, in a new file of fs/repair (if it restores safety or frees space) or of
//     fs/rewrite (if it stores sound data in another way). fs/rewrite/defrag_job.go is a short example.
//  2. Add it to the list that the method Jobs of that package returns, in jobs.go.
//  3. Test it. The tests of both packages are in fs/repair, which has a cluster without a network (rig_test.go).
//  4. Give it a chore in integration/home/jobs_test.go.
package job

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"dfs/net/clock"
)

// ShortInterval is the interval of jobs whose work must begin at once.
const ShortInterval = 250 * time.Millisecond

// Job is one kind of background work.
type Job struct {
	Name string
	// Step does the work that is due. Its error is logged as a warning with the text Failure, unless ctx has ended.
	Step    func(ctx context.Context) (StepResult, error)
	Failure string
	Begin   func() // if set, it is called before the first step of each term, to forget earlier terms

	Every    time.Duration // interval of the steps; 0: ShortInterval, or with EveryPeer none, if Step waits for work
	Pause    time.Duration // see StepResult
	PauseMax time.Duration // limits the pauses that grow; 0: no limit

	OnChange  bool // after Done, the next step waits until the log has moved
	Early     bool // it also runs while this peer does not serve
	EveryPeer bool // it runs at all times on each peer, whoever leads; only Every sets its pace
}

// StepResult says how a step has ended, and so when the next one may begin.
type StepResult int

const (
	Done      StepResult = iota // nothing is left: no pause
	More                        // work may be left: Job.Pause
	Fruitless                   // a search found no work that is possible: as long as Throttle, and at least Job.Pause
	Retry                       // Job.Pause, doubled for each Retry in a row before
)

// pauseAfter returns the pause after a step. lastPause is the pause before it if that followed a Retry, or else 0.
func (j *Job) pauseAfter(r StepResult, elapsed, lastPause time.Duration) (d time.Duration) {
	switch r {
	case More:
		d = j.Pause
	case Fruitless:
		d = max(j.Pause, throttleFactor*elapsed)
	case Retry:
		d = max(j.Pause, 2*lastPause)
	}
	if j.PauseMax > 0 {
		d = min(d, j.PauseMax)
	}
	return d
}

// Runner runs jobs. Set its fields before Run.
type Runner struct {
	Index   func() uint64 // of the newest state; 0 while this peer fetches the state
	Serving func() bool   // this peer has started, and is not stopping
	Log     *slog.Logger

	workCounts sync.Map // an *atomic.Int64 for the name of each job

	mu      sync.Mutex
	termCtx context.Context // ends with this peer's leadership; nil if it does not lead
	endTerm context.CancelFunc
}

// SetLeading ends the steps of the last term, and says whether this peer leads in the next one. It does not wait.
func (r *Runner) SetLeading(leading bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.termCtx != nil {
		r.endTerm()
	}
	r.termCtx = nil
	if leading {
		r.termCtx, r.endTerm = context.WithCancel(context.Background())
	}
}

// Run runs the jobs until ctx ends, and waits for their steps.
func (r *Runner) Run(ctx context.Context, jobs ...Job) {
	var wg sync.WaitGroup
	for _, j := range jobs {
		wg.Go(func() { r.runJob(r.withWorkCounter(ctx, &j), &j) })
	}
	wg.Wait()
}

func (r *Runner) runJob(ctx context.Context, j *Job) {
	if j.Every == 0 && !j.EveryPeer {
		j.Every = ShortInterval
	}
	wait := func(ctx context.Context) bool { return ctx.Err() == nil }
	if j.Every > 0 {
		tick := clock.NewAlignedTicker(ctx, j.Every)
		defer tick.Stop()
		wait = func(ctx context.Context) bool {
			select {
			case <-ctx.Done():
			case <-tick.C:
			}
			return ctx.Err() == nil
		}
	}

	if j.EveryPeer {
		for wait(ctx) {
			r.runStep(ctx, j)
		}
		return
	}

	for wait(ctx) {
		r.mu.Lock()
		termCtx := r.termCtx
		r.mu.Unlock()
		if termCtx != nil {
			r.runTerm(ctx, termCtx, j, wait)
		}
	}
}

// runTerm runs the steps of a job until the term or the runner ends.
func (r *Runner) runTerm(runnerCtx, termCtx context.Context, j *Job, wait func(context.Context) bool) {
	ctx, cancel := context.WithCancel(r.withWorkCounter(termCtx, j))
	defer cancel()
	defer context.AfterFunc(runnerCtx, cancel)()
	if j.Begin != nil {
		j.Begin()
	}

	var doneIndex uint64 // index at the beginning of the last step that left nothing
	var backOff time.Duration
	for ok := ctx.Err() == nil; ok && runnerCtx.Err() == nil; ok = wait(ctx) {
		index := r.Index()
		if index == 0 || (j.OnChange && index == doneIndex) || (!j.Early && !r.Serving()) {
			continue
		}

		start := time.Now()
		result := r.runStep(ctx, j)
		pause := j.pauseAfter(result, time.Since(start), backOff)
		backOff = 0
		switch result {
		case Done:
			doneIndex = index
		case Retry:
			backOff = pause
		}

		clock.Sleep(ctx, pause)
	}
}

func (r *Runner) runStep(ctx context.Context, j *Job) StepResult {
	result, err := j.Step(ctx)
	if err != nil && ctx.Err() == nil {
		r.Log.Warn(j.Failure, "job", j.Name, "err", err)
	}
	return result
}
