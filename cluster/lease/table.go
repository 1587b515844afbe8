package lease

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"dfs/net/cluster"
)

// HolderTable is the leader's record of the holders, for one term. The holders in the HolderTable are called the wait
// set, because a release waits for each of them.
//
// The HolderTable is not stored. So a new leader does not know which mounts have leases from earlier leaders, and at
// first it releases no change. This period is the hold-off. It ends when every member has entered the wait set, or has
// reported that it needs no lease. It also ends when all leases of earlier terms have run out. The limit in the log
// says how long that takes (LimitApplied).
//
// It is not enough that a mount reports having no lease yet. A report has no term, so if this peer also led an earlier
// term, a grant from then may have crossed the report. A member that needs no lease accepts no such grant, and its next
// request cannot overtake its report (net/peer).
//
// Not safe for concurrent use.
type HolderTable struct {
	leaseDurationLimits
	holdOffEnd     time.Duration           // end of the hold-off
	awaitedMembers map[cluster.PeerID]bool // members for whose reports the hold-off waits
	holdOffOver    bool                    // the hold-off is over
	termIndex      uint64                  // a committed index of this term; 0: none yet
	commitIndex    uint64
	shortcutIndex  uint64 // highest index that a distant proposer may itself treat as released; see AllowShortcut
	holders        map[cluster.PeerID]*holderEntry
	rounds         map[uint64]leaderConfirmationRound // quorum rounds in progress, by number
	lastRound      uint64
	confirmedAt    time.Duration                     // the latest time at which this peer certainly still led
	renewals       map[cluster.PeerID]renewalRequest // renewals that the next round will answer
	// stuckAtIndex lists the mounts that got no renewal because they stopped acknowledging changes, with the index that
	// each had reached.
	stuckAtIndex  map[cluster.PeerID]uint64
	maxShownIndex map[cluster.PeerID]uint64 // for each former holder, the highest index that it may have shown
	released      LogIndexSet
	pendingGrants []OutgoingGrant
	releasedGrew  bool // more indexes were released since the last call of HolderTable.Released
	leaseLapsed   bool // since the last call of HolderTable.TakeLapsed, a lease or the hold-off has ended
}

// joinLagMax is how many entries a mount may lag behind the log when it becomes a holder. A mount that lags further
// gets no lease yet, because every release would wait for it.
const joinLagMax = 1024

// holderEntry is one mount for which releases wait.
type holderEntry struct {
	leaseNumber uint64
	granted     bool // the lease was granted, by this leader or an earlier one
	expiry      time.Duration
	acked       LogIndexSet
	// Normally only the leader releases entries. With a shortcut, a proposer releases its entry itself (AllowShortcut).
	// That proposer does not know of mounts that join later. So a new mount must acknowledge the entry of the latest
	// shortcut before it gets a lease.
	requiredIndex uint64        // the index of that entry
	firstUnacked  uint64        // the first committed index it has not acknowledged; 0: none
	unackedSince  time.Duration // when firstUnacked last changed
}

// leaderConfirmationRound is one request to a quorum to confirm the leader. Its renewals are granted when the quorum
// has answered.
type leaderConfirmationRound struct {
	startedAt time.Duration
	renewals  map[cluster.PeerID]renewalRequest
}

type renewalRequest struct {
	lease, seq uint64
	refuse     bool
	length     time.Duration
}

// OutgoingGrant is a grant to send.
type OutgoingGrant struct {
	To    cluster.PeerID
	Grant Grant
}

// NewHolderTable returns the table of a leader that was elected now. The list of members must have all peers that may
// hold a lease of an earlier term. recentRemoval says that a member was removed so recently that it may still hold a
// lease. A removed member never reports, so the table then waits for the whole hold-off.
func NewHolderTable(now time.Duration, members []cluster.PeerID, recentRemoval bool) *HolderTable {
	t := &HolderTable{
		leaseDurationLimits: leaseDurationLimits{electedAt: now, neededLengths: map[cluster.PeerID]time.Duration{}},
		holdOffEnd:          now + LeaderWait(LengthMax),
		awaitedMembers:      map[cluster.PeerID]bool{},
		holders:             map[cluster.PeerID]*holderEntry{},
		rounds:              map[uint64]leaderConfirmationRound{},
		renewals:            map[cluster.PeerID]renewalRequest{},
		stuckAtIndex:        map[cluster.PeerID]uint64{},
		maxShownIndex:       map[cluster.PeerID]uint64{},
		confirmedAt:         now,
	}
	for _, id := range members {
		t.awaitedMembers[id] = true
	}
	if recentRemoval {
		t.awaitedMembers[cluster.PeerID{}] = true // the zero id never reports
	}
	return t
}

