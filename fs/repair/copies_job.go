package repair

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/job"
	"dfs/net/cluster"
)

// copiesJob makes missing copies.
func (j *Jobs) copiesJob() job.Job {
	return job.Job{
		Name:     "missing copies",
		Every:    job.ShortInterval,
		Pause:    2 * time.Second,
		PauseMax: time.Minute,
		Early:    true,
		Step:     j.makeCopies,
	}
}

// IsCopying reports whether this peer is making missing copies.
func (j *Jobs) IsCopying() bool { return j.isCopying.Load() }

// RepairDue reports whether copies are missing that can be made. Other work waits for them.
func (j *Jobs) RepairDue() bool { return j.hooks.Safety().Repairable.Extents > 0 && !j.isStuck.Load() }

func (j *Jobs) makeCopies(ctx context.Context) (job.StepResult, error) {
	if j.hooks.Safety().Repairable.Extents == 0 {
		return job.Done, nil
	}

	j.isCopying.Store(true)
	defer j.isCopying.Store(false)
	began := time.Now()
	restored, remaining, err := j.restoreUnlessFull(ctx)
	if restored == 0 && ctx.Err() != nil { // an interrupted walk does not show that the repair is stuck
		return job.More, nil
	}

	if restored > 0 || err != nil {
		j.repairer.opts.Log.Info("made missing copies", "extents", restored, "left", remaining,
			"took", time.Since(began).Round(time.Millisecond), "err", err)
	}

	j.isStuck.Store(restored == 0)
	j.mu.Lock()
	stuck := j.episode.recordWalk(restored)
	j.mu.Unlock()
	if stuck {
		j.reportStuck()
	}

	if restored == 0 {
		return job.Fruitless, nil
	}
	return job.More, nil
}

// restoreCopies is Repairer.RestoreCopies, repeated once if the pool has noticed a restart of a store meanwhile. New
// copies on that store were not counted, even if the restart came long before them. Such a failure does not mean that
// the repair is stuck.
func (j *Jobs) restoreCopies(ctx context.Context) (restored, remaining int, err error) {
	restartMark := j.repairer.opts.Pool.RestartMark()
	restarted := func(p cluster.Peer) bool { return j.repairer.opts.Pool.RestartedSince(p.ID, restartMark) }
	restored, remaining, err = j.repairer.RestoreCopies(ctx)
	if remaining == 0 || err != nil || !slices.ContainsFunc(j.repairer.opts.Members().Peers, restarted) {
		return restored, remaining, err
	}
	more, remaining, err := j.repairer.RestoreCopies(ctx)
	return restored + more, remaining, err
}

// reportStuck records an event for a repair that cannot go on.
func (j *Jobs) reportStuck() {
	if below := j.hooks.Safety().Below.Bytes(); below > 0 {
		j.reportedStuck.Store(true)
		j.repairer.opts.Log.Warn("the repair is stuck", "bytes", below)
		j.hooks.Event("repair stuck",
			cluster.FormatBytes(below)+" cannot be copied: the other peers are too few, full or away")
	}
}

// reportEnd records an event when a repair by this peer has ended. A stuck one can also end without a new copy, as when
// its files are deleted.
func (j *Jobs) reportEnd(ctx context.Context) (job.StepResult, error) {
	members := j.hooks.Roster().Peers
	j.mu.Lock()
	n := j.episode.pollEnd(members, func() bool { return !j.IsCopying() && j.hooks.Safety().Repairable.Extents == 0 })
	j.mu.Unlock()
	if n == 0 && !j.reportedStuck.Load() {
		return job.Done, nil
	}

	lacksCopies := j.hooks.Safety().Below.Extents > 0
	if lacksCopies && n > 0 {
		j.reportStuck()
	} else if !lacksCopies {
		j.reportedStuck.Store(false)
		j.repairer.opts.Log.Info("the repair is done", "extents", n)
		j.hooks.Event("repair done", "all files have their copies again")
		return job.Done, job.Count(ctx, nil)
	}
	return job.Done, nil
}

// repairEpisode notices the end of a repair that was needed because a member died, is drained or was removed. Copies
// that a short absence has left missing are not worth an event. Every peer keeps track, because any may lead at the
// end.
type repairEpisode struct {
	countedMembers map[cluster.PeerID]bool // members at the last poll, and whether their replicas counted
	isActive       bool
	copiedExtents  int // extents that this peer has restored since no copy was missing
	idleWalks      int // walks in a row that restored nothing
}

// idleWalksMax is the number of useless walks after which a repair counts as stuck, and not only as disturbed.
const idleWalksMax = 3

// recordWalk takes the result of a walk. It returns true once when a repair gets stuck.
func (r *repairEpisode) recordWalk(restored int) (stuck bool) {
	r.copiedExtents += restored
	r.idleWalks++
	if restored > 0 || !r.isActive {
		r.idleWalks = 0
	}
	return r.idleWalks == idleWalksMax
}

// pollEnd takes the members, and a function that reports whether all copies exist. At the end of a repair it returns
// how many extents this peer has copied for it, otherwise 0.
func (r *repairEpisode) pollEnd(members []cluster.Peer, complete func() bool) (copied int) {
	current := make(map[cluster.PeerID]bool, len(members))
	for i := range members {
		p := &members[i]
		_, known := r.countedMembers[p.ID]
		current[p.ID] = p.Counts()
		r.isActive = r.isActive || (!known && !p.Counts())
	}
	for id, counted := range r.countedMembers {
		r.isActive = r.isActive || (counted && !current[id])
	}
	r.countedMembers = current

	if (!r.isActive && r.copiedExtents == 0) || !complete() {
		return 0
	}
	if r.isActive {
		copied = r.copiedExtents
	}

	r.isActive = false
	r.copiedExtents = 0
	r.idleWalks = 0
	return copied
}
