package raft

import (
	"slices"
	"time"

	"dfs/net/cluster"
)

// A laggard is a mount for which the changes of other peers keep waiting. To find it, the leader measures for some
// entries how long after the commit each mount acknowledges them.
const (
	laggardWait   = MaxDelay * 3 / 2 // a prompt mount may hear of a commit only after MaxDelay
	laggardScore  = 10
	laggardMemory = time.Minute
)

// slowAckMountTracker has the measurements of one term.
type slowAckMountTracker struct {
	index     uint64           // of the entry that is measured
	committed time.Duration    // its time
	awaited   []cluster.PeerID // the mounts that still lack it
	commit    uint64           // at the last check
	mounts    map[cluster.PeerID]ackLateness
}

// ackLateness describes a mount's recent acknowledgements.
type ackLateness struct {
	score    int           // rises with each late one, and falls with each prompt one
	wait     time.Duration // moving average of the late ones
	lastLate time.Duration // of the last late one
}

// watchLaggards continues the leader's measurement, or begins the next one.
func (c *Core) watchLaggards() {
	tracker := &c.laggards
	tracker.awaited = slices.DeleteFunc(tracker.awaited, func(id cluster.PeerID) bool {
		if c.table.LacksAck(id, tracker.index) {
			return false
		}
		tracker.record(id, c.now)
		return true
	})

	if c.commit > tracker.commit && len(tracker.awaited) == 0 && c.now-tracker.committed >= Tick {
		tracker.index = c.commit
		tracker.committed = c.now
		for _, id := range c.conf.peers {
			switch {
			case slices.Contains(c.awaitedBy[id], tracker.index): // its own change
			case c.table.LacksAck(id, tracker.index):
				tracker.awaited = append(tracker.awaited, id)
			default:
				tracker.record(id, c.now)
			}
		}
	}
	tracker.commit = c.commit
}

// record notes that the measured entry no longer waits for a mount.
func (t *slowAckMountTracker) record(id cluster.PeerID, now time.Duration) {
	lateness := t.mounts[id]
	wait := now - t.committed
	switch {
	case wait < laggardWait:
		lateness.score = max(lateness.score-1, 0)
	case lateness.score == 0:
		lateness = ackLateness{1, wait, now}
	default:
		lateness = ackLateness{min(lateness.score+1, 2*laggardScore), (3*lateness.wait + wait) / 4, now}
	}
	t.mounts[id] = lateness
}

// worstLaggard returns the laggard with the longest waits, or the zero id.
func (c *Core) worstLaggard() (worst cluster.PeerID) {
	mounts := c.laggards.mounts
	for _, id := range c.conf.peers {
		m := mounts[id]
		if m.score >= laggardScore && c.now-m.lastLate < laggardMemory && c.table.IsHolder(id) &&
			m.wait > mounts[worst].wait {
			worst = id
		}
	}
	return worst
}