// Committed records that the log is committed up to index. termIndex is the index of a committed entry of this leader's
// term, or 0 if there is none yet.
func (t *HolderTable) Committed(now time.Duration, index, termIndex uint64) {
	t.commitIndex = max(t.commitIndex, index)
	t.termIndex = termIndex
	t.advance(now)
}

// HandleReport handles a mount's report. It records the changes that the mount has acknowledged, and queues a requested
// renewal for the next quorum round.
func (t *HolderTable) HandleReport(now time.Duration, from cluster.PeerID, report HolderReport) {
	defer t.advance(now)
	holder := t.holders[from]
	if report.Lease == 0 { // the peer has no mount: it has given up any lease
		delete(t.awaitedMembers, from)
		t.dropHolder(from)
		return
	}

	// The peer lost its lease, dropped its caches and starts again.
	if holder != nil && report.Lease > holder.leaseNumber {
		holder = nil
	}
	if holder == nil {
		if report.Seq == 0 && !report.Holding {
			return
		}
		stuckAt, stuck := t.stuckAtIndex[from]
		stuck = stuck && report.Seen.Prefix <= stuckAt && stuckAt < t.commitIndex
		if !report.Holding && (stuck || report.Seen.Prefix+joinLagMax < t.commitIndex) {
			return // every change would wait until the mount has caught up; it asks again later
		}
		if report.Holding && t.holdOffOver {
			// The peer believes in a lease that this table has already ended. Refuse it, once a quorum confirms this
			// leader.
			t.renewals[from] = renewalRequest{lease: report.Lease, seq: report.Seq, refuse: true}
			return
		}

		holder = &holderEntry{
			leaseNumber:   report.Lease,
			granted:       report.Holding,
			expiry:        now + Length + ClockSlack,
			requiredIndex: t.shortcutIndex,
		}
		t.holders[from] = holder
		delete(t.awaitedMembers, from)
		delete(t.stuckAtIndex, from)
	}

	if report.Lease < holder.leaseNumber {
		return
	}
	holder.acked = holder.acked.union(report.Seen)
	if report.Seq == 0 {
		return
	}

	length := t.nextLength(from)
	if holder.acked.Prefix < holder.firstUnacked && now-holder.unackedSince > AckBudget+length-Length {
		t.stuckAtIndex[from] = holder.acked.Prefix
		return // The mount is stuck. Without a renewal, it delays changes only until its lease ends.
	}
	holder.expiry = max(holder.expiry, now+LeaderWait(length))
	t.renewals[from] = renewalRequest{lease: report.Lease, seq: report.Seq, length: length}
}

// HandlePrepareAck records that a mount has acknowledged all entries up to ack.Index, which may not be committed yet.
// The caller must have checked that the entry at ack.Index is of this leader's term, and so is in the leader's log.
func (t *HolderTable) HandlePrepareAck(now time.Duration, from cluster.PeerID, ack EarlyInvalidationAck) {
	if h := t.holders[from]; h != nil && h.leaseNumber == ack.Lease && h.granted {
		h.acked = h.acked.union(NewLogIndexSet(ack.Index, nil))
		t.advance(now)
	}
}

// LacksAck reports whether id is a holder that has not acknowledged everything up to index.
func (t *HolderTable) LacksAck(id cluster.PeerID, index uint64) bool {
	h := t.holders[id]
	return h != nil && h.acked.Prefix < index
}

// AwaitedHolder is a holder for which a release waits, with the number of its lease.
type AwaitedHolder struct {
	Peer  cluster.PeerID
	Lease uint64
}

// AllowShortcut allows a distant proposer to count the acknowledgements of the entries up to index itself, instead of
// waiting for the leader's release (see shortcut.go in package raft). The entry at index must be of this term.
// AllowShortcut returns the holders that have not acknowledged the entries yet, sorted. The proposer must wait for
// these holders, and for the commit. A new leader does not know all holders until its hold-off is over (see
// HolderTable); until then ok is false.
func (t *HolderTable) AllowShortcut(index uint64) (holders []AwaitedHolder, ok bool) {
	ids, known := t.Holders()
	if !known {
		return nil, false
	}
	t.shortcutIndex = max(t.shortcutIndex, index)
	for _, id := range ids {
		if t.LacksAck(id, index) {
			holders = append(holders, AwaitedHolder{id, t.holders[id].leaseNumber})
		}
	}
	return holders, true
}

