package rewrite

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

const (
	surplusAfter       = time.Hour        // default of Options.SurplusAfter; a returned member may fail again
	surplusInterval    = 2 * time.Second  // short, so that a draining peer is emptied as its data is copied
	quickRetryDuration = 20 * time.Second // how long walks without progress are retried before backing off
)

// surplusRemover holds the state of surplusJob between steps.
type surplusRemover struct {
	*Jobs
	startAfter   time.Duration
	healthySince time.Time // zero while the cluster is degraded
	aligner      leftoverReplicaCleaner
	interval     time.Duration // time between steps
	idleWalks    int           // consecutive walks that dropped nothing
}

// surplusJob drops surplus replicas. When there are none, it aligns the replicas of shared extents.
func (j *Jobs) surplusJob() job.Job {
	s := &surplusRemover{Jobs: j, startAfter: cmp.Or(j.opts.SurplusAfter, surplusAfter)}
	s.interval = min(max(s.startAfter/4, job.ShortInterval), surplusInterval)
	s.aligner = leftoverReplicaCleaner{
		log:           j.log,
		align:         j.rewriter.AlignReplicas,
		retryPause:    s.startAfter,
		balanceStatus: func() (state.BalanceStatus, error) { return readFact(j, state.View.Balancing) },
		isClusterHealthy: func() bool { // a drain must not wait for this long walk
			view := j.opts.Roster()
			return s.isHealthy(view) && len(s.drainingPeers(view)) == 0
		},
	}
	return job.Job{
		Name:  "surplus copies",
		Every: s.interval,
		Early: true,
		Step:  func(ctx context.Context) (job.StepResult, error) { return s.step(ctx), nil },
		Begin: func() {
			s.healthySince = time.Time{}
			s.aligner.reset()
		},
	}
}

func (s *surplusRemover) step(ctx context.Context) job.StepResult {
	view := s.opts.Roster()
	drained := s.drainingPeers(view)
	if !s.isHealthy(view) {
		s.healthySince = time.Time{}
		return s.dropFromDrained(ctx, drained)
	}

	if s.healthySince.IsZero() {
		s.healthySince = time.Now()
	}
	healthyLongEnough := time.Since(s.healthySince) >= s.startAfter
	if !healthyLongEnough && len(drained) == 0 {
		return job.More
	}

	switch found, err := s.hasSurplus(drained); {
	case err != nil:
	case found:
		s.aligner.reset() // files that share an extent may keep different replicas
		n, err := s.rewriter.DropSurplus(ctx)
		if n > 0 || (err != nil && ctx.Err() == nil) {
			s.log.Info("deleted surplus copies", "extents", n, "err", err)
		}
		return s.recordWalk(n)
	case healthyLongEnough:
		s.aligner.alignIfDue(ctx, time.Now())
	}
	return job.More
}

// drainingPeers returns the members that are being drained. A non-storing member counts only while it still has
// replicas. Otherwise it would be a permanent drain, and surplus replicas would always be dropped without waiting for
// startAfter.
func (s *surplusRemover) drainingPeers(members cluster.View) []cluster.PeerID {
	ids := repair.DrainedPeers(members)
	if len(ids) == 0 {
		return nil
	}
	if !s.opts.Safety().Leftover { // none of them has replicas
		return slices.DeleteFunc(ids, func(id cluster.PeerID) bool { return members.Find(id).NoStore })
	}

	v, err := s.rewriter.repairOpts.View()
	if err != nil {
		return nil
	}
	defer v.Close()
	return slices.DeleteFunc(ids, func(id cluster.PeerID) bool {
		if !members.Find(id).NoStore {
			return false
		}
		effect, err := v.EffectOfRemoving([]cluster.PeerID{id}, nil)
		return err != nil || effect.Held.Extents == 0
	})
}

func (j *Jobs) hasSurplus(drained []cluster.PeerID) (bool, error) {
	v, err := j.rewriter.repairOpts.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	if !j.opts.Safety().Leftover {
		return false, nil
	}
	sum, err := v.Surplus(drained)
	return sum.Extents > 0, err
}

// dropFromDrained drops the replicas of drained members while the cluster is degraded. Otherwise a dead member would
// block the drain forever, and so would the full or failing disk that prompted the drain.
func (s *surplusRemover) dropFromDrained(ctx context.Context, drained []cluster.PeerID) job.StepResult {
	if len(drained) == 0 {
		return job.More
	}

	v, err := s.rewriter.repairOpts.View()
	if err != nil {
		return job.More
	}
	effect, err := v.EffectOfRemoving(drained, nil)
	v.Close()
	if err != nil || effect.Held.Extents == 0 {
		return job.More
	}

	n, err := s.rewriter.DropFromDrained(ctx)
	if n > 0 || (err != nil && ctx.Err() == nil) {
		s.log.Info("deleted the copies of drained peers", "extents", n, "err", err)
	}
	return s.recordWalk(n)
}

// recordWalk returns the step result of a walk that dropped replicas of the given number of extents. The first walks
// without progress are retried quickly, because the bad replicas that the drop check found are being healed.
func (s *surplusRemover) recordWalk(dropped int) job.StepResult {
	s.idleWalks++
	if dropped > 0 {
		s.idleWalks = 0
	}
	if s.idleWalks > int(quickRetryDuration/s.interval) {
		return job.Fruitless
	}
	return job.More
}

// isHealthy reports whether all on-site storage peers are online and without problems, and no feasible repair is
// pending.
func (s *surplusRemover) isHealthy(v cluster.View) bool {
	if slices.ContainsFunc(placement.WithoutFar(v).Peers, func(p cluster.Peer) bool {
		return !p.NoStore && (p.Seen != cluster.Alive || p.State == cluster.Dead || hasTrouble(&p))
	}) {
		return false
	}
	sum := s.opts.Safety()
	// Repairs that remain may be waiting for the space that surplus replicas occupy.
	return sum.Below == sum.Crowded || !s.opts.Repair.RepairDue()
}
