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
	balancePollInterval = time.Second // longest time between two checks of the peers' utilization
	// balanceSettleTime is how long the peers need after a walk to delete the moved data and report their new usage.
	balanceSettleTime     = 10 * time.Second
	balanceReportInterval = 5 * time.Second // interval at which progress is recorded in the log
	// balanceWalksMax limits the walks of a run. Usually the second one finds nothing. More are needed if programs
	// write faster than data can move.
	balanceWalksMax = 8
)

// balancer holds the state of balanceJob between steps.
type balancer struct {
	*Jobs
	startAfter      time.Duration
	trigger         balance.Trigger
	walkCount       int       // walks of this run under this leader
	lastWalkMoved   bool      // the last walk has moved data
	walkEnded       time.Time // end of the last walk
	sharedMoves     MovedSharedExtents
	peersBeforeWalk cluster.View             // the peers before the last walk
	gainedBytes     map[cluster.PeerID]int64 // net bytes that each peer received in the last walk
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

// Balancing returns the status of the current or last rebalance.
func (j *Jobs) Balancing() (state.BalanceStatus, error) { return readFact(j, state.View.Balancing) }

// StartBalancing asks the leader to start a rebalance, unless one is running.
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

// StopBalancing stops the current rebalance, and prevents automatic ones until the next StartBalancing.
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

// BalancePlan returns a plan for the peers' current utilization.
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

// Preview calls fn for each move that a walk would make, without moving anything. It updates plan as if the moves were
// made.
func (j *Jobs) Preview(ctx context.Context, plan *balance.Plan, fn func(from, to cluster.PeerID, bytes int64)) error {
	return j.rewriter.Balance(ctx, BalanceOptions{Plan: plan, Shared: &MovedSharedExtents{}, DryRun: true, OnMove: fn})
}

// Peers returns the members with the usage that they report. It ignores data in flight, which would be counted twice
// for up to ten seconds after it has arrived.
func (j *Jobs) Peers() cluster.View {
	v := j.rewriter.repairOpts.Members()
	for i := range v.Peers {
		v.Peers[i].InFlight = 0
	}
	return v
}

// isDue reports whether a rebalance should start automatically. None starts while members join or leave, because their
// data may move anyway.
func (b *balancer) isDue(status state.BalanceStatus) bool {
	lastSpread := float64(status.Rest) / 1000
	if !b.trigger.Observe(time.Now(), balance.NewPlan(b.Peers(), 0).Spread(), lastSpread, b.startAfter) {
		return false
	}

	b.trigger.Reset() // the checks below scan the state, so they must not run every second
	if b.opts.Repair.RepairDue() || !b.isSettled() {
		return false
	}
	plan, err := b.BalancePlan()
	return err == nil && plan.Spread() >= balance.StartSpread
}

// isSettled reports whether all members are either online or declared dead, and no surplus replicas await deletion.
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

// continueRun runs the next walk of a rebalance, or ends the rebalance.
func (b *balancer) continueRun(ctx context.Context, run state.BalanceStatus) error {
	// The next plan needs usage reports that reflect the last walk. Wait for them for at most balanceSettleTime.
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
	case b.walkCount > 0 && b.sharedMoves.Unfinished(): // usage is accurate only once all references are updated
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
	if b.sharedMoves.wasCleared { // walks that the full table cut short do not count towards the limit
		b.walkCount = 1
		b.lastWalkMoved = true
	}
	if err != nil && fault.KindOf(err) != fault.Canceled {
		return err
	}
	return record()
}

// amountsAreCurrent reports whether the usage reports of all peers reflect the last walk. A plan based on older reports
// would move too much.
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

// awaitRepair blocks while repairs are pending. It returns an error if a user has stopped the rebalance.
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

// steadyRunMin is the shortest finished run that gives a useful rate. Shorter ones are dominated by the final wait for
// usage reports.
const steadyRunMin = 2 * balanceSettleTime

// SecondsToMove estimates the time to move the given bytes, from the rate of the current or last run, or else from the
// rate limit. It returns nil if neither is known.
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
