package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/balance"
	"dfs/cluster/clock"
	"dfs/cluster/events"
	"dfs/cluster/fault"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
)

const (
	balanceLook   = time.Second      // maximal time between two looks at how full the peers are
	balanceSettle = 10 * time.Second // time after a walk in which all peers delete the moved data and report that
	balanceReport = 5 * time.Second  // time between two records of the progress in the log
	// balanceWalks limits the walks of a run. Usually the second one finds nothing. More are needed if programs write
	// faster than data can move.
	balanceWalks = 8
)

// balancer moves data from full peers to emptier ones. It works on the leader. Package balance makes the decisions.
// Each run is recorded in the log, so that a new leader continues it and all peers can show its progress.
type balancer struct {
	log      *slog.Logger
	store    *drive.Store
	levels   level.Source
	members  func() cluster.View
	rewriter *rewrite.Rewriter
	calm     time.Duration // see Config.BalanceAfter
	rate     int64         // see Config.RepairRate
	started  *atomic.Bool  // this peer serves
	leading  *atomic.Bool
	stuck    *atomic.Bool // nothing can be repaired at the moment
	events   *events.List

	// Used only by run.
	watch  balance.Watch
	walks  int       // of this run, under this leader
	moved  bool      // the last walk has moved data
	walked time.Time // end of the last walk
	shared rewrite.Shared
}

func (b *balancer) run(ctx context.Context) error {
	tick := clock.NewTicker(min(balanceLook, b.calm/4))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if !b.leading.Load() || !b.started.Load() || b.levels.Level() < level.Balance {
			b.watch.Forget()
			b.walks = 0
			continue
		}
		known, err := b.known()
		if err != nil {
			continue // the state is being fetched
		}
		switch {
		case known.Runs():
			err = b.goOn(ctx, known)
		case known.Held:
			b.watch.Forget()
		case known.Wanted || b.due(known):
			err = b.begin(ctx)
		}
		if err != nil && ctx.Err() == nil {
			b.log.Warn("data is not moved", "err", err)
		}
	}
}

func (b *balancer) known() (known state.Balancing, err error) {
	err = b.store.Facts(func(v state.View) (err error) {
		known, err = v.Balancing()
		return err
	})
	return known, err
}

// note records the leader's progress in the log.
func (b *balancer) note(ctx context.Context, run state.Balancing) error {
	return b.propose(ctx, state.SetBalancing{Mask: state.SetRun, Balancing: run})
}

func (b *balancer) propose(ctx context.Context, f state.Fact) error {
	ctx, cancel := context.WithTimeout(ctx, member.AbsenceWithin)
	defer cancel()
	_, err := b.store.Propose(ctx, f)
	return err
}

// plan creates a plan for the present state of the peers.
func (b *balancer) plan() (*balance.Plan, error) {
	v := b.store.Image(0)
	defer v.Close()
	distinct, err := v.Distinct()
	if err != nil {
		return nil, err
	}
	return balance.NewPlan(b.peers(), int64(distinct.Blocks)*blockstore.Size), nil
}

// peers returns the members with the amounts that they report. Data on its way to a peer is not added, because it would
// be counted twice for up to ten seconds after its arrival.
func (b *balancer) peers() cluster.View {
	v := b.members()
	for i := range v.Peers {
		v.Peers[i].InFlight = 0
	}
	return v
}

// due reports whether balancing must begin automatically. It does not begin while members join or leave, because their
// data may move anyway.
func (b *balancer) due(known state.Balancing) bool {
	rest := float64(known.Rest) / 1000
	if !b.watch.Look(time.Now(), balance.NewPlan(b.peers(), 0).Spread(), rest, b.calm) {
		return false
	}
	b.watch.Forget() // the checks below count in the state, so they are not made every second
	if b.repairs() || !b.settled() {
		return false
	}
	plan, err := b.plan()
	return err == nil && plan.Spread() >= balance.StartSpread
}

// repairs reports whether there are missing copies that can be made.
func (b *balancer) repairs() bool { return b.store.Safety().Repairable.Extents > 0 && !b.stuck.Load() }

