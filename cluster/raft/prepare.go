package raft

import (
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A follower prepares the next entry before it knows that the entry is committed. It computes the changes, and its
// kernel drops the affected caches. The follower then reports at the same time that it has synced the entry and that
// its kernel has acknowledged it. So the release needs no round trip of its own. The report has the entry's index and
// term, which identify the entry and all entries before it. The leader uses the report only if its log has the same
// entry.

// entriesAppended records entries that are about to be written to the log. It discards the prepared entry if they
// replace it, and remembers the last of them as the candidate for prepareNext.
func (c *Core) entriesAppended(entries []*pb.Entry) {
	if len(entries) == 0 {
		return
	}
	if c.prepared != nil && entries[0].GetIndex() <= c.prepared.Index {
		c.dropPrepared()
	}

	c.recordProposers(entries)
	c.lastWrittenEntry = nil

	// Only an entry with proposals changes anything that a kernel caches.
	if last := entries[len(entries)-1]; last.GetType() == pb.EntryNormal && len(last.GetData()) > 0 &&
		!isLimitEntry(last.GetData()) {
		c.lastWrittenEntry = last
	}
}

// recordProposers records, at the leader, which peers have proposals in these entries. If there is a single entry and
// all earlier ones are committed, it may also offer the shortcut: a distant proposer then counts the acknowledgements
// itself, instead of waiting for the leader (shortcut.go).
func (c *Core) recordProposers(entries []*pb.Entry) {
	if !c.leading {
		return
	}

	c.recordUrgent(entries)
	if entries[0].GetIndex() == c.commitIndex+1 && len(entries) == 1 {
		c.lead.soloEntry = c.commitIndex + 1
	}
	if len(c.lead.sessionOwner) == 0 {
		return
	}

	for _, e := range entries {
		if e.GetType() != pb.EntryNormal {
			continue
		}
		ps, _ := readProposals(e.GetData())
		for _, p := range ps {
			from, ok := c.lead.sessionOwner[p.Session]
			if n := len(c.lead.awaitedBy[from]); ok && (n == 0 || c.lead.awaitedBy[from][n-1] != e.GetIndex()) {
				c.lead.awaitedBy[from] = append(c.lead.awaitedBy[from], e.GetIndex())
				c.lead.lastProposedIndex[from] = e.GetIndex()
			}
		}
	}

	if c.lead.soloEntry == entries[0].GetIndex() {
		c.offerShortcut(c.lead.soloEntry)
	}
}

// dropPrepared discards the prepared entry, because another entry or a snapshot replaces it.
func (c *Core) dropPrepared() {
	if c.prepared == nil {
		return
	}
	c.prepared = nil
	c.out.Prepare = nil
	c.out.Unprepare = true
}

// prepareNext asks the state machine, by a Prepare effect, to prepare the entry that is being written. It does so only
// if that entry is the next one to apply. The leader normally prepares nothing. It prepares an entry only if a distant
// proposer counts the acknowledgements of that entry itself (shortcut.go).
func (c *Core) prepareNext() {
	e := c.lastWrittenEntry
	c.lastWrittenEntry = nil

	// An entry can be prepared only on the state just before it, and the leader accepts reports only on entries of its
	// own term.
	if e == nil || e.GetIndex() != c.dispatchedIndex+1 || e.GetTerm() != c.term {
		return
	}
	if o := c.lead.shortcutOffer; c.leading && (o == nil || o.index != e.GetIndex()) {
		return
	}

	ps, err := readProposals(e.GetData())
	if err != nil {
		return // the error is reported when the entry is committed
	}

	c.prepareSeq++
	c.prepared = &PreparedEntry{ID: c.prepareSeq, Index: e.GetIndex(), Term: e.GetTerm(), Proposals: ps}
	c.preparedLogged = false

	// The applier gets a copy, because turns go on changing c.prepared.
	out := *c.prepared
	c.out.Prepare = &out
}

// KernelAckedPrepared tells the Core that this peer's kernel has dropped the old state for a prepared entry, and for
// all entries before it. id is the ID of the entry's Prepare effect.
func (c *Core) KernelAckedPrepared(now time.Duration, id uint64) {
	c.now = now
	if c.prepared != nil && c.prepared.ID == id && !c.prepared.kernelAcked {
		c.prepared.kernelAcked = true
		c.sendPrepared()
	}
}

// recordLogged notes that the prepared entry is in the log, if m is the library's first acknowledgement of it. The
// report on that entry may then be sent.
func (c *Core) recordLogged(m *pb.Message) {
	e := c.prepared
	if e == nil || c.preparedLogged || m.GetType() != pb.MsgAppResp || m.GetReject() {
		return
	}
	if m.GetTerm() == e.Term && m.GetIndex() >= e.Index {
		c.preparedLogged = true
		c.sendPrepared()
	}
}

// sendPrepared tells the leader that this peer's kernel has acknowledged the prepared entry. A follower does so only
// once it has also synced the entry, unless it is a bystander. The leader records its own acknowledgement directly.
func (c *Core) sendPrepared() {
	e := c.prepared

	// A distant proposer counts a voter's report as a sync, so the report waits until the entry is logged.
	if !e.kernelAcked || (!c.preparedLogged && !c.leading) || c.leader.IsZero() {
		return
	}
	ack, ok := c.leaseHolder.AnnouncePrepared(c.now, e.Index, e.Term)
	switch {
	case !ok:
	case c.leading:
		c.peerAckedPrepared(c.opts.Self, ack)
	default:
		c.out.Send = append(c.out.Send, OutgoingMessage{c.leader, &ack})
		c.sendAckCopy(ack)
	}
}

// peerAckedPrepared handles a peer's report that its kernel has acknowledged a prepared entry. The leader uses the
// report only for an entry of its own term, because only such an entry is certain to be in its log. A follower gets
// such reports when it counts the acknowledgements of its own proposal (shortcut.go).
func (c *Core) peerAckedPrepared(from cluster.PeerID, ack lease.EarlyInvalidationAck) {
	if !c.leading {
		c.recordAckCopy(from, ack)
	} else if ack.Term == c.term {
		c.lead.acksEarly[from] = true
		c.lead.leaseTable.HandlePrepareAck(c.now, from, ack)
	}
}
