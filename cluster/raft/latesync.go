package raft

import (
	"context"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"
	"dfs/net/clock"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A bystander is a learner that stores nothing, beside three or more voters. No commit and no fsync counts on its log,
// but every release waits for its mount. So it applies entries, and acknowledges them for its kernel, as soon as they
// are written. It syncs them in the background, and only its MsgAppResp waits for that. DESIGN.md has the reasons.

// BystanderVoters is the least number of voters beside which a learner may sync late.
const BystanderVoters = 3

// A background sync begins when one of these limits is reached. They are low enough that the leader gets its answer
// before it runs out of messages or bytes in flight.
const (
	lateDelayMax  = time.Second
	lateWritesMax = inflightMessages / 4
	lateBytesMax  = inflightBytes / 4
)

// lateSyncState is the part of a Core that syncs late.
type lateSyncState struct {
	lastConfChange uint64 // no entry of the log above this index changes the members
	rejectedAppend bool   // this peer has refused entries, so the leader waits for an answer to the next ones

	// Late writes are numbered from 1. These are the newest ones that have reached each step.
	issuedSeq, writtenSeq, syncStartedSeq, syncedSeq uint64
	wantedSeq                                        uint64 // a caller or the leader waits for the sync of this one

	syncRunning   bool          // Effects.Sync is not answered yet
	firstWriteAt  time.Duration // of the first write after syncStartedSeq
	unsyncedBytes int           // of the entries after syncStartedSeq

	ackAfterThisSync, ackAfterNextSync *pb.Message // the MsgAppResp that waits for each sync; may be nil
}

// isBystander reports whether no configuration in this peer's log needs its disk. A change of members that is not yet
// applied and saved rules that out, because it may give this peer a vote.
func (c *Core) isBystander() bool {
	confIsStable := c.appliedIndex >= c.lateSync.lastConfChange && len(c.unsavedConfChanges) == 0 &&
		len(c.conf.state.GetVotersOutgoing()) == 0
	return confIsStable && c.isLearner(c.id) && len(c.conf.state.GetVoters()) >= BystanderVoters &&
		c.opts.StoresNothing != nil && c.opts.StoresNothing()
}

// maySyncLater reports whether the next write may count as done before its sync.
func (c *Core) maySyncLater() bool {
	switch {
	case len(c.inFlight) > 0: // a shortcut or an fsync may count on this log
		return false
	case c.shortcut.syncedPos.Term != c.hardState.Term, c.lateSync.rejectedAppend:
		// The leader may be searching for the end of this log, and sends little more until it has an answer.
		return false
	}

	// Without a lease no release waits for this peer, so a late sync would gain nothing.
	return c.isBystander() && c.leaseHolder.State(c.now) == lease.Held
}

// emitWrite adds a write to the effects, and marks it for a late sync if that is allowed. voteChanged says that it
// changes the term or the vote.
func (c *Core) emitWrite(w *LogWrite, voteChanged bool) {
	lateSync := &c.lateSync
	if w.Install != nil {
		lateSync.lastConfChange = max(lateSync.lastConfChange, w.Install.Index)
	}
	if n := len(c.unsavedConfChanges); n > 0 {
		lateSync.lastConfChange = max(lateSync.lastConfChange, c.unsavedConfChanges[n-1])
	}

	// A vote or a term is a promise to other peers, so it is always synced at once.
	if !voteChanged && !w.Batch.Lazy && c.maySyncLater() {
		w.Batch.SyncLater = true
		lateSync.issuedSeq++
	}
	if len(w.Batch.Entries) > 0 {
		lateSync.rejectedAppend = false
	}

	c.pendingWrites = append(c.pendingWrites, w)
	c.out.Write = append(c.out.Write, w)
}

// recordSaved records that the log has saved b. If b was synced, it sends the acknowledgements that waited for a sync.
func (c *Core) recordSaved(b *wal.Batch) {
	lateSync := &c.lateSync
	switch {
	case b.SyncLater:
		if lateSync.writtenSeq == lateSync.syncStartedSeq {
			lateSync.firstWriteAt = c.now
			lateSync.unsyncedBytes = 0
		}
		lateSync.writtenSeq++
		for _, e := range b.Entries {
			lateSync.unsyncedBytes += len(e.Data)
		}
	case !b.Lazy: // its sync has covered all earlier writes
		if n := len(b.Entries); n > 0 {
			c.shortcut.syncedPos = wal.LogPosition{Index: b.Entries[n-1].Index, Term: b.Entries[n-1].Term}
		}
		lateSync.syncStartedSeq = lateSync.writtenSeq
		lateSync.syncedSeq = lateSync.writtenSeq
		c.sendHeldAck(&lateSync.ackAfterThisSync)
		c.sendHeldAck(&lateSync.ackAfterNextSync)
	}
}

// holdUntilSynced reports whether m may acknowledge unsynced entries, and then keeps it for later.
func (c *Core) holdUntilSynced(m *pb.Message) bool {
	lateSync := &c.lateSync
	if m.GetType() != pb.MsgAppResp {
		return false
	}
	if m.GetReject() {
		lateSync.rejectedAppend = true
		lateSync.wantedSeq = lateSync.issuedSeq
		return false
	}
	if lateSync.syncedSeq == lateSync.writtenSeq {
		return false
	}

	// The running sync covers the entries only if nothing was written since it began.
	heldAck := &lateSync.ackAfterNextSync
	if lateSync.syncStartedSeq == lateSync.writtenSeq {
		heldAck = &lateSync.ackAfterThisSync
	}

	// An acknowledgement includes all earlier ones, so only the highest is kept.
	if m.GetIndex() >= (*heldAck).GetIndex() {
		*heldAck = m
	}
	return true
}

// sendHeldAck sends and clears an acknowledgement that has waited for a sync. One of an earlier term is dropped.
func (c *Core) sendHeldAck(heldAck **pb.Message) {
	m := *heldAck
	*heldAck = nil
	if m != nil && m.GetTerm() == c.term {
		c.ackedToLeader = max(c.ackedToLeader, m.GetIndex())
		c.sendNow(c.peerIDs[m.GetTo()], m)
	}
}

// syncIfDue asks for a background sync if late writes have reached a limit, or if a caller or the leader waits for
// them. One sync runs at a time.
func (c *Core) syncIfDue() {
	lateSync := &c.lateSync
	if lateSync.syncRunning || lateSync.syncStartedSeq == lateSync.writtenSeq {
		return
	}
	if lateSync.wantedSeq > lateSync.syncStartedSeq || lateSync.writtenSeq-lateSync.syncStartedSeq >= lateWritesMax ||
		lateSync.unsyncedBytes >= lateBytesMax || c.now-lateSync.firstWriteAt >= lateDelayMax {
		lateSync.syncRunning = true
		lateSync.syncStartedSeq = lateSync.writtenSeq
		lateSync.ackAfterThisSync = lateSync.ackAfterNextSync
		lateSync.ackAfterNextSync = nil
		c.out.Sync = true
	}
}

// Synced reports that the sync which Effects.Sync asked for is done.
func (c *Core) Synced(now time.Duration) {
	c.now = now
	c.lateSync.syncRunning = false
	c.lateSync.syncedSeq = c.lateSync.syncStartedSeq
	c.sendHeldAck(&c.lateSync.ackAfterThisSync)
}

// requestSyncNow lets the late writes so far be synced at once. It returns a function that reports whether they are.
func (c *Core) requestSyncNow() (isSynced func() bool) {
	newest := c.lateSync.issuedSeq
	c.lateSync.wantedSeq = newest
	return func() bool { return c.lateSync.syncedSeq >= newest }
}

// lateSyncLoop is the goroutine that carries out Effects.Sync.
func (g *Group) lateSyncLoop(ctx context.Context) error {
	for clock.Await(ctx, g.syncDue) {
		if err := g.log.Sync(); err != nil {
			return err
		}
		g.inbox.post(func() { g.core.Synced(g.now) })
	}
	return nil
}

// FirstUnsynced returns the index of the first entry that a power cut could take from the log, or wal.AllSynced.
func (g *Group) FirstUnsynced() uint64 { return g.log.FirstUnsynced() }

// SyncUpTo returns when no entry up to index waits for a sync. With Options.StoresNothing, call it before a state of
// that index can reach the disk: a state ahead of its log counts as damage. It works at any time, in any goroutine.
func (g *Group) SyncUpTo(index uint64) error { return g.log.SyncUpTo(index) }
