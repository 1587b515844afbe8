package raft

import "dfs/net/cluster"

// DiskStallReporter tells which peers have a disk that does not answer while the disks of others do. Its methods are
// called in turns, so they must not block.
type DiskStallReporter interface {
	// Stalled reports that about any disk of a peer, which may be this one. Such a peer should not lead.
	Stalled(cluster.PeerID) bool
	// LogStalled reports that about the disk of this peer's log, also if it is busy. The peer applies no entry then.
	LogStalled() bool
	// Shared reports that this peer's disk hangs, and the disks of other peers too.
	Shared() bool
}

// A leader whose write hangs hands over by its own observation too, because Stalls may know nothing.
const (
	promptCommitTicks  = 10  // the other disks are prompt if they commit an entry in this time
	slowWriteTicks     = 40  // then the leader hands over if its own write takes longer than this
	postCommitTicksMax = 200 // otherwise it does so only if its write lasts for this time after the commit
)

func (c *Core) isStalled(id cluster.PeerID) bool {
	return c.opts.Stalls != nil && c.opts.Stalls.Stalled(id)
}

// watchDisk gives up the lease and the leadership while this peer's disk hangs. The heartbeats continue, so no other
// peer would take over by itself. The lease goes first, or the next leader would wait for this peer's mount.
func (c *Core) watchDisk() {
	c.leaseHolder.Abstain(c.opts.Stalls != nil && c.opts.Stalls.LogStalled())
	if !c.leading || (!c.isOwnWriteLagging() && !c.isStalled(c.opts.Self)) || c.IsTransferring() {
		return
	}
	if c.Transfer(c.now, cluster.PeerID{}) == nil {
		c.opts.Log.Warn("the disk is far behind those of others: handing over leadership")
	}
}

// isOwnWriteLagging reports whether the leader still writes entries that the others have committed long ago. If all
// disks are slow, another leader would be no better, and its election would wait for the disks too. Ticks do not count
// the time for which this process was stopped.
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
		if c.opts.Stalls != nil && c.opts.Stalls.Shared() { // the others wrote just before a common disk stalled
			return false
		}
		return (w.committedTick-w.issuedTick <= promptCommitTicks && c.ticks-w.issuedTick >= slowWriteTicks) ||
			c.ticks-w.committedTick >= postCommitTicksMax
	}
	return false
}
