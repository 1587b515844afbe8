package raft

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

// An idle learner gets one heartbeat a second, and the log in batches: the leader joins its messages with entries
// into one delayed message (delayed.go). The consensus library does not know of that. To it the learner is merely slow.

const (
	// A batch is sent when it has this many entries or bytes. It is small, because a mount that wakes must apply it
	// before its first answer.
	batchEntriesMax = 64
	batchBytesMax   = 256 << 10
	// standbyEntriesMax replaces batchEntriesMax on standby. It stays below the library's limit, because each entry may
	// count as a message in flight.
	standbyEntriesMax = inflightMessages - 8
	// batchVotersMin is the least number of voters for batches. With fewer, the learners have the only other copies of
	// the log, and only those on standby get batches.
	batchVotersMin = 3
	// wakeGap replaces the least time between two lease rounds while a mount wakes.
	wakeGap = 2 * time.Millisecond
)

// idlePeerTable is the leader's record of the idle peers, for one term.
type idlePeerTable struct {
	byID            map[uint64]*idlePeer
	lastUrgentIndex uint64        // the newest entry that no peer may learn late
	wakingUntil     time.Duration // until this time a mount may be waiting for its first grant after an idle period
}

// idlePeer is the leader's record of a peer whose last report asked for no lease.
type idlePeer struct {
	lastReport    time.Duration // when its last report arrived
	wantsBatches  bool          // see lease.HolderReport.Batches
	noDelayUntil  time.Duration // until this time it waits for something, and its messages are not held
	lastHeartbeat time.Duration // when it was last sent a heartbeat
	sentUpTo      uint64        // it was sent the entries up to this index, and their commit
	readIndex     uint64        // the index of its newest read

	standby, eager bool          // see lease.HolderReport
	reportedUpTo   uint64        // it has reported on the entries up to this index
	requestedUpTo  uint64        // RequestReports wants its report on the entries up to this index
	requestedAt    time.Duration // since when reportedUpTo is below requestedUpTo
}

// recordIdleReport records at the leader whether a peer is idle.
func (c *Core) recordIdleReport(from cluster.PeerID, r lease.HolderReport) {
	id := from.Raft()
	idle := c.lead.idlePeers.byID[id]

	// The peer no longer wants batches or has left its standby, so it gets all that was held for it.
	if idle != nil && ((idle.wantsBatches && !r.Batches) || (idle.standby && !r.Standby)) {
		c.lead.lastAnswer[id] = c.now // its last heartbeat may be old
		c.out.Send = append(c.out.Send, c.takeDelayed(from, nil)...)
	}

	switch {
	case r.Lease != 0 && idle == nil:
		return
	case r.Lease != 0:
		delete(c.lead.idlePeers.byID, id)
		c.lead.idlePeers.wakingUntil = c.now + lease.Length
		return
	case idle == nil:
		idle = &idlePeer{}
		c.lead.idlePeers.byID[id] = idle
	}

	idle.lastReport = c.now
	idle.wantsBatches = r.Batches
	idle.standby = r.Standby
	idle.eager = r.Eager
	idle.reportedUpTo = r.Seen.Prefix
}

// servePromptly makes the leader serve an idle peer like any other for a while, because that peer waits for something.
func (c *Core) servePromptly(id cluster.PeerID) {
	if idle := c.lead.idlePeers.byID[id.Raft()]; idle != nil && idle.wantsBatches {
		idle.noDelayUntil = c.now + lease.IdleReportInterval
		c.out.Send = append(c.out.Send, c.takeDelayed(id, nil)...)
	}
}

// idleLearner returns the record of the peer id if it is a learner that asks for batches and still reports, and
// otherwise nil. While the members change it always returns nil, because the leader must then know at each moment which
// peers answer.
func (c *Core) idleLearner(id uint64) *idlePeer {
	idle := c.lead.idlePeers.byID[id]
	if idle == nil || !idle.wantsBatches || c.pendingChange != nil || !c.isLearner(id) ||
		c.now-idle.lastReport >= idleSilenceMax+extraSilence(idle.standby) {
		return nil
	}
	return idle
}