// IsHolder reports whether a peer is a holder, so that releases wait for it.
func (t *HolderTable) IsHolder(id cluster.PeerID) bool { return t.holders[id] != nil }

// NextRound returns the number of a quorum round to begin now, if one is needed. In a round, a quorum confirms that
// this peer still leads. The caller starts the round as a read-index request of Raft under that number, and passes the
// answer to HolderTable.RoundConfirmed. A round that gets no answer is eventually forgotten.
func (t *HolderTable) NextRound(now time.Duration) (number uint64, wanted bool) {
	if t.termIndex == 0 || (len(t.renewals) == 0 && !t.needsConfirmation(now)) {
		return 0, false
	}

	t.lastRound++
	t.rounds[t.lastRound] = leaderConfirmationRound{now, t.renewals}
	t.renewals = map[cluster.PeerID]renewalRequest{}
	for n, r := range t.rounds {
		if n+64 < t.lastRound && now-r.startedAt > t.limit {
			delete(t.rounds, n)
		}
	}
	return t.lastRound, true
}

// IsRoundUrgent reports whether the next quorum round must begin at once. Normally a round waits a little, so that it
// answers the renewals of all mounts together. It is urgent if a lease or the hold-off has ended, or if a mount waits
// for its first grant or for a refusal.
func (t *HolderTable) IsRoundUrgent(now time.Duration) bool {
	if t.needsConfirmation(now) {
		return true
	}
	for from, renewal := range t.renewals {
		if h := t.holders[from]; renewal.refuse || h == nil || !h.granted {
			return true
		}
	}
	return false
}

// HasRenewals reports whether a renewal waits for the next round.
func (t *HolderTable) HasRenewals() bool { return len(t.renewals) > 0 }

// HasAllRenewals reports whether the renewals of all holders wait for the next round.
func (t *HolderTable) HasAllRenewals() bool {
	for id := range t.holders {
		if _, queued := t.renewals[id]; !queued {
			return false
		}
	}
	return true
}

// IsSteady reports whether the hold-off is over, and every lease has at least half of its length left.
func (t *HolderTable) IsSteady(now time.Duration) bool {
	for _, h := range t.holders {
		if h.expiry-now < Length/2 {
			return false
		}
	}
	return t.holdOffOver
}

// needsConfirmation reports whether a quorum round is needed because a lease or the hold-off has ended. This peer may
// have been replaced as leader without knowing it, and its successor may have renewed the leases. So the table treats a
// lease as over only when a quorum has confirmed this leader in a round that began after the lease's end. The same
// holds for the hold-off. No new round is needed if such a round was already confirmed, or began less than 100 ms
// (ResendInterval) ago.
func (t *HolderTable) needsConfirmation(now time.Duration) bool {
	lastConfirmStart := t.confirmedAt
	for _, r := range t.rounds {
		if now-r.startedAt < ResendInterval {
			lastConfirmStart = max(lastConfirmStart, r.startedAt)
		}
	}
	needsProof := func(end time.Duration) bool { return now > end && lastConfirmStart <= end }
	if !t.holdOffOver && needsProof(t.holdOffEnd) {
		return true
	}
	for _, h := range t.holders {
		if needsProof(t.leaseEnd(h)) {
			return true
		}
	}
	return false
}

// RoundConfirmed records the answer to a round: a quorum has confirmed this leader. index is the commit index at the
// start of the round.
func (t *HolderTable) RoundConfirmed(now time.Duration, number, index uint64) {
	round, known := t.rounds[number]
	if !known {
		return
	}

	t.confirmedAt = max(t.confirmedAt, round.startedAt)

	// The confirmation may prove that leases are over, so the grants below carry the newest releases.
	t.advance(now)

	for from, renewal := range round.renewals {
		if renewal.refuse {
			refusal := Grant{Lease: renewal.lease, Seq: renewal.seq, Refused: true, Released: t.released}
			t.pendingGrants = append(t.pendingGrants, OutgoingGrant{from, refusal})
			continue
		}

		holder := t.holders[from]
		if holder == nil || holder.leaseNumber != renewal.lease {
			continue
		}
		if !holder.granted && holder.acked.Prefix < max(index, holder.requiredIndex) {
			continue // a joining mount that has not caught up; its next renewal asks again
		}

		holder.granted = true
		grant := Grant{Lease: renewal.lease, Seq: renewal.seq, Released: t.released, Extra: renewal.length - Length}
		t.pendingGrants = append(t.pendingGrants, OutgoingGrant{from, grant})
	}
	delete(t.rounds, number)
}

