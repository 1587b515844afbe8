package repair

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// ClusterHooks connects the jobs of this package and of package rewrite to the rest of the peer.
type ClusterHooks struct {
	Roster       func() cluster.View       // the members, without the pool's own observations
	Safety       func() meta.SafetySummary // zero while the state cannot be read
	MetadataFull func() bool               // the metadata disks are too full to create files
	Event        func(kind, text string, pairs ...any)
	ProposeFact  func(context.Context, state.ClusterFactOp) ([]byte, error)

	TrashSize     *trash.SizeEstimator
	FreeableSpace trash.FreedSpaceEstimator

	Sessions    func() ([]state.Session, error)
	Reports     func() []PeerSyncWatermarks      // each peer's latest report in this term
	FirstUnseen func() map[cluster.PeerID]uint64 // AbsentSession.FirstUnseen by member; 0 if present

	AskForReports func(index uint64) // raft.Group.RequestReports

	// WithMountsFlushed is drive.ClusterFlusher.Hold.
	WithMountsFlushed func(context.Context, func() error) (missed []string, err error)
	// AwaitLogReplicas is drive.LogReplicaWaiter.Await.
	AwaitLogReplicas func(context.Context, uint64, func([]cluster.PeerID) bool) (bool, error)
}

// Jobs schedules the background work of a Repairer.
type Jobs struct {
	// Progress tracks the under-replicated bytes. Each peer computes it from its own copy of the state, so any peer can
	// report repair progress.
	Progress job.ProgressMeter
	Trash    trash.LateWriteCandidates // must be subscribed to the state
	Offsite  OffsiteBacklogs           // must be subscribed to the state

	repairer  *Repairer
	hooks     ClusterHooks
	isCopying atomic.Bool
	isStuck   atomic.Bool
	noSpace   noSpaceBackoff // used only by copiesJob

	reportedStuck atomic.Bool // "repair stuck" was emitted, and "repair done" not yet

	mu      sync.Mutex
	episode repairEpisode
}

// NewJobs returns the jobs of rp.
func NewJobs(rp *Repairer, hooks ClusterHooks) *Jobs { return &Jobs{repairer: rp, hooks: hooks} }

// Jobs lists the jobs for the runner.
func (j *Jobs) Jobs() []job.Job {
	return []job.Job{
		j.backlinksJob(),
		j.quotasJob(),
		j.copiesJob(),
		j.offsiteCopiesJob(),
		j.offsiteLagJob(),
		j.offsiteSnapshotJob(),
		j.offsiteOnlyJob(),
		j.loggedExtentsJob(),
		j.orphansJob(),
		j.pruneJob(),
		j.trashJob(),
		{Name: "end of a repair", Every: job.ShortInterval, EveryPeer: true, Step: j.reportEnd},
		{Name: "progress of repair", Every: time.Second, EveryPeer: true, Step: j.measureProgress},
	}
}

func (j *Jobs) measureProgress(ctx context.Context) (job.StepResult, error) {
	remaining := j.hooks.Safety().Below.Bytes()
	j.Progress.Observe(time.Now(), remaining)
	if remaining == 0 {
		return job.Done, nil
	}
	return job.Done, job.Count(ctx, nil)
}