// mayDelay reports whether a peer's delayed messages may wait for its next heartbeat.
func (c *Core) mayDelay(id uint64) bool {
	s := c.lead.idlePeers.byID[id]
	return s != nil && s.wantsBatches && c.now >= s.noDelayUntil
}

// getsBatches reports whether a peer's entries are delayed, too. Beside fewer than batchVotersMin voters, a learner's
// log is needed as a copy. It then gets batches only on standby, and only while logHasCopy holds.
func (c *Core) getsBatches(id uint64) bool {
	s := c.idleLearner(id)
	return s != nil && c.mayDelay(id) &&
		(len(c.conf.state.GetVoters()) >= batchVotersMin || (s.standby && c.logHasCopy()))
}

// recordUrgent records the newest of the leader's new entries that idle peers must get at once.
func (c *Core) recordUrgent(entries []*pb.Entry) {
	if len(c.lead.idlePeers.byID) == 0 || c.opts.IdlePolicy == nil {
		return
	}
	urgent := func(p Proposal) bool { return c.opts.IdlePolicy.Urgent(p.Body) }
	for _, e := range entries {
		var ps []Proposal
		if e.GetType() == pb.EntryNormal {
			ps, _ = readProposals(e.GetData())
		}

		// An entry without proposals is the log's own, such as a change of members, and is always urgent.
		if len(ps) == 0 || slices.ContainsFunc(ps, urgent) {
			c.lead.idlePeers.lastUrgentIndex = e.GetIndex()
		}
	}
}

// sendToIdlePeer sends, holds or drops m if its receiver asks for batches. It returns false if m takes the usual way.
func (c *Core) sendToIdlePeer(to cluster.PeerID, m *pb.Message) (handled bool) {
	idle := c.lead.idlePeers.byID[m.GetTo()]
	if idle == nil || !idle.wantsBatches {
		return false
	}

	switch m.GetType() {
	case pb.MsgHeartbeat:
		isIdleLearner := c.idleLearner(m.GetTo()) != nil
		if isIdleLearner && c.now >= idle.noDelayUntil && c.now-idle.lastHeartbeat < c.heartbeatInterval(idle)-Tick {
			return true // dropped, because none is due yet
		}
		if isIdleLearner && idle.standby { // the answer to its next report may be a whole period later
			c.delayedFor(to).release = &lease.AllAckedChangesNotice{Released: c.leaseHolder.Released()}
		}
		idle.lastHeartbeat = c.now
	case pb.MsgReadIndexResp:
		idle.readIndex = m.GetIndex()
	case pb.MsgApp:
		// The peer still lacks an urgent entry or one that its read needs, so this message must not wait.
		mustSendNow := idle.sentUpTo < max(c.lead.idlePeers.lastUrgentIndex, idle.readIndex)
		idle.sentUpTo = min(m.GetCommit(), m.GetIndex()+uint64(len(m.GetEntries())))
		if mustSendNow {
			c.sendNow(to, m)
			return true
		}
		if c.getsBatches(m.GetTo()) {
			c.addToBatch(to, m)
			return true
		}
	}
	return false
}

// addToBatch joins m to the delayed message for a peer, and sends the result when it is full.
func (c *Core) addToBatch(to cluster.PeerID, m *pb.Message) {
	delayed := c.delayedFor(to)

	// m does not continue the batch, for example because the library repeats entries. So both go out as they are.
	if delayed.appendMsg != nil &&
		delayed.appendMsg.GetIndex()+uint64(len(delayed.appendMsg.GetEntries())) != m.GetIndex() {
		c.sendNow(to, m)
		return
	}

	if delayed.appendMsg == nil {
		delayed.appendMsg = m
		m.Entries = slices.Clip(m.Entries) // the library may own the array
	} else {
		delayed.appendMsg.Entries = append(delayed.appendMsg.Entries, m.GetEntries()...)
		delayed.appendMsg.Commit = m.Commit
	}
	for _, e := range m.GetEntries() {
		delayed.bytes += len(e.GetData())
	}

	limit := batchEntriesMax
	if c.lead.idlePeers.byID[m.GetTo()].standby {
		limit = standbyEntriesMax
	}
	if len(delayed.appendMsg.GetEntries()) >= limit || delayed.bytes >= batchBytesMax {
		c.out.Send = append(c.out.Send, c.takeDelayed(to, nil)...)
	}
}
