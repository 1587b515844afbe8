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

// cyclicDependencyProxy has the cycles between the parts: each call from a part to one that is created after it. The
// methods find their target when they are called, which must not happen before Open has returned.
type cyclicDependencyProxy struct{ node *Node }

var (
	_ member.CopyVerifier      = cyclicDependencyProxy{}
	_ pool.RaftLogExtentSource = cyclicDependencyProxy{}
)

// withLogCallbacks adds the log's callbacks to opts. Nearly every part proposes to the log, and some also follow it.
func (c cyclicDependencyProxy) withLogCallbacks(opts raft.Options) raft.Options {
	n := c.node
	opts.Ahead = func(id cluster.PeerID) bool { return n.epochs.Histories.Ahead(id) }
	opts.CheckOwn = n.checkOwnProposal
	opts.OnApplied = func(index uint64) { n.subscriber.OnApplied(index) }
	opts.OnPrepared = func(id uint64) { n.subscriber.OnPrepared(id) }
	opts.OnReset = func(index uint64) { n.subscriber.OnReset(index) }
	opts.OnUnprepared = func() { n.subscriber.OnUnprepared() }
	opts.OnFetched = c.notifyCatchingUp
	opts.OnReleased = func(s lease.LogIndexSet) { n.mounted.Driver.Released(s); n.store.Releases.Set(s) }
	opts.OnLease = func(until time.Duration) { n.mounted.Driver.SetLease(until) }
	opts.OnLeader = func(term uint64, leading bool) { n.leader.onLeaderChange(term, leading) }
	opts.OnStandby = c.setStandby
	opts.OnLapse = func() { n.leader.onLeaseLapse() }
	opts.OnNote = func(from cluster.PeerID, note []byte) { n.leader.onReport(from, note) }
	return opts
}

// The saver of the checkpoint lies below the log. It announces snapshots, and uses the disks of the block store.

func (c cyclicDependencyProxy) notifyCatchingUp()  { c.node.mounted.Driver.CatchingUp() }
func (c cyclicDependencyProxy) beforeSnapshot()    { c.node.upkeep.MissedDeletions.BeforeSnapshot() }
func (c cyclicDependencyProxy) verifyState() error { return c.node.upkeep.VerifyState() }

func (c cyclicDependencyProxy) syncLog(index uint64) error { return c.node.store.Group.SyncUpTo(index) }

func (c cyclicDependencyProxy) upkeepWindow() (began time.Time, open bool) {
	return c.node.upkeep.Window.State().Began, c.node.upkeep.Window.IsOpen()
}

func (c cyclicDependencyProxy) checkpointDisks() (list []checkpoint.CopyTargetDisk) {
	if c.node.store.Machine.Level() >= level.Homes { // checkpoints are also written below the floor
		for _, d := range c.node.upkeep.Blocks.ExtraDisks() {
			list = append(list, d)
		}
	}
	return list
}

// The metadata store asks whether it must refuse a change, and what the user can do then.

func (c cyclicDependencyProxy) leavingErr() error      { return c.node.Membership.ReadOnlyErr() }
func (c cyclicDependencyProxy) isCutOff() bool         { return c.node.mounted.CutOff() }
func (c cyclicDependencyProxy) recoveryAdvice() string { return c.node.epochs.Advice() }

// The membership explains why this peer does not serve. Before it ends, the data must be safe on other peers.

func (c cyclicDependencyProxy) removedErr() error               { return c.node.epochs.RemovedErr() }
func (c cyclicDependencyProxy) heldBackReason() string          { return c.node.epochs.HeldBack() }
func (c cyclicDependencyProxy) Verified(id cluster.PeerID) bool { return c.node.upkeep.Verified(id) }

func (c cyclicDependencyProxy) giveUpPeers(ids []cluster.PeerID) error {
	return c.node.epochs.GiveUp(ids)
}

func (c cyclicDependencyProxy) StoreCondition(ctx context.Context, id cluster.PeerID) (member.StoreCondition, error) {
	return c.node.upkeep.StoreCondition(ctx, id)
}

func (c cyclicDependencyProxy) flushToLeave(ctx context.Context) error {
	return c.node.mounted.FlushToLeave(ctx)
}

// A rejoin tells which changes of the mount it would lose.

func (c cyclicDependencyProxy) describeUnsent(r *admin.Rejoin) {
	u := c.node.mounted.Unsent()
	r.UnsentChanges = u.Ops
	r.UnsentFiles = u.Files
	r.UnsentUnknown = u.Unknown
	r.Open = c.node.mounted.AtRisk()
	if !r.HasUnsent() {
		r.UnsentUnknown = c.node.mounted.UnsentInMemory()
	}
}

// The pool includes this peer's store, whose upkeep heals from the pool. It reads logged extents as the mount sees
// them.

func (c cyclicDependencyProxy) ownBlocks() blockstore.Store { return c.node.upkeep.Blocks }
func (c cyclicDependencyProxy) onStoreStarted(id cluster.PeerID, start uint64) {
	c.node.pool.RecordStart(id, start)
}

func (c cyclicDependencyProxy) onBadReplica(p cluster.PeerID, s blockstore.Span, k fault.Kind) {
	c.node.upkeep.OnBad(p, s, k)
}

func (c cyclicDependencyProxy) namedExtents(ctx context.Context, orphans []pool.OrphanReplica) ([]bool, error) {
	return c.node.upkeep.AreReferenced(ctx, orphans)
}

func (c cyclicDependencyProxy) intactBlocks(
	ctx context.Context, p cluster.PeerID, id blockstore.ID,
) (blockset.Set, error) {
	return c.node.upkeep.IntactBlocks(ctx, p, id)
}

func (c cyclicDependencyProxy) requestPull(ctx context.Context, to cluster.PeerID, o pool.CopyRequest) error {
	return c.node.upkeep.AskToPull(ctx, to, o)
}

func (c cyclicDependencyProxy) LoggedExtent(id blockstore.ID) (*blockstore.Extent, error) {
	return c.node.mounted.LoggedExtent(id)
}

func (c cyclicDependencyProxy) AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error) {
	return c.node.mounted.AwaitsPeer(id, p)
}

// The upkeep and the mount pass work to the jobs, which use the upkeep's gate and give way to the mount.

func (c cyclicDependencyProxy) isRepairCopying() bool { return c.node.repairs.IsCopying() }
func (c cyclicDependencyProxy) onFragmented(ino meta.Ino, off int64) {
	c.node.rewrites.QueueFragmented(ino, off)
}

func (c cyclicDependencyProxy) moveShard(ctx context.Context, shard extent.Extent) error {
	return c.node.leader.repairer.MoveShard(ctx, shard)
}

func (c cyclicDependencyProxy) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	return c.node.mounted.Recalls.Recall(ctx, session, ino)
}

// Gossip announces new reports to the presence, which reads them from it.

func (c cyclicDependencyProxy) onGossipChanged() { c.node.statusGossiper.UpdateHints() }
func (c cyclicDependencyProxy) refreshPresence(ctx context.Context) {
	c.node.statusGossiper.Refresh(ctx)
}
