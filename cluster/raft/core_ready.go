package raft

import (
	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Next returns the actions to carry out now.
func (c *Core) Next() PendingIOActions {
	c.observeLeader()
	c.takeShortcut()
	c.flushQueue()
	c.startRounds()
	c.exchangeLeases()

	// These steps may give the library more work, so they repeat until it has none.
	for c.node.HasReady() {
		c.handleReady(c.node.Ready())
		c.observeLeader()
		c.flushQueue()
		c.startRounds()
		c.exchangeLeases()
	}

	c.sendRequiredAcks()
	c.completeReleased()
	c.prepareNext()
	c.syncIfDue()
	c.out.Wake = c.nextWake()
	if c.storage.wantsSnapshot {
		c.storage.wantsSnapshot = false
		c.out.Snapshot = true
	}

	out := c.out
	out.Send = c.withoutShunned(out.Send)
	c.out = PendingIOActions{}
	return out
}

func (c *Core) handleReady(rd etcd.Ready) {
	for _, rs := range rd.ReadStates {
		c.roundConfirmed(string(rs.RequestCtx), rs.Index)
	}
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case etcd.LocalAppendThread:
			c.queueWrite(m)
		case etcd.LocalApplyThread:
			c.queueApply(m)
		default:
			c.send(m)
		}
	}

	// A change of members is committed, and the leader tells nobody before that is on its disk.
	if c.unsavedConfChanges.anyUpTo(c.hardState.Commit) {
		c.saveCommit()
	}
}

