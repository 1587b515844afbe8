package rafttest

import (
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/latency"
)

// Delay implements raft.DelaySource.
func (r *Replica) Delay(id cluster.PeerID) time.Duration { return r.delays[id] }

// LongLeases implements raft.DelaySource.
func (r *Replica) LongLeases() bool { return true }

// SetDelay sets the delay that the replica has measured for a peer. The network does not change.
func (r *Replica) SetDelay(id cluster.PeerID, d time.Duration) { r.delays[id] = d }

// VaryDelays changes the delays that replicas have measured, again and again until EndFaults. The delays are unrelated
// to the network, and replicas disagree about them, because safety must not depend on a measurement. Most of the time a
// majority is fast, so that elections end while long leases still last.
func (c *Cluster) VaryDelays() {
	if c.FaultsEnded {
		return
	}
	c.After(c.RandomDuration(time.Second, 8*time.Second), c.VaryDelays)
	slow := c.Replicas[c.Rand.IntN(len(c.Replicas))]
	noDelays := c.Rand.IntN(4) == 0

	for _, r := range c.Replicas {
		if state, until := r.lease(); state == lease.Held && until-r.Clock() > lease.Length {
			c.Counts.LongLeases++
		}
		clear(r.delays)
		if !noDelays && r != slow && c.Rand.IntN(4) > 0 {
			r.SetDelay(slow.ID, c.RandomDuration(0, latency.ScaleMax*latency.Usual))
		}
		if !noDelays && c.Rand.IntN(10) == 0 {
			r.SetDelay(c.Replicas[c.Rand.IntN(len(c.Replicas))].ID, c.RandomDuration(0, 3*latency.Usual))
		}
	}
}

// lease returns the state and the end of the replica's lease. A stopped replica has lost it.
func (r *Replica) lease() (lease.State, time.Duration) {
	if r.Core == nil {
		return lease.Lost, 0
	}
	return r.Core.Lease(r.Clock())
}
