// Package repair restores redundancy and reclaims space. It replicates under-replicated extents, marks synced commits
// as durable, deletes unlinked files and freed blocks, and finds and heals corrupt replicas. Package rewrite handles
// healthy data that should be stored in another way.
//
// Every loop here reads a view of the replicated state, does a bounded amount of work, and proposes an op that records
// the result. The next view shows the remaining work, so any step can be interrupted, repeated, or continued by a new
// leader.
//
// Repairer does the cluster-wide work on the leader, and Jobs schedules it. The other types maintain a peer's local
// store, and package upkeep runs them:
//
//   - StartupVerifier and MissingReplicaDetector find replicas lost in a power cut or with a disk.
//   - FreedBlockDeleter deletes freed blocks, and OrphanSweeper deletes extents that were never committed.
//   - Scrubber finds bit rot, and LocalReplicaRepairer heals it.
//
// Code that drops a replica of live data must pass ReplicaDropSafetyCheck (Options.DropCheck) first.
//
// A piece is the part of an extent that one record of a file's map refers to. Off-site peers and off-site snapshots are
// called far peers and far states in packages meta and placement.
package repair

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// BlockDataPlane is the part of the data plane that repair uses.
type BlockDataPlane interface {
	Copy(
		ctx context.Context, s blockstore.Span, owner blockstore.ExtentOwner, from placement.ExtentLocation,
		to cluster.PeerID,
	) error
	Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error
	ReadStored(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error
	Verify(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, at cluster.PeerID) error
	Write(
		ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
	) ([]pool.WrittenExtent, error)
	WriteKeepingFree(
		ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
	) ([]pool.WrittenExtent, error)
	WriteTo(
		ctx context.Context, data []byte, owner blockstore.ExtentOwner, peers []cluster.PeerID,
	) (pool.WrittenExtent, error)
	WriteStripe(ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
		relieved ...cluster.PeerID) (pool.Stripe, error)
	SyncEach(ctx context.Context, peers []cluster.PeerID) []error
	RestartMark() uint64
	RestartedSince(peer cluster.PeerID, mark uint64) bool // if so, unsynced data may be lost
	// DeleteLater deletes uncommitted extents in the background.
	DeleteLater(s blockstore.Span, peers ...cluster.PeerID)
}

// Options configures a Repairer.
type Options struct {
	Session uint64                          // this peer's session; tags each extent it writes
	View    func() (*meta.StateView, error) // returns the newest local state
	Propose func(context.Context, meta.Op) (meta.Result, error)
	History *meta.SnapshotChangeTracker // subscribed to the state; only the jobs need it
	// ProposeInSession proposes an op that refers to extents written in the given session. It returns fault.Conflict if
	// that session has ended.
	ProposeInSession func(ctx context.Context, session uint64, op meta.Op) (meta.Result, error)
	// Recall asks the session's mount to flush a delegated file and end the delegation.
	Recall    func(ctx context.Context, session uint64, ino meta.Ino) error
	Members   func() cluster.View
	Pool      BlockDataPlane
	DropCheck *ReplicaDropSafetyCheck
	// PolicyFor returns the placement policy for additional replicas.
	PolicyFor func(layout placement.Layout, holders []cluster.PeerID) placement.Policy
	// Rate limits repair, rebalancing and encryption to this many bytes/s each. 0 means no limit.
	Rate int64
	Log  *slog.Logger
}

// Repairer runs the leader's repair passes. Two passes of the same kind must not run concurrently.
type Repairer struct {
	opts             Options
	session          atomic.Uint64
	rate             job.RateLimiter // throttles RestoreCopies
	offsiteThrottles offsiteThrottles

	orphans          []meta.Ino             // candidates of ReapOrphans, which may still be open
	orphansIndex     uint64                 // log index at which the candidates were listed
	lastOrphan       meta.Ino               // where the scan of all orphans resumes
	absentMounts     []absentMount          // mounts that the last pass waited for
	uncheckedOrphans job.DirtySet[meta.Ino] // orphans to examine in the next pass
	creations        creationLog
}

// New returns a Repairer.
func New(opts Options) *Repairer {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	rp := &Repairer{opts: opts, rate: job.RateLimiter{Limit: opts.Rate}}
	rp.SetSession(opts.Session)
	return rp
}

// recallTimeout limits the wait for a mount to end a delegation. A slower mount keeps flushing, and the next pass finds
// the delegation ended.
const recallTimeout = time.Second

// Recall ends the delegation of a file, because a delegated file cannot be rewritten.
func (rp *Repairer) Recall(ctx context.Context, file meta.Inode) error {
	if file.DelegatedTo == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	return rp.opts.Recall(ctx, file.DelegatedTo, file.Ino)
}

// Options returns the options of rp.
func (rp *Repairer) Options() Options { return rp.opts }

// Session returns this peer's current session.
func (rp *Repairer) Session() uint64 { return rp.session.Load() }

// SetSession switches to a new session of this peer.
func (rp *Repairer) SetSession(session uint64) { rp.session.Store(session) }
