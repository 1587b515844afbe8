// Package rafttest runs several raft.Cores against each other in virtual time, for simulators.
//
// Each Replica has a real Core, and a real log on a disk in memory. The replicas talk through a simnet.VirtualNet, and
// their clocks have different speeds. Writes, applies and snapshots take random times. The simulator supplies a Host
// for each replica: its state machine and its mount. The package itself checks that all replicas apply the same
// entries.
//
// The same random numbers give the same run if the test also fixes the election timeouts, see raft.Core.
package rafttest

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"math/rand/v2"
	"slices"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/raft"
	"dfs/net/clock/agenda"
	"dfs/net/cluster"
	"dfs/net/simnet"
)

// Cluster is the replicas, their network and the clock. It is not safe for concurrent use.
type Cluster struct {
	Rand        *rand.Rand
	Net         *simnet.VirtualNet
	Now         time.Duration
	Replicas    []*Replica
	History     map[uint64]string // the Bodies of every entry that some replica has applied
	Counts      Counts
	FaultsEnded bool            // EndFaults was called
	IdlePolicy  raft.IdlePolicy // for replicas that start from now on; may be nil
	Break       BrokenRule      // a rule to break on purpose; empty: none

	fail           func(format string, args ...any)
	failed         bool
	snapshotWeight int64 // see raft.CoreOptions.SnapshotWeight
	useShortcuts   bool  // proposals take shortcuts
	events         agenda.Queue[func()]
	trace          hash.Hash // of all events so far
}

// Counts has the numbers of events in a run, so that a test can check what its runs have covered. CheapSnapshots were
// sent although the log would have been enough. Rebuilds are copies of another replica's state at a start.
type Counts struct {
	Crashes, PowerCuts, Partitions, Snapshots, CheapSnapshots, Rebuilds, Elections, LostLeases, LongLeases, Events int

	LateWrites int // writes with SyncLater
	LostTails  int // power cuts that took applied entries from a log
}

// Add adds the counts of another run.
func (c *Counts) Add(other Counts) {
	c.Crashes += other.Crashes
	c.PowerCuts += other.PowerCuts
	c.Partitions += other.Partitions
	c.Snapshots += other.Snapshots
	c.CheapSnapshots += other.CheapSnapshots
	c.Rebuilds += other.Rebuilds
	c.Elections += other.Elections
	c.LostLeases += other.LostLeases
	c.LongLeases += other.LongLeases
	c.Events += other.Events
	c.LateWrites += other.LateWrites
	c.LostTails += other.LostTails
}

// New returns a cluster without replicas. It reports a broken rule to fail, and runs no event after that.
func New(rng *rand.Rand, fail func(format string, args ...any)) *Cluster {
	c := &Cluster{
		Rand:    rng,
		Net:     simnet.NewVirtualNet(rng),
		History: map[uint64]string{},
		fail:    fail,
		trace:   sha256.New(),
	}
	c.snapshotWeight = []int64{16 << 20, 400 << 10, 80 << 10, 1}[rng.IntN(4)] // as heavy as 2000, 50, 10 and no entries
	c.useShortcuts = rng.IntN(3) != 0
	c.Net.SetConditions(simnet.LinkConditions{Min: 200 * time.Microsecond, Max: 20 * time.Millisecond, Loss: 0.01})
	return c
}

// Add adds a replica that is not started yet. The first one begins as the only voter; the others know nothing.
func (c *Cluster) Add(id cluster.PeerID, h Host) *Replica {
	n := len(c.Replicas)
	r := &Replica{
		cluster: c,
		host:    h,
		N:       n,
		ID:      id,
		Disk:    disktest.NewMemory(),
		Session: uint64(n+1) << 32,
		skew:    1 + (c.Rand.Float64()-0.5)/25,
		offset:  time.Duration(c.Rand.Int64N(int64(time.Hour))),
		delays:  map[cluster.PeerID]time.Duration{},
	}
	c.Replicas = append(c.Replicas, r)
	return r
}

