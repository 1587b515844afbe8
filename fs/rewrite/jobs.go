package rewrite

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/repair"
)

// Options configures the jobs. A zero duration selects the default.
type Options struct {
	repair.ClusterHooks
	Repair   *repair.Jobs
	Facts    func(func(state.View) error) error // calls its argument with the latest cluster facts
	Propose  func(context.Context, state.ClusterFactOp) ([]byte, error)
	Requests func() uint64 // see job.ForegroundLoadYielder

	SurplusAfter time.Duration // how long the cluster must be healthy before surplus replicas are dropped
	BalanceAfter time.Duration // how long peers must be unevenly full before rebalancing starts
	DefragAfter  time.Duration // time without writes after which a window is defragmented
	ConvertAfter time.Duration // time without writes after which data is erasure-coded or packed
}

// Jobs schedules the walks of a Rewriter as background jobs.
type Jobs struct {
	Changes DirtyFileTracker // must be subscribed to the state

	rewriter *Rewriter
	opts     Options
	log      *slog.Logger

	fragmentedWindows chan fileWindow
	defragByteCount   atomic.Int64

	pendingRequests chan *convertRequest
	mu              sync.Mutex
	recentRequests  []*convertRequest // the latest requests, oldest first
}

// NewJobs returns the jobs of rw.
func NewJobs(rw *Rewriter, opts Options) *Jobs {
	rw.loadYielder.Requests = opts.Requests
	return &Jobs{
		rewriter:          rw,
		opts:              opts,
		log:               rw.repairOpts.Log,
		fragmentedWindows: make(chan fileWindow, fragmentedQueueMax),
		pendingRequests:   make(chan *convertRequest, queuedRequestsMax),
	}
}

// Jobs lists the jobs for the runner.
func (j *Jobs) Jobs() []job.Job {
	return []job.Job{
		j.balanceJob(),
		j.convertJob(),
		j.defragJob(),
		j.encryptJob(),
		j.fragmentedJob(),
		j.lagJob(),
		j.movedFilesJob(),
		j.movedStripesJob(),
		j.requestsJob(),
		j.surplusJob(),
	}
}

// readFact reads a value from the latest cluster facts.
func readFact[T any](j *Jobs, read func(state.View) (T, error)) (fact T, err error) {
	err = j.opts.Facts(func(v state.View) (err error) {
		fact, err = read(v)
		return err
	})
	return fact, err
}

const recordTimeout = 5 * time.Second

// recordFact records the progress of a run in the Raft log, so that a new leader can resume it and all peers can show
// it.
func (j *Jobs) recordFact(ctx context.Context, f state.ClusterFactOp) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	_, err := j.opts.Propose(ctx, f)
	return err
}
