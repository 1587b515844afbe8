package lease

import (
	"time"

	"dfs/net/cluster"
	"dfs/net/latency"
)

// This file decides how long leases are. DESIGN.md has the reasons.

const (
	// LengthMax is the longest lease, for the slowest machines and links. It is part of the protocol: a leader that
	// does not know the limit yet assumes this one.
	LengthMax = 18 * Length

	// the limit is lowered only this time after its last change, to keep the log quiet
	limitLowerDelay = 10 * time.Second
)

// LengthFor returns the length of lease that a mount needs whose renewals meet this delay. A lease must outlast the two
// round trips of a renewal, and a pause between two renewals. The longer the delays, the more they vary.
func LengthFor(delay time.Duration) time.Duration {
	return min(max(latency.ScaleTimeout(Length, delay), 7*delay-2*Length), LengthMax)
}

// LeaderWait returns for how long a leader waits for a lease of this length. The margin grows faster than the lease: on
// a slow machine, the guard and replies to the kernel are late too.
func LeaderWait(length time.Duration) time.Duration { return length + ClockSlack + (length-Length)/2 }

// leaseDurationLimits is the part of a HolderTable that knows how long leases may be. No lease is longer than the limit
// in the log.
type leaseDurationLimits struct {
	electedAt      time.Duration
	limit          time.Duration // in the log; 0: not known yet
	proposedLimit  time.Duration // a limit that is in the log and not applied yet; 0: none
	limitChangedAt time.Duration // when the field "limit" was set
	neededLengths  map[cluster.PeerID]time.Duration
}

// LimitApplied records the limit in the log. The first call must come after this leader has applied an entry of its own
// term. It shortens the hold-off. Later calls report that the limit of LimitProposed is applied.
func (t *HolderTable) LimitApplied(now, limit time.Duration) {
	if t.limit == 0 {
		t.holdOffEnd = t.electedAt + LeaderWait(limit)
	}
	t.limit = limit
	t.proposedLimit = 0
	t.limitChangedAt = now
	t.advance(now)
}

// SetNeededLength records the length of lease that a peer should get from now on, as far as the limit allows.
func (t *HolderTable) SetNeededLength(id cluster.PeerID, length time.Duration) {
	if length <= Length {
		delete(t.neededLengths, id)
	} else {
		t.neededLengths[id] = min(length, LengthMax)
	}
}

// NextLimit returns the limit that the leader should append to the log now, if any. If it does, it must call
// LimitProposed before any other method. The entry must be of this term, or never be committed.
func (t *HolderTable) NextLimit(now time.Duration) (limit time.Duration, wanted bool) {
	if t.limit == 0 || t.proposedLimit != 0 {
		return 0, false
	}
	limit = Length
	latestExpiry := t.holdOffEnd // of all leases
	for id, h := range t.holders {
		limit = max(limit, (t.neededLengths[id]+Length-1)/Length*Length)
		latestExpiry = max(latestExpiry, h.expiry)
	}
	// The next leader may be elected at once, and waits only for the new limit.
	return limit, limit > t.limit ||
		(limit < t.limit && now-t.limitChangedAt >= limitLowerDelay && latestExpiry <= now+LeaderWait(limit))
}

// LimitProposed records that the leader has appended the result of NextLimit.
func (t *HolderTable) LimitProposed(limit time.Duration) { t.proposedLimit = limit }

// nextLength returns the length of the next lease of a peer. A higher limit counts when it is committed, and a lower
// one as soon as it may be.
func (t *HolderTable) nextLength(id cluster.PeerID) time.Duration {
	length := min(t.neededLengths[id], t.limit)
	if t.proposedLimit != 0 {
		length = min(length, t.proposedLimit)
	}
	return max(length, Length)
}

// leaseEnd returns when a holder's lease is over. Until the end of the hold-off it may be that of an earlier leader.
func (t *HolderTable) leaseEnd(h *holderEntry) time.Duration { return max(h.expiry, t.holdOffEnd) }
