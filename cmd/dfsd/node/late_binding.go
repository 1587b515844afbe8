package node

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/pool"
	"dfs/cluster/admin"
	"dfs/cluster/checkpoint"
	"dfs/cluster/lease"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/raft"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// lateBinding has the cycles between the parts: each call from a part to one that is created after it. The methods find
// their target when they are called, which must not happen before Open has returned.
type lateBinding struct{ node *Node }

var (
	_ member.CopyVerifier      = lateBinding{}
	_ pool.RaftLogExtentSource = lateBinding{}
)

// followLog adds the log's callbacks to opts. Nearly every part proposes to the log, and some also follow it.
func (l lateBinding) followLog(opts raft.Options) raft.Options {
	n := l.node
	opts.Ahead = func(id cluster.PeerID) bool { return n.epochs.Histories.Ahead(id) }
	opts.OnApplied = func(index uint64) { n.subscriber.OnApplied(index) }
	opts.OnPrepared = func(id uint64) { n.subscriber.OnPrepared(id) }
	opts.OnReset = func(index uint64) { n.subscriber.OnReset(index) }
	opts.OnUnprepared = func() { n.mounted.Driver.Unprepared() }
	opts.OnFetched = l.catchingUp
	opts.OnReleased = func(s lease.LogIndexSet) { n.mounted.Driver.Released(s); n.store.Releases.Set(s) }
	opts.OnLease = func(until time.Duration) { n.mounted.Driver.SetLease(until) }
	opts.OnLeader = func(term uint64, leading bool) { n.leader.onLeaderChange(term, leading) }
	opts.OnStandby = l.setStandby
	opts.OnLapse = func() { n.leader.onLeaseLapse() }
	opts.OnNote = func(from cluster.PeerID, note []byte) { n.leader.onReport(from, note) }
	return opts
}

// The saver of the checkpoint lies below the log. It announces snapshots, and uses the disks of the block store.

func (l lateBinding) catchingUp()        { l.node.mounted.Driver.CatchingUp() }
func (l lateBinding) beforeSnapshot()    { l.node.upkeep.Leftovers.BeforeSnapshot() }
func (l lateBinding) verifyState() error { return l.node.upkeep.VerifyState() }

func (l lateBinding) syncLog(index uint64) error { return l.node.store.Group.SyncUpTo(index) }

func (l lateBinding) burst() (began time.Time, open bool) {
	return l.node.upkeep.Burst.State().Began, l.node.upkeep.Burst.IsOpen()
}

func (l lateBinding) checkpointDisks() (list []checkpoint.CopyTargetDisk) {
	if l.node.store.Machine.Level() >= level.Homes {
		for _, d := range l.node.upkeep.Blocks.ExtraDisks() {
			list = append(list, d)
		}
	}
	return list
}

// The metadata store asks whether it must refuse a change, and what the user can do then.

func (l lateBinding) leavingErr() error { return l.node.Membership.ReadOnlyErr() }
func (l lateBinding) cutOff() bool      { return l.node.mounted.CutOff() }
func (l lateBinding) advice() string    { return l.node.epochs.Advice() }

// The membership explains why this peer does not serve. Before it ends, the data must be safe on other peers.

func (l lateBinding) removedErr() error               { return l.node.epochs.RemovedErr() }
func (l lateBinding) heldBack() string                { return l.node.epochs.HeldBack() }
func (l lateBinding) Verified(id cluster.PeerID) bool { return l.node.upkeep.Verified(id) }

func (l lateBinding) giveUp(ids []cluster.PeerID) error { return l.node.epochs.GiveUp(ids) }

func (l lateBinding) StoreCondition(ctx context.Context, id cluster.PeerID) (member.StoreCondition, error) {
	return l.node.upkeep.StoreCondition(ctx, id)
}

func (l lateBinding) flush(ctx context.Context) error { return l.node.mounted.FlushToLeave(ctx) }

// A rejoin tells which changes of the mount it would lose.

func (l lateBinding) describeUnsent(r *admin.Rejoin) {
	u := l.node.mounted.Unsent()
	r.UnsentChanges = u.Ops
	r.UnsentFiles = u.Files
	r.UnsentUnknown = u.Unknown
	r.Open = l.node.mounted.AtRisk()
	if !r.HasUnsent() {
		r.UnsentUnknown = l.node.mounted.UnsentInMemory()
	}
}

// The pool includes this peer's store, whose upkeep heals from the pool. It reads logged extents as the mount sees
// them.

func (l lateBinding) ownBlocks() blockstore.Store { return l.node.upkeep.Blocks }
func (l lateBinding) storeStarted(id cluster.PeerID, start uint64) {
	l.node.pool.RecordStart(id, start)
}

func (l lateBinding) badReplica(p cluster.PeerID, s blockstore.Span, k fault.Kind) {
	l.node.upkeep.OnBad(p, s, k)
}

func (l lateBinding) namedExtents(ctx context.Context, orphans []pool.OrphanReplica) ([]bool, error) {
	return l.node.upkeep.Named(ctx, orphans)
}

func (l lateBinding) intactBlocks(ctx context.Context, p cluster.PeerID, id blockstore.ID) (blockset.Set, error) {
	return l.node.upkeep.Intact(ctx, p, id)
}

func (l lateBinding) requestPull(ctx context.Context, to cluster.PeerID, o pool.CopyRequest) error {
	return l.node.upkeep.AskToPull(ctx, to, o)
}

func (l lateBinding) Logged(id blockstore.ID) (*blockstore.Extent, error) {
	return l.node.mounted.Logged(id)
}

func (l lateBinding) Awaits(id blockstore.ID, p cluster.PeerID) (bool, error) {
	return l.node.mounted.Awaits(id, p)
}

// The upkeep and the mount pass work to the jobs, which use the upkeep's gate and give way to the mount.

func (l lateBinding) copying() bool                      { return l.node.repairs.Copying() }
func (l lateBinding) fragmented(ino meta.Ino, off int64) { l.node.rewrites.QueueFragmented(ino, off) }

func (l lateBinding) moveShard(ctx context.Context, shard extent.Extent) error {
	return l.node.leader.repairer.MoveShard(ctx, shard)
}

func (l lateBinding) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	return l.node.mounted.Recalls.Recall(ctx, session, ino)
}

// Gossip announces new reports to the presence, which reads them from it.

func (l lateBinding) gossipChanged()                      { l.node.presence.UpdateHints() }
func (l lateBinding) refreshPresence(ctx context.Context) { l.node.presence.Refresh(ctx) }