// queueWrite turns the library's request to store entries and hard state into a Write effect.
func (c *Core) queueWrite(m *pb.Message) {
	w := &LogWrite{responses: m.GetResponses(), issuedTick: c.ticks}
	w.Batch.Entries = toWAL(m.GetEntries())
	c.unsavedConfChanges.append(m.GetEntries())
	c.entriesAppended(m.GetEntries())

	voteChanged := false
	if m.Term != nil || m.Vote != nil || m.Commit != nil {
		h := wal.HardState{Term: m.GetTerm(), Vote: m.GetVote(), Commit: m.GetCommit()}
		voteChanged = h.Term != c.hardState.Term || h.Vote != c.hardState.Vote
		c.hardState = h
		c.hardUnsaved = true
		if !voteChanged && len(w.Batch.Entries) == 0 && etcd.IsEmptySnap(m.GetSnapshot()) {
			c.respondAfterWrites(w.responses)
			return
		}
	} else if len(w.Batch.Entries) == 0 && etcd.IsEmptySnap(m.GetSnapshot()) {
		c.respondAfterWrites(w.responses)
		return
	}

	if c.hardUnsaved {
		w.Batch.Hard = new(c.hardState)
		c.hardUnsaved = false
	}

	// No response waits for this write, so it needs no sync of its own.
	w.Batch.Lazy = len(w.responses) == 0

	if s := m.GetSnapshot(); !etcd.IsEmptySnap(s) {
		conf, err := readConfig(s.GetData())
		if err != nil {
			panic(etcdRaftPanic{"snapshot: " + err.Error()}) // unreachable: it was checked on arrival
		}
		conf.state = s.GetMetadata().GetConfState()
		base := wal.LogPosition{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
		w.Batch.Base = &base
		w.Batch.Conf = &wal.EncodedMembership{Index: base.Index, Data: conf.appendTo(nil)}

		c.dispatchedIndex = max(c.dispatchedIndex, base.Index)
		c.lastWrittenEntry = nil
		c.dropPrepared()
		// The snapshot contains the dropped entry, which may be released before the snapshot is installed.
		c.leaseHolder.EntriesUndone()
		w.Install = &SnapshotInstall{
			Index: base.Index,
			From:  c.snapFrom,
			Bytes: c.snapSize,
			conf:  conf,
		}
	}

	c.emitWrite(w, voteChanged)
}

// respondAfterWrites sends responses once the pending writes are on disk, without a write of their own. A new commit
// index alone needs no sync, so it is stored with the next write.
func (c *Core) respondAfterWrites(responses []*pb.Message) {
	if n := len(c.pendingWrites); n > 0 {
		c.pendingWrites[n-1].responses = append(c.pendingWrites[n-1].responses, responses...)
		return
	}
	c.deliverResponses(responses)
}

// queueApply turns committed entries into an Apply effect.
func (c *Core) queueApply(m *pb.Message) {
	batch := &ApplyBatch{responses: m.GetResponses(), Entries: make([]Entry, 0, len(m.GetEntries()))}
	for _, e := range m.GetEntries() {
		entry, err := decodeEntry(e.GetIndex(), e.GetType(), e.GetData())
		if err != nil {
			panic(etcdRaftPanic{err.Error()})
		}
		batch.Entries = append(batch.Entries, entry)
		c.dispatchedIndex = entry.Index
		if entry.change != nil {
			c.dispatchedConfIndex = entry.Index
		}
	}

	// The prepared entry is committed now, so it is applied like any other.
	if c.prepared != nil && c.prepared.Index <= c.dispatchedIndex {
		c.prepared = nil
	}
	c.out.Apply = append(c.out.Apply, batch)
}

func decodeEntry(index uint64, kind pb.EntryType, data []byte) (e Entry, err error) {
	e.Index = index
	if kind == pb.EntryConfChangeV2 {
		e.change, e.peers, err = decodeChange(data)
		return e, err
	}
	if isLimitEntry(data) {
		r := wire.NewReader(data[1:])
		e.leaseLimit = readLimit(r)
		return e, r.Done()
	}
	e.Proposals, err = readProposals(data)
	return e, err
}

// observeLeader records the current leader and the commit index.
func (c *Core) observeLeader() {
	status := c.node.BasicStatus()
	leading := status.RaftState == etcd.StateLeader
	term := status.GetTerm()
	leader := c.peerIDs[status.Lead]
	c.commitIndex = status.GetCommit()
	c.lag.observe(c.appliedIndex, c.commitIndex)

	if leading != c.leading || leader != c.leader || term != c.term {
		c.leaderChanged(term, leader, leading)
	}

	if !c.leading {
		return
	}

	// The commit index is certain to be complete only once an entry of this term is committed.
	if c.lead.termIndex == 0 {
		if t, err := c.log.Term(c.commitIndex); err == nil && t == c.term {
			c.lead.termIndex = c.commitIndex
		}
	}
	c.lead.leaseTable.Committed(c.now, c.commitIndex, c.lead.termIndex)
	c.watchLaggards()
}

func (c *Core) leaderChanged(term uint64, leader cluster.PeerID, leading bool) {
	newlyLeading := leading && (!c.leading || term != c.term)
	changed := leader != c.leader || term != c.term
	c.term = term
	c.leader = leader
	c.leading = leading

	if newlyLeading || !leading {
		c.lead = newLeaderState()
	}

	if changed {
		c.delayedMessages = nil
		c.ackedToLeader = 0
		c.preparedLogged = false
		c.heartbeatTick = c.ticks
		clear(c.relayedAcks)
	}

	if newlyLeading {
		recentRemoval := c.now-c.lastRemoval < lease.LeaderWait(lease.LengthMax)
		c.lead.leaseTable = lease.NewHolderTable(c.now, c.conf.peers, recentRemoval)
	}

	if !leading {
		c.endChange(fault.New("set members", fault.NotLeader, "%s leads", leader.Short()))
	}

	if changed && !leader.IsZero() {
		c.leaseHolder.LeaderChanged()
		for _, p := range c.inFlight { // proposals sent to the previous leader may be lost
			p.resendAt = c.now
			p.retryDelay = c.scaleTimeout(retryFirst)
		}
		c.sendDueProposals()
		c.retryRounds()
	}
}
