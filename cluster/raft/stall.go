package raft

import "dfs/net/cluster"

// DiskStallReporter tells which peers have a stalled disk: one that does not answer while the disks of others do. Its
// methods must not block, because a Group calls them during a turn (see the package comment), and handles no other
// event meanwhile.
type DiskStallReporter interface {
	// Stalled reports whether any disk of a peer, which may be this one, is stalled. Such a peer should not lead.
	Stalled(cluster.PeerID) bool
	// LogStalled reports whether the disk of this peer's log is stalled or busy. The peer applies no entry then.
	LogStalled() bool
	// PeersStalledToo reports whether neither this peer's disk nor those of other peers answer. Another leader would
	// not help then.
	PeersStalledToo() bool
}

// Limits for the leader's own writes. It watches them itself, because the DiskStallReporter may know nothing.
const (
	promptCommitTicks  = 10  // the followers are prompt if an entry is committed within this time
	slowWriteTicks     = 40  // with prompt followers, the leader hands over if its own write takes this long
	postCommitTicksMax = 200 // with any followers, it does so if its write lasts this long after the commit
)

// isStalled reports whether a disk of the peer id is known to be stalled.
func (c *Core) isStalled(id cluster.PeerID) bool {
	return c.opts.Stalls != nil && c.opts.Stalls.Stalled(id)
}

// watchDisk gives up the lease while the disk of this peer's log is stalled or busy, and the leadership if any of its
// disks is stalled or its own write lags. The heartbeats continue, so no other peer would take over by itself. The
// lease goes first, or the next leader would wait for this peer's mount.
func (c *Core) watchDisk() {
	c.leaseHolder.Abstain(c.opts.Stalls != nil && c.opts.Stalls.LogStalled())
	if !c.leading || (!c.isOwnWriteLagging() && !c.isStalled(c.opts.Self)) || c.IsTransferring() {
		return
	}
	if c.Transfer(c.now, cluster.PeerID{}) == nil {
		c.opts.Log.Warn("the disk is far behind those of others: handing over leadership")
	}
}

// isOwnWriteLagging reports whether the leader still writes entries that the others have committed long ago. It looks
// at the oldest pending write with entries, and records when that was committed.
//
// A slow write alone is not enough: if all disks are slow, another leader would be no better, and its election would
// wait for the disks too. Times are in ticks, which do not count while this process is stopped.
func (c *Core) isOwnWriteLagging() bool {
	for _, w := range c.pendingWrites {
		if len(w.Batch.Entries) == 0 {
			continue
		}
		if w.committedTick == 0 {
			if c.commitIndex >= w.Batch.Entries[0].Index {
				w.committedTick = c.ticks
			}
			return false
		}
		if c.opts.Stalls != nil && c.opts.Stalls.PeersStalledToo() {
			return false // the others wrote just before a common disk stalled
		}
		return (w.committedTick-w.issuedTick <= promptCommitTicks && c.ticks-w.issuedTick >= slowWriteTicks) ||
			c.ticks-w.committedTick >= postCommitTicksMax
	}
	return false
}
