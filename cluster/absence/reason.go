package absence

import (
	"sync"
	"time"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// noticeLifetime is how long a notice waits for the log while there is a leader. A peer that has missed more time may
// also have missed the member's return.
const noticeLifetime = time.Minute

// ReasonFact returns the fact that a member is away for a reason.
func ReasonFact(id cluster.PeerID, reason state.AwayReason) state.ClusterFactOp {
	return state.SetMemberDowntime{
		Mask:           state.SetReason,
		MemberDowntime: state.MemberDowntime{Peer: id, Reason: reason},
	}
}

// DepartureFact returns the fact that a member stops or sleeps now.
func DepartureFact(id cluster.PeerID, now time.Time, reason state.AwayReason) state.ClusterFactOp {
	fact := state.SetMemberDowntime{
		Mask:           state.SetAway,
		MemberDowntime: state.MemberDowntime{Peer: id, Since: now.UnixNano(), Planned: true, Reason: reason},
	}
	if reason != state.NoReason {
		fact.Mask |= state.SetReason
	}
	return fact
}

// Notices holds the reasons of failed members, which cannot write to the log themselves, until the leader has done so.
// Times are those of clock.Boot. The zero value is ready, and safe for concurrent use.
type Notices struct {
	mu       sync.Mutex
	byMember map[cluster.PeerID]*notice
}

type notice struct {
	reason   state.AwayReason
	received time.Duration
	wasGone  bool // the member has been silent since
}

// Add keeps the reason that a member has just sent.
func (n *Notices) Add(id cluster.PeerID, reason state.AwayReason, now time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byMember == nil {
		n.byMember = map[cluster.PeerID]*notice{}
	}
	n.byMember[id] = &notice{reason: reason, received: now}
}

// Reason returns the reason in a member's notice, or NoReason.
func (n *Notices) Reason(id cluster.PeerID) state.AwayReason {
	n.mu.Lock()
	defer n.mu.Unlock()
	if notice := n.byMember[id]; notice != nil {
		return notice.reason
	}
	return state.NoReason
}

// IsEmpty reports whether Check has nothing to do.
func (n *Notices) IsEmpty() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.byMember) == 0
}

// Check drops the notices that are logged or may be outdated, and returns the facts that a leader must log for the
// others.
func (n *Notices) Check(now time.Duration, members []PeerReachability, hasLeader bool) (facts []state.ClusterFactOp) {
	n.mu.Lock()
	defer n.mu.Unlock()

	kept := map[cluster.PeerID]*notice{}
	for _, p := range members {
		notice := n.byMember[p.ID]
		if notice == nil || notice.reason == p.Known.Reason {
			continue
		}
		isOld := now-notice.received > noticeLifetime
		if (p.There && notice.wasGone) || (isOld && (p.There || hasLeader)) {
			continue
		}

		notice.wasGone = notice.wasGone || !p.There
		kept[p.ID] = notice
		if !p.There && p.Known.Since != 0 {
			facts = append(facts, ReasonFact(p.ID, notice.reason))
		}
	}
	n.byMember = kept
	return facts
}
