package repair

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

const (
	reapTimeout = 30 * time.Second // time limit of one pass over orphans
	reapBudget  = reapTimeout / 6  // time per pass for deleting orphans, and again for trimming files
)

// orphansJob deletes unlinked files that no mount has open.
func (j *Jobs) orphansJob() job.Job {
	return job.Job{
		Name:    "orphans",
		Every:   job.ShortInterval,
		Early:   true,
		Step:    j.reapOrphansStep,
		Failure: "orphans are not reaped",
	}
}

func (j *Jobs) reapOrphansStep(ctx context.Context) (job.StepResult, error) {
	ctx, cancel := context.WithTimeout(ctx, reapTimeout)
	defer cancel()

	reports := j.hooks.Reports()
	sessions, err := j.hooks.Sessions()
	if err != nil {
		return job.More, err
	}

	firstUnseenIndex := j.hooks.FirstUnseen()
	var ids []uint64
	var absent []AbsentSession
	for _, s := range sessions {
		ids = append(ids, s.ID)
		if firstUnseenIndex[s.Peer] > 0 {
			absent = append(absent, AbsentSession{Session: s.ID, FirstUnseen: firstUnseenIndex[s.Peer]})
		}
	}

	err = j.repairer.ReapOrphans(ctx, reports, ids, absent...)
	isOpen := openOrphans(reports, ids)
	if slices.ContainsFunc(j.repairer.orphans, func(ino meta.Ino) bool { return !isOpen[ino] }) {
		j.hooks.AskForReports(j.repairer.orphansIndex) // peers on standby report too rarely to free space in time
	} else {
		j.repairer.skipOpenOrphans()
	}
	return job.More, err
}

// skipOpenOrphans requeues the current candidates, which are all open, so that new orphans need not wait behind them.
func (rp *Repairer) skipOpenOrphans() {
	for _, ino := range rp.orphans {
		rp.uncheckedOrphans.Add(ino)
	}
	rp.orphans = nil
}

// UnlinkedInodeWatcher feeds applied log entries to a Repairer, which learns of new orphans and new inodes from them.
type UnlinkedInodeWatcher struct {
	Repairer *Repairer
	Leading  func() bool
}

var _ state.Subscriber = UnlinkedInodeWatcher{}

// Applied implements state.Subscriber.
func (w UnlinkedInodeWatcher) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		if change, ok := c.What.(*meta.Change); ok && w.Leading() {
			w.Repairer.Applied(change)
		}
	}
	for _, k := range e.Keys {
		if ino, is := meta.OrphanOfKey(k); is {
			w.Repairer.uncheckedOrphans.Add(ino)
		}
	}
}

// Reset implements state.Subscriber.
func (w UnlinkedInodeWatcher) Reset(uint64) { w.Repairer.uncheckedOrphans.MarkAll() }