// Tick advances the time: leases run out, the hold-off ends.
func (t *HolderTable) Tick(now time.Duration) { t.advance(now) }

// TakeGrants returns the grants to send and removes them from the table.
func (t *HolderTable) TakeGrants() []OutgoingGrant {
	out := t.pendingGrants
	t.pendingGrants = nil
	slices.SortStableFunc(out, func(a, b OutgoingGrant) int { return a.To.Compare(b.To) })
	return out
}

// Released returns the released changes, and whether they have grown since the last call.
func (t *HolderTable) Released() (released LogIndexSet, grown bool) {
	grown = t.releasedGrew
	t.releasedGrew = false
	return t.released, grown
}

// TakeLapsed reports whether the leader should look for peers without a lease. It returns true once after a lease has
// expired, and once when a new leader first knows all holders.
func (t *HolderTable) TakeLapsed() bool {
	lapsed := t.leaseLapsed
	t.leaseLapsed = false
	return lapsed
}

// Holders returns the peers for which releases wait, sorted. The second result says that the list is complete. It is
// false during the hold-off, when other peers may still have leases from an earlier leader.
func (t *HolderTable) Holders() (ids []cluster.PeerID, known bool) {
	return slices.SortedFunc(maps.Keys(t.holders), cluster.PeerID.Compare), t.holdOffOver
}

// dropHolder ends the lease of a peer, if it has one.
func (t *HolderTable) dropHolder(id cluster.PeerID) {
	if h := t.holders[id]; h != nil {
		t.maxShownIndex[id] = max(t.maxShownIndex[id], t.shortcutIndex, h.acked.highest(), t.released.highest())
		delete(t.holders, id)
	}
}

// FirstUnseen returns the index from which a peer without a lease cannot have shown any change of another mount. A
// change is shown only after its release, which waits for every holder. It returns 0 if the peer may have a lease.
func (t *HolderTable) FirstUnseen(id cluster.PeerID) uint64 {
	if !t.holdOffOver || t.holders[id] != nil {
		return 0
	}
	return max(t.maxShownIndex[id], t.termIndex) + 1
}

// highest returns the highest index in the set.
func (s LogIndexSet) highest() uint64 {
	if len(s.Above) > 0 {
		return s.Above[len(s.Above)-1]
	}
	return s.Prefix
}

// advance drops holders whose lease is certainly over and releases the changes that all others have acknowledged.
func (t *HolderTable) advance(now time.Duration) {
	for id, h := range t.holders {
		if t.confirmedAt > t.leaseEnd(h) {
			t.dropHolder(id)
			t.leaseLapsed = true
			continue
		}
		firstUnacked := h.acked.Prefix + 1
		if firstUnacked > t.commitIndex {
			firstUnacked = 0
		}
		if firstUnacked != h.firstUnacked {
			h.firstUnacked = firstUnacked
			h.unackedSince = now
		}
	}

	if !t.holdOffOver {
		// No lease of an earlier leader is unknown once all members have reported, or such leases have ended.
		t.holdOffOver = t.termIndex > 0 && (len(t.awaitedMembers) == 0 || t.confirmedAt > t.holdOffEnd)
		if !t.holdOffOver {
			return
		}
		t.leaseLapsed = true
	}

	sets := make([]LogIndexSet, 0, len(t.holders))
	for _, h := range t.holders {
		sets = append(sets, h.acked)
	}
	newReleased := NewLogIndexSet(max(minPrefix(sets, t.commitIndex), t.released.Prefix), t.commonAbove(sets))

	// A released change stays released, even if a new holder has not acknowledged it yet.
	newReleased = newReleased.union(t.released)
	if newReleased.Prefix > t.released.Prefix || len(newReleased.Above) != len(t.released.Above) {
		t.released = newReleased
		t.releasedGrew = true
	}
}

// commonAbove returns the committed indexes that are in every set, sorted. It leaves out those up to minPrefix(sets).
func (t *HolderTable) commonAbove(sets []LogIndexSet) []uint64 {
	if len(sets) == 0 {
		return nil
	}
	slowest := slices.MinFunc(sets, func(a, b LogIndexSet) int { return cmp.Compare(a.Prefix, b.Prefix) })
	return slices.DeleteFunc(slices.Clone(slowest.Above), func(i uint64) bool {
		return i > t.commitIndex || slices.ContainsFunc(sets, func(s LogIndexSet) bool { return !s.Has(i) })
	})
}
