// Package repair finishes the work that the committed state shows as unfinished: extents with too few copies, commits
// that may not be on disk, orphans that nobody has open, untrimmed truncations, freed blocks that were not deleted, and
// extents that were written but never committed. Data that is sound is the business of package rewrite.
//
// All loops here have the same form. They read a view, decide, do a bounded piece of work, and propose one op that says
// it is done. Unfinished work shows in the next view. So every step may be interrupted, repeated, or continued by a new
// leader.
//
// Repairer does this for the whole drive, on the leader, and Jobs says when. The other types handle the peer's own
// store, and package upkeep runs them. StartupVerifier and MissingReplicaDetector find extents that a power cut has
// removed, FreedBlockDeleter deletes freed blocks, OrphanSweeper deletes extents that were never committed, Scrubber
// finds rot, and LocalReplicaRepairer repairs it.
//
// Whoever gives up a copy of data that is still needed asks the ReplicaDropSafetyCheck (Options.Gate) first.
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
	RestartedSince(peer cluster.PeerID, mark uint64) bool // then it may have lost unsynced bytes
	// Deletes, in the background, extents that no map will ever name.
	DeleteLater(s blockstore.Span, peers ...cluster.PeerID)
}

// Options are the options of a Repairer.
type Options struct {
	Session uint64                          // session of this peer, recorded with everything that it writes
	View    func() (*meta.StateView, error) // the newest state
	Propose func(context.Context, meta.Op) (meta.Result, error)
	History *meta.SnapshotChangeTracker // subscribed to the state; only the jobs need it
	// ProposeUnder is Propose of an op that names extents written in a session. If that session has ended, it returns
	// fault.Conflict.
	ProposeInSession func(ctx context.Context, session uint64, op meta.Op) (meta.Result, error)
	// Recall makes the mount of a session flush a file that is delegated to it, and end the delegation.
	Recall    func(ctx context.Context, session uint64, ino meta.Ino) error
	Members   func() cluster.View
	Pool      BlockDataPlane
	DropCheck *ReplicaDropSafetyCheck
	PolicyFor func(layout placement.Layout, holders []cluster.PeerID) placement.Policy // selects the peers for further replicas
	// maximum bytes a second that RestoreCopies copies, and that balancing and encryption each write; 0: no limit
	Rate int64
	Log  *slog.Logger
}

// Repairer runs the leader's passes. Two passes of one kind must not run at the same time.
type Repairer struct {
	opts             Options
	session          atomic.Uint64
	rate             job.RateLimiter // of RestoreCopies
	offsiteThrottles offsiteThrottles

	orphans          []meta.Ino // for ReapOrphans: orphans that were seen, and may still be open
	orphansIndex     uint64     // index of the state in which they were seen
	lastOrphan       meta.Ino
	absentMounts     []absentMount          // in the last pass
	uncheckedOrphans job.DirtySet[meta.Ino] // orphans that are not known to wait for these mounts
	creations        creationLog
}

// New returns a Repairer.
func New(opts Options) *Repairer {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	rp := &Repairer{opts: opts, rate: job.RateLimiter{Limit: opts.Rate}}
	rp.SetSession(opts.Session)
	return rp
}

// recallTimeout is how long a pass waits for a mount's answer. A slower mount continues its flush, and the next pass
// finds it done.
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

// Session returns the present session of this peer.
func (rp *Repairer) Session() uint64 { return rp.session.Load() }

// SetSession sets a new session of this peer.
func (rp *Repairer) SetSession(session uint64) { rp.session.Store(session) }
