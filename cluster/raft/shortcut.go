package raft

import (
	"slices"

	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A follower's proposal normally takes two round trips. It goes to the leader, the entry goes to the followers, their
// acknowledgements go to the leader, and the release goes to the proposer. With a shortcut, the proposer counts the
// acknowledgements itself, by the leader's rules:
//
//  1. With the entry, the leader asks the other followers to send their lease.EarlyInvalidationAck to the proposer too
//     (ackCopyRequest).
//  2. The leader prepares the entry like a follower. When it has synced the entry, it tells the proposer whose
//     acknowledgements to count. It sends a list of the voters and a list of the holders of leases
//     (requiredAcks).
//  3. The proposer applies the entry when a majority of the voters has synced it. With three voters, the leader and the
//     proposer suffice, which takes one round trip. With five, the proposer also needs the lease.EarlyInvalidationAck
//     of a voter.
//  4. The proposer treats the entry as released when it has the lease.EarlyInvalidationAck of all holders. These
//     messages arrive after one and a half round trips.
//
// A voter without a mount has no lease and sends no lease.EarlyInvalidationAck, so the proposer cannot count it.
//
// A sole voter has committed the entry in step 2 already. The shortcut then saves the way of the proposer's own
// acknowledgement. If all other holders are near the leader, the proposal takes one round trip.
//
// The leader still commits and releases the entry as usual. So if a message of the shortcut is lost, the proposal only
// takes the normal time. DESIGN.md says why shortcuts are safe.

// shortcutPeersMax is the size of the largest group with shortcuts. They need a link between any two peers.
const shortcutPeersMax = 16

// shortcutState is a Core's state for the newest shortcut. A peer can take part as the leader, as the proposer,
// or as another follower.
type shortcutState struct {
	syncedPos wal.LogPosition // the newest entry that this process has synced

	// promisedIndex is the newest entry for which this peer, as the leader, has sent the list of voters. The proposer
	// may know of its commit first, so reads must include it, also after this peer has stopped leading.
	promisedIndex uint64

	ackCopyRequest ackCopyRequest // at another follower: the leader's newest request

	requiredAcks *requiredAcks                         // at the proposer, until the entry is released
	ackCopies    map[uint64]lease.EarlyInvalidationAck // at the proposer: the newest one of each follower
}

// shortcutOffer is the leader's record of a shortcut, until it has sent its last requiredAcks.
type shortcutOffer struct {
	index       uint64 // of the entry
	proposer    cluster.PeerID
	votersSent  bool // the list of voters was sent
	holdersSent bool // a list of holders was sent
}

// hasShortcuts reports whether shortcuts are enabled, and the group is small enough for them.
func (c *Core) hasShortcuts() bool { return c.opts.Far != nil && len(c.conf.peers) <= shortcutPeersMax }

// offerShortcut begins a shortcut at the leader, if the entry at index has a proposal of a distant peer. All earlier
// entries must be committed.
func (c *Core) offerShortcut(index uint64) {
	if !c.hasShortcuts() {
		return
	}
	n := slices.IndexFunc(c.conf.peers, func(id cluster.PeerID) bool {
		return slices.Contains(c.lead.awaitedBy[id], index) && c.opts.Far(id)
	})
	if n < 0 {
		return
	}

	to := c.conf.peers[n]
	c.lead.shortcutOffer = &shortcutOffer{index: index, proposer: to}
	for _, id := range c.conf.peers {
		if id != to && id != c.opts.Self {
			c.out.Send = append(c.out.Send, OutgoingMessage{id, &ackCopyRequest{index, to.Raft()}})
		}
	}
}

// sendRequiredAcks sends the proposer the list of voters, once the leader has synced the offered entry. The same
// message lists the holders of leases, if the leader's own kernel has acknowledged the entry by then. Otherwise the
// holders follow in a second message. A holder that applies the entry before its kernel has acknowledged it reports
// only to the leader. So a last message says when the release waits for the proposer alone.
func (c *Core) sendRequiredAcks() {
	offer := c.lead.shortcutOffer
	if offer == nil {
		return
	}

	// A released entry needs no shortcut. During a change of members, the proposer might count the wrong voters.
	if !c.leading || c.leaseHolder.Released().Has(offer.index) || c.isChangingMembers() {
		c.lead.shortcutOffer = nil
		return
	}

	// The proposer counts this message as the leader's sync. And c.conf has the voters as of the last applied entry, so
	// all entries before this one must be applied.
	if !c.hasSynced(c.term, offer.index) || c.appliedIndex+1 < offer.index {
		return
	}

	required := &requiredAcks{
		term:   c.term,
		index:  offer.index,
		voters: slices.Clone(c.conf.state.GetVoters()),
	}

	// The leader sends the proposer no acknowledgement of its own, so the holders are listed only after its kernel's.
	if !c.lead.leaseTable.LacksAck(c.opts.Self, offer.index) {
		var holders []lease.AwaitedHolder
		holders, required.hasHolders = c.lead.leaseTable.AllowShortcut(offer.index)
		for _, h := range holders {
			required.holders = append(required.holders, requiredHolder{h.Peer.Raft(), h.Lease})
		}
	}

	// If the release waits only for the proposer, this message is the last. Otherwise it is sent only if it tells
	// something new.
	if required.hasHolders && !slices.ContainsFunc(required.holders, func(h requiredHolder) bool {
		return h.peer != offer.proposer.Raft()
	}) {
		c.lead.shortcutOffer = nil
	} else if offer.votersSent && (offer.holdersSent || !required.hasHolders) {
		return
	}

	offer.votersSent = true
	offer.holdersSent = required.hasHolders

	// The proposer may now commit the entry before this leader does, so reads must include it.
	c.shortcut.promisedIndex = offer.index
	c.out.Send = append(c.out.Send, OutgoingMessage{offer.proposer, required})
}

// hasSynced reports whether the log on disk has the entry that the leader of term made at index.
func (c *Core) hasSynced(term, index uint64) bool {
	return c.shortcut.syncedPos.Term == term && c.shortcut.syncedPos.Index >= index
}

// sendAckCopy sends a copy of this follower's acknowledgement to the proposer, if the leader has asked for that.
func (c *Core) sendAckCopy(m lease.EarlyInvalidationAck) {
	if to, ok := c.peerIDs[c.shortcut.ackCopyRequest.peer]; ok && c.shortcut.ackCopyRequest.index == m.Index {
		c.out.Send = append(c.out.Send, OutgoingMessage{to, &m})
	}
}

// recordAckCopy keeps the newest copy of another follower's acknowledgement.
func (c *Core) recordAckCopy(from cluster.PeerID, m lease.EarlyInvalidationAck) {
	// Starting afresh forgets peers that have left. At worst one proposal then takes the normal time.
	if c.shortcut.ackCopies == nil || len(c.shortcut.ackCopies) > 2*shortcutPeersMax {
		c.shortcut.ackCopies = map[uint64]lease.EarlyInvalidationAck{}
	}
	c.shortcut.ackCopies[from.Raft()] = m
}

// takeShortcut runs at the proposer. It treats the entry as committed once a majority of the voters has synced it. It
// treats the entry as released once it is applied here and all listed holders have acknowledged it.
func (c *Core) takeShortcut() {
	required := c.shortcut.requiredAcks
	if required == nil {
		return
	}

	// The lists are valid only under the leader that sent them, and needless after the release.
	if required.term != c.term || c.leader.IsZero() || c.leading || c.leaseHolder.Released().Has(required.index) {
		c.shortcut.requiredAcks = nil
		return
	}
	if !c.hasSynced(required.term, required.index) {
		return
	}

	if c.commitIndex < required.index && !required.commitReported && c.hasMajority(required) {
		required.commitReported = true

		// Tell the library of the commit with the message that the leader will send anyway.
		_ = c.node.Step(&pb.Message{
			Type:    pb.MsgApp.Enum(),
			From:    new(c.leader.Raft()),
			To:      new(c.id),
			Term:    new(required.term),
			Index:   new(required.index),
			LogTerm: new(required.term),
			Commit:  new(required.index),
		})
	}

	isAwaited := func(h requiredHolder) bool { return c.lacksAck(required, h) }
	if c.appliedIndex >= required.index && required.hasHolders && !slices.ContainsFunc(required.holders, isAwaited) {
		c.leaseHolder.HandleRelease(lease.AllAckedChangesNotice{Released: lease.NewLogIndexSet(required.index, nil)})
		c.shortcut.requiredAcks = nil
	}
}

// hasMajority reports whether a majority of the voters has synced the entry. The caller has checked that the leader and
// this peer have synced it.
func (c *Core) hasMajority(required *requiredAcks) bool {
	n := 0
	for _, v := range required.voters {
		if m := c.shortcut.ackCopies[v]; v == c.id || v == c.leader.Raft() ||
			(m.Term == required.term && m.Index >= required.index) {
			n++
		}
	}
	return n > len(required.voters)/2
}

// lacksAck reports whether the proposer still waits for a holder's acknowledgement of the entry.
func (c *Core) lacksAck(required *requiredAcks, h requiredHolder) bool {
	if h.peer == c.id {
		return !c.leaseHolder.HasAcknowledged(c.now, h.lease, required.index)
	}

	// An acknowledgement counts only if it was made under the listed lease, and for an entry of the same leader.
	m := c.shortcut.ackCopies[h.peer]
	return m.Lease != h.lease || m.Term != required.term || m.Index < required.index
}

// ackCopyRequest asks a follower to send its lease.EarlyInvalidationAck of an entry to another peer, too.
type ackCopyRequest struct{ index, peer uint64 }

func (*ackCopyRequest) Kind() wire.Kind             { return kindAckCopy }
func (m *ackCopyRequest) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *ackCopyRequest) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *ackCopyRequest) fields(f *wire.FieldCodec) { wire.Uints(f, &m.index, &m.peer) }

// requiredAcks is the leader's message to the proposer. It says that the leader has synced an entry, and
// names the peers that must acknowledge the entry.
type requiredAcks struct {
	term, index uint64
	voters      []uint64 // the entry is committed when a majority of these has synced it
	hasHolders  bool     // holders is valid: the committed entry is released when all of them have acknowledged it
	holders     []requiredHolder

	commitReported bool // local to the proposer: it has told its consensus library of the commit
}

// requiredHolder is a peer whose acknowledgement the release needs, with the number of its lease.
type requiredHolder struct{ peer, lease uint64 }

func (*requiredAcks) Kind() wire.Kind          { return kindRequiredAcks }
func (m *requiredAcks) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *requiredAcks) Decode(b []byte) error  { return wire.ReadKnownFields(b, m.fields) }

func (m *requiredAcks) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.term, &m.index)
	wire.List(f, &m.voters, membersMax, func(voter *uint64) { wire.Uints(f, voter) })
	wire.Bools(f, &m.hasHolders)
	wire.List(f, &m.holders, membersMax, func(h *requiredHolder) { wire.Uints(f, &h.peer, &h.lease) })
}
