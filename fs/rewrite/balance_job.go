package rewrite

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"dfs/blockstore"
	"dfs/cluster/balance"
	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	balancePollInterval = time.Second // maximal time between two checks of how full the peers are
	// time after a walk in which all peers delete the moved data and report that
	balanceSettleTime     = 10 * time.Second
	balanceReportInterval = 5 * time.Second // time between two records of the progress in the log
	// balanceWalksMax limits the walks of a run. Usually the second one finds nothing. More are needed if programs
	// write faster than data can move.
	balanceWalksMax = 8
)

// balancer is the memory of balanceJob.
type balancer struct {
	*Jobs
	startAfter      time.Duration
	trigger         balance.Trigger
	walkCount       int       // of this run, under this leader
	lastWalkMoved   bool      // the last walk has moved data
	walkEnded       time.Time // end of the last walk
	sharedMoves     MovedSharedExtents
	peersBeforeWalk cluster.View             // the peers before the last walk
	gainedBytes     map[cluster.PeerID]int64 // bytes in that walk; negative if a peer has given data away
}

// balanceJob moves data from full peers to emptier ones. Package balance makes the decisions.
func (j *Jobs) balanceJob() job.Job {
	b := &balancer{Jobs: j, startAfter: cmp.Or(j.opts.BalanceAfter, balance.StartAfter)}
	return job.Job{
		Name:    "balancing",
		Every:   min(balancePollInterval, b.startAfter/4),
		Failure: "data is not moved",
		Step:    b.step,
		Begin: func() {
			b.trigger.Reset()
			b.walkCount = 0
		},
	}
}

func (b *balancer) step(ctx context.Context) (job.StepResult, error) {
	status, err := b.Balancing()
	switch {
	case err != nil:
	case status.IsRunning():
		err = b.continueRun(ctx, status)
	case status.Held:
		b.trigger.Reset()
	case status.Wanted || b.isDue(status):
		err = b.beginRun(ctx)
	}
	return job.More, err
}

// Balancing returns the present or last run.
func (j *Jobs) Balancing() (state.BalanceStatus, error) { return readFact(j, state.View.Balancing) }

// StartBalancing asks the leader for a run, unless one goes on.
func (j *Jobs) StartBalancing(ctx context.Context) error {
	status, err := j.Balancing()
	if err != nil || (status.IsRunning() && !status.Held) {
		return err
	}
	return j.recordFact(ctx, state.SetRebalanceStatus{
		Mask:          state.SetWanted,
		BalanceStatus: state.BalanceStatus{Wanted: true},
	})
}

// StopBalancing ends the run, and keeps others from beginning.
func (j *Jobs) StopBalancing(ctx context.Context) error {
	return j.recordFact(ctx, state.SetRebalanceStatus{
		Mask:          state.SetWanted,
		BalanceStatus: state.BalanceStatus{Held: true},
	})
}

// recordRun records the leader's progress in the log.
func (b *balancer) recordRun(ctx context.Context, run state.BalanceStatus) error {
	return b.recordFact(ctx, state.SetRebalanceStatus{Mask: state.SetRun, BalanceStatus: run})
}

// BalancePlan creates a plan for the present state of the peers.
func (j *Jobs) BalancePlan() (*balance.Plan, error) {
	v, err := j.rewriter.repairOpts.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	distinct, err := v.DistinctAmount()
	if err != nil {
		return nil, err
	}
	return balance.NewPlan(j.Peers(), int64(distinct.Blocks)*blockstore.Size), nil
}

// Preview calls fn for each move that a walk would make, and moves nothing. The plan follows the moves.
func (j *Jobs) Preview(ctx context.Context, plan *balance.Plan, fn func(from, to cluster.PeerID, bytes int64)) error {
	return j.rewriter.Balance(ctx, BalanceOptions{Plan: plan, Shared: &MovedSharedExtents{}, DryRun: true, OnMove: fn})
}

// Peers returns the members with the amounts that they report. Data on its way to a peer is not added, because it would
// be counted twice for up to ten seconds after its arrival.
func (j *Jobs) Peers() cluster.View {
	v := j.rewriter.repairOpts.Members()
	for i := range v.Peers {
		v.Peers[i].InFlight = 0
	}
	return v
}

// isDue reports whether balancing must begin automatically. It does not begin while members join or leave, because
// their data may move anyway.
func (b *balancer) isDue(status state.BalanceStatus) bool {
	lastSpread := float64(status.Rest) / 1000
	if !b.trigger.Observe(time.Now(), balance.NewPlan(b.Peers(), 0).Spread(), lastSpread, b.startAfter) {
		return false
	}

	b.trigger.Reset() // the checks below count in the state, so they are not made every second
	if b.opts.Repair.RepairDue() || !b.isSettled() {
		return false
	}
	plan, err := b.BalancePlan()
	return err == nil && plan.Spread() >= balance.StartSpread
}

// isSettled reports whether all members are present or declared dead, and no surplus replicas remain to be deleted.
func (b *balancer) isSettled() bool {
	members := b.rewriter.repairOpts.Members()
	for _, p := range members.Peers {
		if p.Seen == cluster.Dead && p.State != cluster.Dead && !p.NoStore && !members.Far(p.ID) {
			return false
		}
	}
	found, err := b.hasSurplus(repair.DrainedPeers(members))
	return err == nil && !found
}

