package node

import (
	"context"
	"slices"

	"dfs/cluster/backups"
	"dfs/cluster/job"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
)

// openJobs creates the background work for the whole drive.
func (n *Node) openJobs() {
	repairer := repair.New(repair.Options{
		Session:          n.session.ID.Load(),
		View:             n.store.NewestFullView,
		Propose:          n.applyForJob,
		ProposeInSession: n.applyForJobUnder,
		Recall:           n.mounted.Recalls.Recall,
		Members:          n.pool.View,
		Pool:             n.pool,
		DropCheck:        n.upkeep.DropCheck,
		PolicyFor:        n.pool.Policy,
		Rate:             n.cfg.RepairRate,
		Log:              n.log,
		History:          &n.store.History,
	})

	n.leader = n.newLeaderDuties(repairer)
	hooks := repair.ClusterHooks{
		Roster:            n.roster.View,
		Safety:            n.store.Safety,
		Event:             n.events.Add,
		MetadataFull:      n.store.Cramped.Load,
		ProposeFact:       n.store.Propose,
		WithMountsFlushed: n.SnapshotService.Flushes.Hold,
		AwaitLogReplicas:  n.logWaiter.Await,
		Sessions:          n.store.Sessions,
		Reports:           n.leader.mountDuties.ReportsOnOpenFiles,
		FirstUnseen:       n.leader.mountDuties.Unseen,
		AskForReports:     n.store.Group.RequestReports,
		TrashSize:         &n.store.TrashSize,
		FreeableSpace:     n.upkeep.FreeableSpaceOn,
	}
	n.repairs = repair.NewJobs(repairer, hooks)

	n.foregroundActivity = &drive.ForegroundActivityCounter{Mount: n.mounted}
	n.rewrites = rewrite.NewJobs(rewrite.New(repairer), rewrite.Options{
		ClusterHooks: hooks,
		Repair:       n.repairs,
		Facts:        n.store.ReadFacts,
		Propose:      n.store.Propose,
		SurplusAfter: n.cfg.SurplusAfter,
		BalanceAfter: n.cfg.BalanceAfter,
		DefragAfter:  n.cfg.Calm,
		ConvertAfter: n.cfg.StripeAfter,
		Requests:     n.foregroundActivity.Requests,
	})

	n.PlanRegistry = &backups.PlanRegistry{
		Self:     n.id.ID(),
		Facts:    n.store.ReadFacts,
		Propose:  n.store.Propose,
		Member:   n.roster.Member,
		Serving:  n.started.Load,
		Event:    n.events.Add,
		Expected: n.expectedPeers,
		Secrets:  backups.SecretStore{Data: n.data.Path, Cipher: n.data.Cipher},
	}
}

func (n *Node) runJobs(ctx context.Context) error {
	quotas := &driveadmin.QuotaMonitor{Self: n.id.ID(), Store: n.store, Now: n.cfg.Machine.Now}
	n.leader.jobs.Run(ctx, slices.Concat(n.PlanRegistry.Jobs(), n.repairs.Jobs(), n.rewrites.Jobs(),
		n.snapshotJobs(), []job.Job{quotas.Job()})...)
	return nil
}

// JobWork returns how much each job has worked in this daemon.
func (n *Node) JobWork() map[string]int64 { return n.leader.jobs.WorkCounts() }

func (n *Node) applyForJob(ctx context.Context, op meta.Op) (meta.Result, error) {
	r, err := n.store.Apply(ctx, op)
	return r, job.Count(ctx, err)
}

func (n *Node) applyForJobUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error) {
	r, err := n.store.ApplyUnder(ctx, session, op)
	return r, job.Count(ctx, err)
}
