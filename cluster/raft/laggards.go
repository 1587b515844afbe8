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

// laggardTracker has the measurements of one term.
type laggardTracker struct {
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
	l := &c.laggards
	l.awaited = slices.DeleteFunc(l.awaited, func(id cluster.PeerID) bool {
		if c.table.LacksAck(id, l.index) {
			return false
		}
		l.record(id, c.now)
		return true
	})

	if c.commit > l.commit && len(l.awaited) == 0 && c.now-l.committed >= Tick {
		l.index = c.commit
		l.committed = c.now
		for _, id := range c.conf.peers {
			switch {
			case slices.Contains(c.awaitedBy[id], l.index): // its own change
			case c.table.LacksAck(id, l.index):
				l.awaited = append(l.awaited, id)
			default:
				l.record(id, c.now)
			}
		}
	}
	l.commit = c.commit
}

// record notes that the measured entry no longer waits for a mount.
func (l *laggardTracker) record(id cluster.PeerID, now time.Duration) {
	m := l.mounts[id]
	wait := now - l.committed
	switch {
	case wait < laggardWait:
		m.score = max(m.score-1, 0)
	case m.score == 0:
		m = ackLateness{1, wait, now}
	default:
		m = ackLateness{min(m.score+1, 2*laggardScore), (3*m.wait + wait) / 4, now}
	}
	l.mounts[id] = m
}

// worstLaggard returns the laggard with the longest waits, or the zero id.
func (c *Core) worstLaggard() (worst cluster.PeerID) {
	all := c.laggards.mounts
	for _, id := range c.conf.peers {
		m := all[id]
		if m.score >= laggardScore && c.now-m.lastLate < laggardMemory && c.table.IsHolder(id) &&
			m.wait > all[worst].wait {
			worst = id
		}
	}
	return worst
}
