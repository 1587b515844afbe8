package repair

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
)

const (
	// rejudgeInterval is the time after which a pass judges all history again if a layout has changed, so that the data
	// that only snapshots hold follows it. After other changes that happens daily.
	layoutRescanInterval = time.Hour
	// pruneSleepRatio is the pause after a pass, as a multiple of its duration. A deleted snapshot ends the pause.
	pruneSleepRatio = 5
)

// snapshotHistoryPruner is the leader's work on the history of snapshots.
type snapshotHistoryPruner struct {
	repairer          *Repairer
	prunedChangeCount uint64 // count of the history's changes before the last pass
	indexAtReset      uint64 // of the state when the pruner was new
	layoutsAtReset    uint64 // count of changed layouts at that time
	pruner            meta.HistoryPruner
	resetAt           time.Time // when the pruner was new
	nextPassAt        time.Time // end of the pause
}

// pruneJob drops the history that no snapshot needs, and so frees the space of deleted snapshots.
func (j *Jobs) pruneJob() job.Job {
	p := &snapshotHistoryPruner{repairer: j.repairer}
	return job.Job{
		Name:     "history",
		Every:    time.Second,
		Begin:    p.reset,
		Step:     p.step,
		Pause:    time.Second,
		PauseMax: time.Minute,
		Failure:  "the history of snapshots is not pruned",
	}
}

func (p *snapshotHistoryPruner) reset() {
	*p = snapshotHistoryPruner{
		repairer:       p.repairer,
		resetAt:        time.Now(),
		indexAtReset:   p.newestIndex(),
		layoutsAtReset: p.repairer.opts.History.Layouts(),
	}
}

// newestIndex returns the index of the newest state, or 0.
func (p *snapshotHistoryPruner) newestIndex() uint64 {
	v, err := p.repairer.opts.View()
	if err != nil {
		return 0
	}
	defer v.Close()
	return v.Index()
}

func (p *snapshotHistoryPruner) step(ctx context.Context) (job.StepResult, error) {
	began := time.Now()
	history := p.repairer.opts.History
	if age := began.Sub(p.resetAt); (age > layoutRescanInterval && history.Layouts() != p.layoutsAtReset) ||
		(age > job.FullWalkAfter && p.newestIndex() != p.indexAtReset) {
		p.reset()
	}

	changes := history.Count()
	if changes == p.prunedChangeCount {
		return job.Done, nil
	}
	if began.Before(p.nextPassAt) && !p.isOutdated() {
		return job.More, nil
	}

	p.pruner.Follow(history)
	if err := p.repairer.Prune(ctx, &p.pruner); err != nil {
		p.reset()
		return job.Retry, err
	}
	p.prunedChangeCount = changes
	p.nextPassAt = time.Now().Add(pruneSleepRatio * time.Since(began))
	return job.Done, nil
}

func (p *snapshotHistoryPruner) isOutdated() bool {
	v, err := p.repairer.opts.View()
	if err != nil {
		return true // the pass reports the error
	}
	defer v.Close()
	outdated, err := p.pruner.Outdated(v)
	return outdated || err != nil
}

// Prune takes p through one pass. After an error p is of no further use.
func (rp *Repairer) Prune(ctx context.Context, p *meta.HistoryPruner) error {
	for {
		began := time.Now()
		v, err := rp.opts.View()
		if err != nil {
			return err
		}

		op, done, err := p.Next(v)
		v.Close()
		if err == nil && op.Empty() {
			err = job.Throttle(ctx, began)
		}
		for r := (meta.Result{More: !op.Empty()}); err == nil && r.More; {
			r, err = rp.opts.Propose(ctx, op)
		}
		if err != nil || done {
			return err
		}
	}
}
