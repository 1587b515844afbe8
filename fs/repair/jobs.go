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

// ClusterHooks tells the jobs of this package and of package rewrite about the cluster.
type ClusterHooks struct {
	Roster       func() cluster.View       // the members, without what the pool has learned about them
	Safety       func() meta.SafetySummary // zero while the state cannot be read
	MetadataFull func() bool               // the disks of the metadata are so full that new names are refused
	Event        func(kind, text string, pairs ...any)
	ProposeFact  func(context.Context, state.ClusterFactOp) ([]byte, error)

	TrashSize     *trash.SizeEstimator
	FreeableSpace trash.FreedSpaceEstimator

	Sessions    func() ([]state.Session, error)
	Reports     func() []PeerSyncWatermarks      // the peers' latest reports in this term
	FirstUnseen func() map[cluster.PeerID]uint64 // AbsentSession.Unseen of each member; 0 if it is not absent

	AskForReports func(index uint64) // raft.Group.RequestReports

	WithMountsFlushed func(context.Context, func() error) (missed []string, err error)         // drive.ClusterFlusher.Hold
	AwaitLogReplicas  func(context.Context, uint64, func([]cluster.PeerID) bool) (bool, error) // drive.LogReplicaWaiter.Await
}

// Jobs is the background work of a Repairer.
type Jobs struct {
	// Progress measures the bytes that lack copies. Every peer sees them in its own state, so each can report the
	// progress of the repair, whoever leads.
	Progress job.ProgressMeter
	Trash    trash.LateWriteCandidates // must be subscribed to the state
	Offsite  OffsiteBacklogs           // likewise

	repairer  *Repairer
	hooks     ClusterHooks
	isCopying atomic.Bool
	isStuck   atomic.Bool
	noSpace   noSpaceBackoff // used only by copiesJob

	reportedStuck atomic.Bool // this peer has reported a stuck repair, and not yet its end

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
