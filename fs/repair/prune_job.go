package repair

import (
	"context"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
)

const (
	// layoutRescanInterval is the minimum time between full rescans of the history after layout changes. The rescan
	// applies the new layout to data that only snapshots hold. After other changes it runs daily.
	layoutRescanInterval = time.Hour
	// pruneSleepRatio is the pause after a pass, as a multiple of its duration. A deleted snapshot ends the pause.
	pruneSleepRatio = 5
)

// snapshotHistoryPruner is the state of pruneJob on the leader.
type snapshotHistoryPruner struct {
	repairer          *Repairer
	prunedChangeCount uint64 // History.Count before the last pass
	indexAtReset      uint64 // log index at the last reset
	layoutsAtReset    uint64 // History.Layouts at the last reset
	pruner            meta.HistoryPruner
	resetAt           time.Time
	nextPassAt        time.Time // end of the pause after the last pass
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

// reset discards all progress, so that the next pass scans the whole history.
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

// Prune runs one pass of p. After an error, p must not be reused.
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
