package raft

import (
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// KernelAcked reports the entries that this peer's kernel has acknowledged.
func (c *Core) KernelAcked(now time.Duration, acked lease.LogIndexSet) {
	c.now = now
	c.kernelAcked = acked
	c.updateHolder()
}

// SendNote attaches a note of at most 48 KiB to this peer's next report. The leader gets it in
// Effects.Notes.
func (c *Core) SendNote(now time.Duration, note []byte) {
	c.now = now
	c.noteForLeader = note
	c.updateHolder()
}

// Rejoin asks for a new lease. Call it after an idle period, or after a lost lease once every cache is dropped.
func (c *Core) Rejoin(now time.Duration) {
	c.now = now
	c.leaseHolder.State(now) // ends a lease that has run out
	c.leaseHolder.Rejoin()
}

// Resign gives up the lease for good.
func (c *Core) Resign(now time.Duration) {
	c.now = now
	c.idle.resigned = true
	c.leaseHolder.Resign()
}

// emptyEntriesMax bounds Core.emptyEntries. Only a peer without a mount collects so many.
const emptyEntriesMax = 1 << 10

// updateHolder passes the acknowledged entries and the note to the lease holder. Entries without proposals change
// nothing, so they count as acknowledged without the kernel.
func (c *Core) updateHolder() {
	if n := len(c.emptyEntries); n > emptyEntriesMax {
		c.emptyEntries = slices.Delete(c.emptyEntries, 0, n-emptyEntriesMax)
	}

	above := append(slices.Clone(c.kernelAcked.Above), c.emptyEntries...)
	slices.Sort(above)
	acked := lease.NewLogIndexSet(c.kernelAcked.Prefix, slices.Compact(above))
	for len(c.emptyEntries) > 0 && c.emptyEntries[0] <= acked.Prefix {
		c.kernelAcked.Prefix = max(c.kernelAcked.Prefix, min(acked.Prefix, c.emptyEntries[0]))
		c.emptyEntries = c.emptyEntries[1:]
	}

	c.kernelAcked.Prefix = max(c.kernelAcked.Prefix, acked.Prefix)
	c.leaseHolder.SetAcked(acked, c.noteForLeader)
	c.noteForLeader = nil
}

// receiveLease handles a notice of package lease. It returns fault.Invalid for a malformed one or an unknown kind.
func (c *Core) receiveLease(from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage) error {
	switch kind {
	case lease.KindReport:
		var m lease.HolderReport
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.handleReport(from, m)

	case lease.KindGrant:
		var m lease.Grant
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.leaseHolder.HandleGrant(c.now, m)

	case lease.KindPrepared:
		var m lease.EarlyInvalidationAck
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.peerAckedPrepared(from, m)

	case lease.KindHurry:
		var m lease.AllAckedChangesRequest
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.servePromptly(from)
		c.out.Send = append(c.out.Send, c.takeDelayed(from, nil)...)
		if c.leading {
			c.lead.wantsReleaseNow[from] = true
		}

	case lease.KindRelease:
		var m lease.AllAckedChangesNotice
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.leaseHolder.HandleRelease(m)
		c.idle.lastRelease = c.now
	default:
		return fault.New("raft message", fault.Invalid, "kind %s", kind)
	}
	return nil
}

// handleReport passes a peer's report to the leader's lease table. It ignores the report unless this peer leads and the
// sender is a member.
func (c *Core) handleReport(from cluster.PeerID, report lease.HolderReport) {
	if !c.leading || !slices.Contains(c.conf.peers, from) {
		return
	}
	c.recordIdleReport(from, report)
	c.lead.leaseTable.HandleReport(c.now, from, report)
	if len(report.Note) > 0 {
		c.out.Notes = append(c.out.Notes, PeerNote{from, report.Note})
	}

	// A renewal is answered by a grant, which has the released entries. Other reports need their own answer.
	if report.Seq == 0 && from != c.opts.Self {
		released := c.collectReleased() // first, because it may send and remove the delayed messages for this peer
		c.delayedFor(from).release = &lease.AllAckedChangesNotice{Released: released}
	}
}

// collectReleased returns the entries that the lease table has released, and tells every peer if there are new ones.
func (c *Core) collectReleased() lease.LogIndexSet {
	released, grown := c.lead.leaseTable.Released()
	if grown {
		c.broadcastRelease(released)
	}
	return released
}

// broadcastRelease tells every peer which entries are released. The message goes out at once to a peer that proposed
// one of these entries, or that sent Hurry. For other peers it is delayed (see MaxDelay).
func (c *Core) broadcastRelease(released lease.LogIndexSet) {
	m := &lease.AllAckedChangesNotice{Released: released}
	c.leaseHolder.HandleRelease(*m)
	for _, id := range c.conf.peers {
		if id == c.opts.Self {
			continue
		}
		c.delayedFor(id).release = m
		unreleased := slices.DeleteFunc(c.lead.awaitedBy[id], released.Has)
		if len(unreleased) < len(c.lead.awaitedBy[id]) || c.lead.wantsReleaseNow[id] {
			c.lead.awaitedBy[id] = unreleased
			delete(c.lead.wantsReleaseNow, id)
			c.out.Send = append(c.out.Send, c.takeDelayed(id, nil)...)
		}
	}
}

// exchangeLeases sends this peer's report to the leader, if one is due. On the leader it also sends grants and
// releases.
func (c *Core) exchangeLeases() {
	// State ends a lease that has run out.
	c.leaseHolder.State(c.now)
	c.updateIdle()

	if !c.leader.IsZero() {
		if r, due := c.leaseHolder.NextReport(c.now); due {
			if c.leading {
				c.handleReport(c.opts.Self, r)
			} else {
				c.out.Send = append(c.out.Send, OutgoingMessage{c.leader, &r})
			}
		}
	}

	if !c.leading {
		return
	}

	c.startLeaseRound()
	if c.lead.leaseTable.TakeLapsed() {
		c.out.Lapsed = true
	}

	for _, outgoing := range c.lead.leaseTable.TakeGrants() {
		if outgoing.To == c.opts.Self {
			c.leaseHolder.HandleGrant(c.now, outgoing.Grant)
		} else {
			c.out.Send = append(c.out.Send, OutgoingMessage{outgoing.To, &outgoing.Grant})
		}
	}
	c.collectReleased()
}

// renewalWait is how long a renewal waits for the renewals of other mounts. All peers renew at about the same moment
// (clock.AlignedTicker).
const renewalWait = 10 * time.Millisecond

// startLeaseRound begins a round if the lease table wants one, or sets the time at which it will. In a round a quorum
// confirms that this peer still leads, and only then does the leader grant the waiting renewals. A round costs a
// heartbeat to every peer, so it waits briefly until the renewals of all mounts can share it.
func (c *Core) startLeaseRound() {
	minGap := min(time.Duration(len(c.conf.peers))*time.Millisecond, Tick)
	if c.lead.termIndex == 0 {
		return
	}

	// A mount that wakes answers nothing before its first grant, so rounds may follow each other sooner.
	waking := c.now < c.lead.idlePeers.wakingUntil && c.lead.leaseTable.IsRoundUrgent(c.now)
	if waking {
		minGap = min(minGap, wakeGap)
	}
	if c.now-c.leaseRoundBegan < minGap {
		if waking || c.lead.nextLeaseRound != 0 {
			c.lead.nextLeaseRound = c.leaseRoundBegan + minGap
		}
		return
	}

	// Wait for the renewals of the other mounts, for at most renewalWait.
	table := c.lead.leaseTable
	if table.HasRenewals() && !table.HasAllRenewals() && !table.IsRoundUrgent(c.now) {
		if c.lead.nextLeaseRound == 0 {
			c.lead.nextLeaseRound = c.now + renewalWait
		}
		if c.now < c.lead.nextLeaseRound {
			return
		}
	}

	c.lead.nextLeaseRound = 0
	if n, wanted := table.NextRound(c.now); wanted {
		c.leaseRoundBegan = c.now
		c.beginRound(&quorumRound{leaseRound: n})
	}
}

// completeReleased adds this peer's proposals to Effects.Released, once their entries are released.
func (c *Core) completeReleased() {
	if len(c.awaitingRelease) == 0 {
		return
	}
	released := c.leaseHolder.Released()
	c.awaitingRelease = slices.DeleteFunc(c.awaitingRelease, func(u appliedProposal) bool {
		if !released.Has(u.index) {
			return false
		}
		c.out.Released = append(c.out.Released, u.seq)
		return true
	})
}

// Forget reports that the caller no longer waits for the release of the proposal seq.
func (c *Core) Forget(seq uint64) {
	c.awaitingRelease = slices.DeleteFunc(c.awaitingRelease, func(u appliedProposal) bool {
		return u.seq == seq
	})
}

// Lease returns the state of this peer's lease and its end.
func (c *Core) Lease(now time.Duration) (lease.State, time.Duration) {
	return c.leaseHolder.State(now), c.leaseHolder.Until()
}

// Released returns the entries that are known to be released.
func (c *Core) Released() lease.LogIndexSet { return c.leaseHolder.Released() }