// settled reports whether all members are present or declared dead, and no surplus replicas remain to be deleted.
func (b *balancer) settled() bool {
	members := b.members()
	for _, p := range members.Peers {
		if p.Seen == cluster.Dead && p.State != cluster.Dead {
			return false
		}
	}
	v := b.store.Image(0)
	defer v.Close()
	surplus, err := v.Surplus(repair.Drained(members))
	return err == nil && surplus.Extents == 0
}

func (b *balancer) begin(ctx context.Context) error {
	plan, err := b.plan()
	if err != nil {
		return err
	}
	b.watch.Forget()
	b.walks = 0
	run := state.Balancing{Began: time.Now().UnixNano(), Left: plan.Left()}
	if plan.Spread() > balance.StopSpread {
		b.events.Add("rebalance began", fmt.Sprintf("the fills of the peers differ by %.0f %%: %s move",
			100*plan.Spread(), admin.Bytes(run.Left)))
	}
	return b.note(ctx, run)
}

// goOn does the next walk of a run, or ends the run.
func (b *balancer) goOn(ctx context.Context, run state.Balancing) error {
	if b.walks > 0 && time.Since(b.walked) < min(balanceSettle, b.calm) {
		return nil
	}
	plan, err := b.plan()
	if err != nil {
		return err
	}
	apart := plan.Spread()
	if b.walks == 0 {
		b.shared = rewrite.Shared{}
	}
	walk := rewrite.Balancing{Plan: plan, Shared: &b.shared, Go: b.mayGoOn}
	switch {
	case run.Held:
		return b.end(ctx, run, apart, "somebody has stopped it")
	case b.walks > 0 && b.shared.Unfinished(): // the plan is correct only after these moves
		walk.Plan = nil
	case apart <= balance.StopSpread:
		return b.end(ctx, run, apart, "")
	case b.walks > 0 && !b.moved:
		return b.end(ctx, run, apart,
			"nothing more can move: copies stay on different machines and in different zones, "+
				"and a tenth of each peer stays free")
	case b.walks >= balanceWalks:
		return b.end(ctx, run, apart, "programs write faster than data can move")
	}
	b.moved = false
	noted, left := time.Now(), plan.Left()+run.Moved
	walk.Moved = func(_, _ cluster.PeerID, bytes int64) {
		b.moved = true
		run.Moved += bytes
		if time.Since(noted) >= balanceReport {
			noted, run.Left = time.Now(), max(0, left-run.Moved)
			if err := b.note(ctx, run); err != nil && ctx.Err() == nil {
				b.log.Debug("the progress of balancing is not noted", "err", err)
			}
		}
	}
	err = b.rewriter.Balance(ctx, walk)
	b.walks, b.walked = b.walks+1, time.Now()
	if err != nil && fault.KindOf(err) != fault.Canceled {
		return err
	}
	run.Left = max(0, left-run.Moved)
	return b.note(ctx, run)
}

// mayGoOn returns when nothing needs repair. It returns an error if this peer is no longer the leader, or a user has
// stopped balancing.
func (b *balancer) mayGoOn(ctx context.Context) error {
	for {
		known, err := b.known()
		switch {
		case err != nil:
			return err
		case known.Held || !b.leading.Load():
			return fault.New("balance", fault.Canceled, "it was stopped")
		case !b.repairs():
			return nil
		}
		if !clock.Sleep(ctx, balanceLook) {
			return ctx.Err()
		}
	}
}

func (b *balancer) end(ctx context.Context, run state.Balancing, apart float64, why string) error {
	run.Ended, run.Left, run.Rest, run.Note = time.Now().UnixNano(), 0, int64(1000*apart), why
	if err := b.note(ctx, run); err != nil {
		return err
	}
	took := time.Duration(run.Ended - run.Began).Round(time.Second)
	b.log.Info("data was moved to even out the peers", "bytes", run.Moved, "took", took, "why it ended", why)
	if run.Moved > 0 {
		text := fmt.Sprintf("%s moved in %v: the fills of the peers differ by %.0f %%", admin.Bytes(run.Moved), took,
			100*apart)
		if why != "" {
			text += "; " + why
		}
		b.events.Add("rebalance done", text)
	}
	return nil
}
