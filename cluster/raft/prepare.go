package raft

import (
	"time"

	"dfs/cluster"
	"dfs/cluster/lease"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A follower prepares the next entry before it knows that the entry is committed. It computes the changes, and its
// kernel drops the affected caches. The follower then reports at the same time that it has synced the entry and that
// its kernel has acknowledged it. So the release needs no round trip of its own. The report has the entry's index and
// term, which identify the entry and all entries before it. The leader uses the report only if its log has the same
// entry.

// appended records the entries that are being written to the log.
func (c *Core) appended(es []*pb.Entry) {
	if len(es) == 0 {
		return
	}
	if c.prepared != nil && es[0].GetIndex() <= c.prepared.Index {
		c.dropPrepared()
	}
	c.recordProposers(es)
	c.tail = nil
	if last := es[len(es)-1]; last.GetType() == pb.EntryNormal && len(last.GetData()) > 0 {
		c.tail = last
	}
}

// recordProposers records, at the leader, which peers have proposals in these entries. If there is a single entry and
// all earlier ones are committed, it offers a shortcut.
func (c *Core) recordProposers(es []*pb.Entry) {
	if !c.leading {
		return
	}
	if es[0].GetIndex() == c.commit+1 && len(es) == 1 {
		c.soloEntry = c.commit + 1
	}
	if len(c.origin) == 0 {
		return
	}
	for _, e := range es {
		if e.GetType() != pb.EntryNormal {
			continue
		}
		ps, _ := readProposals(e.GetData())
		for _, p := range ps {
			from, ok := c.origin[p.Session]
			if n := len(c.awaitedBy[from]); ok && (n == 0 || c.awaitedBy[from][n-1] != e.GetIndex()) {
				c.awaitedBy[from] = append(c.awaitedBy[from], e.GetIndex())
			}
		}
	}
	if c.soloEntry == es[0].GetIndex() {
		c.offerShortcut(c.soloEntry)
	}
}

// dropPrepared discards the prepared entry, because another entry or a snapshot replaces it.
func (c *Core) dropPrepared() {
	if c.prepared == nil {
		return
	}
	c.prepared, c.out.Prepare = nil, nil
	c.out.Drop = true
}

// prepare adds a Prepare effect to the output, if the entry that is being written is the next one to apply. A leader
// prepares only entries with a shortcut.
func (c *Core) prepare() {
	e := c.tail
	if c.tail = nil; e == nil || e.GetIndex() != c.handed+1 || e.GetTerm() != c.term {
		return
	}
	if o := c.shortcut.offered; c.leading && (o == nil || o.index != e.GetIndex()) {
		return
	}
	ps, err := readProposals(e.GetData())
	if err != nil {
		return // the error is reported when the entry is committed
	}
	c.prepareSeq++
	c.prepared = &Prepare{ID: c.prepareSeq, Index: e.GetIndex(), Term: e.GetTerm(), Proposals: ps}
	c.preparedSynced = false
	out := *c.prepared
	c.out.Prepare = &out
}

// KernelAckedPrepared reports that this peer's kernel has acknowledged everything up to the entry that was prepared
// under id.
func (c *Core) KernelAckedPrepared(now time.Duration, id uint64) {
	c.now = now
	if c.prepared != nil && c.prepared.ID == id && !c.prepared.kernelAcked {
		c.prepared.kernelAcked = true
		c.sendPrepared()
	}
}

// sendPrepared sends lease.Prepared to the leader, once the entry is synced and the kernel has acknowledged it.
func (c *Core) sendPrepared() {
	e := c.prepared
	if !e.kernelAcked || !c.preparedSynced && !c.leading || c.leader.IsZero() {
		return
	}
	m, ok := c.holder.Prepared(c.now, e.Index, e.Term)
	switch {
	case !ok:
	case c.leading:
		c.peerAckedPrepared(c.o.Self, m)
	default:
		c.out.Send = append(c.out.Send, Outgoing{c.leader, &m})
		c.copyPrepared(m)
	}
}

// peerAckedPrepared handles a lease.Prepared. The leader uses it only for an entry of its own term, because only such
// an entry is certain to be in its log.
func (c *Core) peerAckedPrepared(from cluster.PeerID, e lease.Prepared) {
	if !c.leading {
		c.heardPrepared(from, e)
	} else if e.Term == c.term {
		c.acksEarly[from] = true
		c.table.Prepared(c.now, from, e)
	}
}