func (b *balancer) beginRun(ctx context.Context) error {
	plan, err := b.BalancePlan()
	if err != nil {
		return err
	}

	b.trigger.Reset()
	b.walkCount = 0
	run := state.BalanceStatus{Began: time.Now().UnixNano(), Left: plan.BytesLeft()}
	if plan.Spread() > balance.StopSpread {
		b.opts.Event("rebalance began", fmt.Sprintf("the fills of the peers differ by %.0f %%: %s move",
			100*plan.Spread(), cluster.FormatBytes(run.Left)))
	}
	return b.recordRun(ctx, run)
}

// continueRun does the next walk of a run, or ends the run.
func (b *balancer) continueRun(ctx context.Context, run state.BalanceStatus) error {
	// The next plan needs the peers' reports of the last walk, but waits at most balanceSettleTime for them.
	if since := time.Since(b.walkEnded); b.walkCount > 0 && since < balanceSettleTime &&
		(since < b.startAfter || !b.amountsAreCurrent()) {
		return nil
	}

	plan, err := b.BalancePlan()
	if err != nil {
		return err
	}
	spread := plan.Spread()
	if b.walkCount == 0 {
		b.sharedMoves = MovedSharedExtents{}
	}

	walk := BalanceOptions{Plan: plan, Shared: &b.sharedMoves, BeforeBatch: b.awaitRepair}
	switch {
	case run.Held:
		return b.endRun(ctx, run, spread, "somebody has stopped it")
	case b.walkCount > 0 && b.sharedMoves.Unfinished(): // the plan is correct only after these moves
		walk.Plan = nil
	case spread <= balance.StopSpread:
		return b.endRun(ctx, run, spread, "")
	case b.walkCount > 0 && !b.lastWalkMoved:
		return b.endRun(ctx, run, spread,
			"nothing more can move: copies stay on different machines and in different zones, "+
				"and a tenth of each peer stays free")
	case b.walkCount >= balanceWalksMax:
		return b.endRun(ctx, run, spread, "programs write faster than data can move")
	}

	b.lastWalkMoved = false
	b.peersBeforeWalk = b.Peers()
	b.gainedBytes = map[cluster.PeerID]int64{}
	totalBytes := plan.BytesLeft() + run.Moved
	record := func() error {
		run.Left = max(0, totalBytes-run.Moved)
		return b.recordRun(ctx, run)
	}
	report := job.Reporter(balanceReportInterval, record)

	walk.OnMove = func(from, to cluster.PeerID, bytes int64) {
		b.lastWalkMoved = true
		b.gainedBytes[from] -= bytes
		b.gainedBytes[to] += bytes
		run.Moved += bytes
		report()
	}

	err = b.rewriter.Balance(ctx, walk)
	b.walkCount++
	b.walkEnded = time.Now()
	if b.sharedMoves.wasCleared { // the table has limited these walks, so they do not count
		b.walkCount = 1
		b.lastWalkMoved = true
	}
	if err != nil && fault.KindOf(err) != fault.Canceled {
		return err
	}
	return record()
}

// amountsAreCurrent reports whether the amounts of all peers include the last walk. A plan from older ones would move
// too much.
func (b *balancer) amountsAreCurrent() bool {
	now := b.Peers()
	for id, gained := range b.gainedBytes {
		before := b.peersBeforeWalk.Find(id)
		after := now.Find(id)
		if before == nil || after == nil {
			continue
		}
		if reportedGain := after.Stored - before.Stored; (gained > 0 && reportedGain < gained) ||
			(gained < 0 && reportedGain > gained) {
			return false
		}
	}
	return true
}

// awaitRepair returns when nothing needs repair. It returns an error if a user has stopped balancing.
func (b *balancer) awaitRepair(ctx context.Context) error {
	for {
		status, err := b.Balancing()
		switch {
		case err != nil:
			return err
		case status.Held:
			return fault.New("balance", fault.Canceled, "it was stopped")
		case !b.opts.Repair.RepairDue():
			return ctx.Err()
		}
		if !clock.Sleep(ctx, balancePollInterval) {
			return ctx.Err()
		}
	}
}

func (b *balancer) endRun(ctx context.Context, run state.BalanceStatus, spread float64, reason string) error {
	run.Ended = time.Now().UnixNano()
	run.Left = 0
	run.Rest = int64(1000 * spread)
	run.Note = reason
	if err := b.recordRun(ctx, run); err != nil {
		return err
	}

	took := time.Duration(run.Ended - run.Began).Round(time.Second)
	b.log.Info("data was moved to even out the peers", "bytes", run.Moved, "took", took, "why it ended", reason)
	if run.Moved > 0 {
		text := fmt.Sprintf("%s moved in %v: the fills of the peers differ by %.0f %%", cluster.FormatBytes(run.Moved),
			took, 100*spread)
		if reason != "" {
			text += "; " + reason
		}
		b.opts.Event("rebalance done", text)
	}
	return nil
}

// steadyRunMin is the minimal duration of a run from which the rate can be computed, because each run ends with a check
// of the result.
const steadyRunMin = 2 * balanceSettleTime

// SecondsToMove returns how long it takes to move the given bytes. It uses the rate of this run or the last one, or
// else the highest allowed rate. It returns nil if the time is unknown.
func (j *Jobs) SecondsToMove(bytes int64) *float64 {
	rate := float64(j.rewriter.repairOpts.Rate)
	if status, err := j.Balancing(); err == nil && status.Moved > 0 {
		ended := cmp.Or(status.Ended, time.Now().UnixNano())
		if took := time.Duration(ended - status.Began); took >= steadyRunMin || (status.IsRunning() && took > 0) {
			rate = float64(status.Moved) / took.Seconds()
		}
	}
	if rate <= 0 {
		return nil
	}
	seconds := float64(bytes) / rate
	return &seconds
}
