package lease

import (
	"bytes"
	"maps"
	"slices"
	"time"
)

// State is the state of a holder's lease.
type State uint8

const (
	Joining State = iota // no caches yet; waiting for the first grant of this lease
	Held                 // may answer until Until
	Lost                 // the lease ran out or was refused: drop every cache, then Rejoin
	Idle                 // no caches and no lease, because the mount is unused; Rejoin when it is used
)

func (s State) String() string { return [...]string{"joining", "held", "lost", "resting"}[s] }

// Holder is one peer's side of a lease. A peer without a mount also has a Holder, which only sends reports. Not safe
// for concurrent use.
type Holder struct {
	mounted     bool
	state       State
	leaseNumber uint64
	seq         uint64
	// when each renewal in flight was sent; those older than LengthMax are dropped
	renewalSentAt   map[uint64]time.Duration
	expiry          time.Duration
	acked           LogIndexSet   // changes that the kernel has acknowledged
	lostLeaseExpiry time.Duration // end of the lost lease: until then the kernel may answer from its caches
	// value of acked when the lease was lost; reports repeat it until the caches are dropped
	ackedAtLoss      LogIndexSet
	note             []byte // for the next report
	lastNote         []byte
	released         LogIndexSet
	preparedIndex    uint64 // highest index that AnnouncePrepared has announced to the current leader
	maxPreparedIndex uint64 // highest index that AnnouncePrepared has announced to any leader

	lastRenewal, lastReport time.Duration
	hasUnreportedAcks       bool // send a report before the next renewal
	mustReport              bool // likewise, even without a mount: the note has changed, for example
	renewEarly              bool // the next report renews, although RenewInterval has not quite passed
	skipRenewals            bool // see Abstain
	wakingFromIdle          bool // this lease follows an idle period
	wantsBatches            bool // see WantBatches
	standby, wantsEagerLog  bool // see SetStandby
}

// NewHolder returns a Joining holder. Leases are numbered upwards. The first number is given, and must be above every
// number that this peer used before; a wall clock reading in nanoseconds will do.
func NewHolder(mounted bool, firstLease uint64) *Holder {
	h := &Holder{mounted: mounted, leaseNumber: firstLease, renewalSentAt: map[uint64]time.Duration{}}
	h.lastRenewal = -Length
	return h
}

// SetAcked records the changes that the kernel has acknowledged. If note is not nil, it is sent once, with the next
// report (see HolderReport.Note). If both the changes and the note are the same as before, no extra report
// becomes due: the note travels with the next renewal.
func (h *Holder) SetAcked(acked LogIndexSet, note []byte) {
	unchanged := note != nil && bytes.Equal(note, h.lastNote) &&
		acked.Prefix == h.acked.Prefix && slices.Equal(acked.Above, h.acked.Above)
	h.acked = acked
	if !unchanged && (len(acked.Above) > 0 || acked.Prefix > h.preparedIndex) {
		h.hasUnreportedAcks = true // not needed if AnnouncePrepared has already announced these changes
	}
	if note != nil {
		h.note = note
		h.lastNote = note
		h.mustReport = h.mustReport || !unchanged
	}
}

// Tick is called at each tick of the caller's clock. Ticks jitter, so a tick may come just before RenewInterval has
// passed, and the renewal would then wait for the next tick. To avoid that, Tick makes a renewal due once three
// quarters of RenewInterval have passed.
func (h *Holder) Tick(now time.Duration) {
	h.renewEarly = now-h.lastRenewal >= h.reportInterval()-RenewInterval/4
}

// Abstain(true) makes the holder ask for no lease and no renewal, because it cannot apply changes for now and every
// change would wait for it. A present lease runs out. Abstain(false) ends that.
func (h *Holder) Abstain(on bool) { h.skipRenewals = on }

// LeaderChanged makes the next Report due at once: a new leader waits for a report from every member. Grants that
// are still on their way no longer count, because the new leader relies on that report.
func (h *Holder) LeaderChanged() {
	h.lastRenewal = -StandbyReportInterval
	h.hasUnreportedAcks = true
	h.preparedIndex = 0
	clear(h.renewalSentAt)
}

// AnnouncePrepared returns the message that announces the acknowledgement of an uncommitted entry and of all entries
// before it. It returns false without a lease. Send the message to the leader of the entry's term.
func (h *Holder) AnnouncePrepared(now time.Duration, index, term uint64) (EarlyInvalidationAck, bool) {
	h.checkExpiry(now)
	if h.state != Held {
		return EarlyInvalidationAck{}, false
	}
	h.preparedIndex = max(h.preparedIndex, index)
	h.maxPreparedIndex = max(h.maxPreparedIndex, index)
	return EarlyInvalidationAck{Lease: h.leaseNumber, Index: index, Term: term}, true
}

// HasAcknowledged reports whether the holder has the lease with this number, and has acknowledged all entries up to
// index.
func (h *Holder) HasAcknowledged(now time.Duration, lease, index uint64) bool {
	return h.State(now) == Held && h.leaseNumber == lease && h.acked.Prefix >= index
}

