package raft

import (
	"slices"
	"time"

	"dfs/net/cluster"
)

// A laggard is a mount for which the changes of other peers keep waiting. To find it, the leader measures for some
// entries how long after the commit each mount acknowledges them.
const (
	// An acknowledgement is late after this time. Even a prompt mount may hear of a commit only after MaxDelay.
	lateAckThreshold = MaxDelay * 3 / 2
	laggardScoreMin  = 10          // a mount with this score is a laggard
	laggardScoreTTL  = time.Minute // it stops being one after this time without a late acknowledgement
)

// laggardTracker holds the leader's measurements of one term. One entry is measured at a time.
type laggardTracker struct {
	sampledIndex    uint64           // the entry that is being measured
	committedAt     time.Duration    // when it was committed
	awaitedMounts   []cluster.PeerID // the mounts that have not acknowledged it yet
	lastCommitIndex uint64           // the commit index at the last check
	mounts          map[cluster.PeerID]ackLateness
}

// ackLateness describes a mount's recent acknowledgements.
type ackLateness struct {
	score      int           // rises with each late one, and falls with each prompt one
	meanWait   time.Duration // moving average of the late ones
	lastLateAt time.Duration // when the last late one arrived
}

// watchLaggards records the mounts that have acknowledged the measured entry. When all have, it begins to measure the
// next commit, at most once a tick.
func (c *Core) watchLaggards() {
	tracker := &c.lead.laggards
	tracker.awaitedMounts = slices.DeleteFunc(tracker.awaitedMounts, func(id cluster.PeerID) bool {
		if c.lead.leaseTable.LacksAck(id, tracker.sampledIndex) {
			return false
		}
		tracker.record(id, c.now)
		return true
	})

	if c.commitIndex > tracker.lastCommitIndex && len(tracker.awaitedMounts) == 0 && c.now-tracker.committedAt >= Tick {
		tracker.sampledIndex = c.commitIndex
		tracker.committedAt = c.now
		for _, id := range c.conf.peers {
			switch {
			case slices.Contains(c.lead.awaitedBy[id], tracker.sampledIndex): // a mount's own change does not count
			case c.lead.leaseTable.LacksAck(id, tracker.sampledIndex):
				tracker.awaitedMounts = append(tracker.awaitedMounts, id)
			default:
				tracker.record(id, c.now)
			}
		}
	}
	tracker.lastCommitIndex = c.commitIndex
}

// record updates the score of a mount that has acknowledged the measured entry at the time now.
func (t *laggardTracker) record(id cluster.PeerID, now time.Duration) {
	lateness := t.mounts[id]
	wait := now - t.committedAt
	switch {
	case wait < lateAckThreshold:
		lateness.score = max(lateness.score-1, 0)
	case lateness.score == 0:
		lateness = ackLateness{1, wait, now}
	default:
		lateness = ackLateness{min(lateness.score+1, 2*laggardScoreMin), (3*lateness.meanWait + wait) / 4, now}
	}
	t.mounts[id] = lateness
}

// worstLaggard returns the laggard with the longest waits, or the zero id.
func (c *Core) worstLaggard() (worst cluster.PeerID) {
	mounts := c.lead.laggards.mounts
	for _, id := range c.conf.peers {
		m := mounts[id]
		if m.score >= laggardScoreMin && c.now-m.lastLateAt < laggardScoreTTL && c.lead.leaseTable.IsHolder(id) &&
			m.meanWait > mounts[worst].meanWait {
			worst = id
		}
	}
	return worst
}