func (c *Cluster) replica(id cluster.PeerID) *Replica {
	return c.Replicas[slices.IndexFunc(c.Replicas, func(r *Replica) bool { return r.ID == id })]
}

// After runs fn when d has passed.
func (c *Cluster) After(d time.Duration, fn func()) { c.events.Add(c.Now+d, fn) }

// RandomDuration returns a random time from lo up to hi.
func (c *Cluster) RandomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(c.Rand.Int64N(int64(hi-lo)))
}

// Trace returns a hash of all events so far.
func (c *Cluster) Trace() string { return fmt.Sprintf("%x", c.trace.Sum(nil)) }

// failf reports a broken rule, and ends the run.
func (c *Cluster) failf(format string, args ...any) {
	c.failed = true
	c.fail(format, args...)
}

// RunUntil runs all events up to the time end.
func (c *Cluster) RunUntil(end time.Duration) {
	for !c.failed {
		at, arrives := c.Net.NextEventTime()
		switch {
		case arrives && at <= end && !c.events.Due(at-1): // an arrival precedes the events of its time
			c.deliver()
		case c.events.Due(end):
			e := c.events.Pop()
			c.Now = e.At
			fmt.Fprint(c.trace, "e", e.At, e.Order)
			e.What()
		default:
			c.Now = end
			return
		}
		c.Counts.Events++
	}
}

// deliver passes the next message to its receiver. The message is lost if that replica is stopped or of another epoch.
func (c *Cluster) deliver() {
	e, _ := c.Net.Next()
	c.Now = e.At
	from, to := c.replica(e.From), c.replica(e.To)
	fmt.Fprint(c.trace, "n", e.At, from.N, to.N, e.Kind)
	c.trace.Write(e.Body.Fields)
	if to.Core == nil || to.Epoch != from.Epoch {
		return
	}
	if err := to.Core.Receive(to.Clock(), e.From, e.Kind, e.Body); err != nil {
		c.failf("message from %d to %d: %v", from.N, to.N, err)
	}
	to.RunEffects()
}

// InjectFaults causes a fault now, and further ones until EndFaults: crashes, power cuts, partitions, slow or lossy
// links, and transfers of the leadership.
func (c *Cluster) InjectFaults() {
	if c.FaultsEnded {
		return
	}

	c.After(c.RandomDuration(300*time.Millisecond, 3*time.Second), c.InjectFaults)
	r := c.Replicas[c.Rand.IntN(len(c.Replicas))]
	other := c.Replicas[c.Rand.IntN(len(c.Replicas))]

	switch c.Rand.IntN(8) {
	case 0, 1, 2:
		if r.Core == nil {
			return
		}
		r.Crash(c.Rand.IntN(2) == 0)
		c.After(c.RandomDuration(0, 4*time.Second), r.Start)
	case 3:
		c.Counts.Partitions++
		c.Net.Cut(r.ID, other.ID)
	case 4:
		c.Counts.Partitions++
		for _, o := range c.Replicas {
			if o != r {
				c.Net.Cut(r.ID, o.ID)
				c.Net.Cut(o.ID, r.ID)
			}
		}
	case 5:
		c.Net.Heal()
	case 6:
		c.Net.SetConditions(simnet.LinkConditions{
			Min:  100 * time.Microsecond,
			Max:  c.RandomDuration(time.Millisecond, 60*time.Millisecond),
			Loss: c.Rand.Float64() / 15,
		})
	case 7:
		if r.Core != nil && r.Core.Transfer(r.Clock(), other.ID) == nil {
			r.RunEffects()
		}
	}

	if c.Rand.IntN(2) == 0 {
		c.Net.Heal()
	}
}

// EndFaults ends all faults, and starts the replicas that are stopped.
func (c *Cluster) EndFaults() {
	c.FaultsEnded = true
	c.Net.Heal()
	c.Net.SetConditions(simnet.LinkConditions{Min: time.Millisecond, Max: 2 * time.Millisecond})
	for _, r := range c.Replicas {
		clear(r.delays)
		r.Start()
	}
}