// NextReport returns the report that is due now, if any. The caller must send it to the leader. It must not call
// NextReport while no leader is known.
func (h *Holder) NextReport(now time.Duration) (HolderReport, bool) {
	h.checkExpiry(now)

	// The first grant is refused to a mount that has not caught up. A request waits for it, so ask after each step.
	renew := h.renewEarly || now-h.lastRenewal >= h.reportInterval() || (h.IsWaking() && h.hasUnreportedAcks)

	// The report or the leader's release may have been lost.
	resend := h.acked.Prefix > h.released.Prefix && now-h.lastReport >= ResendInterval
	// A peer without a mount, or an idle one, delays no release. So it need not report its progress early.
	needsLease := h.mounted && h.state != Idle
	hasNews := h.mustReport || (needsLease && (resend || h.hasUnreportedAcks))
	if !renew && !hasNews {
		return HolderReport{}, false
	}

	h.lastReport = now
	h.hasUnreportedAcks = false
	h.mustReport = false
	h.renewEarly = false
	report := HolderReport{
		Seen:    h.acked,
		Note:    h.note,
		Batches: h.wantsBatches,
		Standby: h.standby,
		Eager:   h.wantsEagerLog,
	}
	h.note = nil

	if !needsLease {
		if renew {
			h.lastRenewal = now
		}
		return report, true
	}

	report.Lease = h.leaseNumber
	report.Holding = h.state == Held

	// The kernel may answer from the old caches until the lost lease ends, so the leader must not see later changes as
	// acknowledged.
	if h.state == Lost {
		report.Holding = now < h.lostLeaseExpiry
		report.Seen = h.ackedAtLoss
	}

	if renew && h.skipRenewals {
		h.lastRenewal = now
	} else if renew && h.state != Lost {
		h.seq++
		h.lastRenewal = now
		report.Seq = h.seq
		h.renewalSentAt[h.seq] = now
		maps.DeleteFunc(h.renewalSentAt, func(_ uint64, at time.Duration) bool { return now-at > LengthMax })
	}
	return report, true
}

// HandleGrant handles the leader's answer to a renewal.
func (h *Holder) HandleGrant(now time.Duration, g Grant) {
	h.HandleRelease(AllAckedChangesNotice{g.Released})
	if g.Lease != h.leaseNumber || h.state == Lost || h.state == Idle {
		return
	}
	if g.Refused {
		h.loseLease()
		return
	}

	sentAt, ok := h.renewalSentAt[g.Seq]
	if !ok {
		return
	}
	delete(h.renewalSentAt, g.Seq)

	// The lease counts from the sending of the renewal, so it ends here before it ends at the leader.
	if until := sentAt + Length + g.Extra; until > max(h.expiry, now) {
		h.expiry = until
	}

	h.checkExpiry(now)
	if h.state == Joining && h.expiry > now {
		h.state = Held
	}
}

// HandleRelease records the changes that the leader has released. Messages may be late or from earlier leaders: a
// released change stays released.
func (h *Holder) HandleRelease(r AllAckedChangesNotice) { h.released = h.released.union(r.Released) }

// Released returns the changes known to be released.
func (h *Holder) Released() LogIndexSet { return h.released }

// SnapshotInstalled records that a snapshot at index replaced the state. Any object may have changed, so the holder
// loses its lease. A mount that is idle, or still waits for its first grant, also becomes Lost.
func (h *Holder) SnapshotInstalled(index uint64) {
	if h.state == Held || (h.state != Lost && h.mounted) {
		h.loseLease()
	}
	h.acked = NewLogIndexSet(index, nil)
}

// EntriesUndone records that uncommitted entries were removed from this peer's log, because a snapshot will replace
// them. This holder may have announced such entries with an EarlyInvalidationAck, so the leader may release them while
// this mount still shows the old state. Therefore the holder loses its lease if it has announced a higher index than
// SetAcked has recorded.
func (h *Holder) EntriesUndone() {
	if h.state == Held && h.maxPreparedIndex > h.acked.Prefix {
		h.loseLease()
	}
}

// State returns the state at now. Held becomes Lost when the lease runs out.
func (h *Holder) State(now time.Duration) State {
	h.checkExpiry(now)
	return h.state
}

// Until returns the end of the lease. It is valid only while the state is Held.
func (h *Holder) Until() time.Duration { return h.expiry }

// Rejoin starts a new lease after Lost or Idle. Drop every cache first.
func (h *Holder) Rejoin() {
	if h.state != Lost && h.state != Idle {
		return
	}
	h.leaseNumber++
	h.wakingFromIdle = h.state == Idle
	h.state = Joining
	h.expiry = 0
	h.LeaderChanged()
}

// Resign gives up the lease for a clean stop: this peer must not answer any more.
func (h *Holder) Resign() {
	h.mounted = false
	h.wakingFromIdle = false
	h.state = Joining
	h.expiry = 0
	h.LeaderChanged()
}

func (h *Holder) checkExpiry(now time.Duration) {
	if h.state == Held && now >= h.expiry {
		h.loseLease()
	}
}

func (h *Holder) loseLease() {
	h.lostLeaseExpiry = h.expiry
	h.ackedAtLoss = h.acked
	h.state = Lost
	h.expiry = 0
	clear(h.renewalSentAt)
}
