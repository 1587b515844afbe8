package repair

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/job"
	"dfs/net/cluster"
)

// copiesJob restores missing replicas and shards.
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

// IsCopying reports whether this peer is currently restoring missing replicas.
func (j *Jobs) IsCopying() bool { return j.isCopying.Load() }

// RepairDue reports whether there is repair work that can make progress. Other background jobs yield to it.
func (j *Jobs) RepairDue() bool { return j.hooks.Safety().Repairable.Extents > 0 && !j.isStuck.Load() }

func (j *Jobs) makeCopies(ctx context.Context) (job.StepResult, error) {
	if j.hooks.Safety().Repairable.Extents == 0 {
		return job.Done, nil
	}

	j.isCopying.Store(true)
	defer j.isCopying.Store(false)
	began := time.Now()
	restored, remaining, err := j.restoreUnlessFull(ctx)
	if restored == 0 && ctx.Err() != nil { // an interrupted scan does not mean that the repair is stuck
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

// restoreCopies calls Repairer.RestoreCopies, and retries once if the pool noticed a store restart during the call.
// Copies to that store were treated as failed, even if it restarted long before, and that must not count as a stuck
// repair.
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

// reportStuck emits the "repair stuck" event if any data is under-replicated.
func (j *Jobs) reportStuck() {
	if below := j.hooks.Safety().Below.Bytes(); below > 0 {
		j.reportedStuck.Store(true)
		j.repairer.opts.Log.Warn("the repair is stuck", "bytes", below)
		j.hooks.Event("repair stuck",
			cluster.FormatBytes(below)+" cannot be copied: the other peers are too few, full or offline")
	}
}

// reportEnd emits an event when a repair run by this peer ends. A stuck repair can also end without any copying, for
// example when its files are deleted.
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

// repairEpisode tracks a repair caused by a dead, drained or removed member, so that its end can be reported. Repairs
// after a short outage produce no event. Every peer tracks this, because any of them may be the leader when the repair
// ends.
type repairEpisode struct {
	countedMembers map[cluster.PeerID]bool // members at the last poll, and whether their replicas counted
	isActive       bool
	copiedExtents  int // extents restored by this peer since redundancy was last complete
	idleWalks      int // consecutive scans that restored nothing
}

// idleWalksMax is the number of consecutive scans without progress after which a repair counts as stuck.
const idleWalksMax = 3

// recordWalk records the result of a scan. It returns true once, when the repair becomes stuck.
func (r *repairEpisode) recordWalk(restored int) (stuck bool) {
	r.copiedExtents += restored
	r.idleWalks++
	if restored > 0 || !r.isActive {
		r.idleWalks = 0
	}
	return r.idleWalks == idleWalksMax
}

// pollEnd updates the episode from the current members. complete reports whether all repairable data is repaired. If a
// repair has just ended, pollEnd returns the number of extents that this peer copied for it, and otherwise 0.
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
