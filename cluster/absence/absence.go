// Package absence decides when the copies of an absent member are made elsewhere.
//
// The leader records in the log when a member went away (state.SetMemberDowntime), so that the next leader can continue
// the count. A member that is stopped or suspended records that itself. After the grace time, the leader declares the
// member dead. Then its replicas no longer count, and repair makes others. When the member is back, the leader clears
// the absence and the state Dead, and the replicas count again.
package absence

import (
	"time"

	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	logAfter = 5 * time.Second // time of silence after which the absence is logged
	// leaderWaitMin is how long a leader itself must miss a member, whatever the log says. After a night without power,
	// all members have been away for long, and return within a minute of each other.
	leaderWaitMin = time.Minute
)

// GraceTimes is how long a member may be away before its copies are made elsewhere.
type GraceTimes struct {
	Vanished time.Duration // it is silent for an unknown reason
	Planned  time.Duration // it was stopped or suspended
}

// Default is the grace time of a cluster without other settings.
var Default = GraceTimes{Vanished: 10 * time.Minute, Planned: 24 * time.Hour}

// RepairTime returns the time at which the copies of an absent member are made elsewhere.
func (g GraceTimes) RepairTime(a state.MemberDowntime) time.Time {
	grace := g.Vanished
	if a.Planned {
		grace = g.Planned
	}
	due := time.Unix(0, a.Since).Add(grace)
	if until := time.Unix(0, a.Until); until.After(due) {
		return until
	}
	return due
}

// AbsenceFact returns the fact that a member went away at a time. The zero time means that it is back.
func AbsenceFact(id cluster.PeerID, since time.Time, planned bool) state.ClusterFactOp {
	a := state.MemberDowntime{Peer: id, Planned: planned}
	if !since.IsZero() {
		a.Since = since.UnixNano()
	}
	return state.SetMemberDowntime{Mask: state.SetAway, MemberDowntime: a}
}

// PeerReachability is another member as the leader sees it.
type PeerReachability struct {
	ID    cluster.PeerID
	State cluster.State        // its member record
	There bool                 // the leader can hear it
	Known state.MemberDowntime // absence in the log; zero: none
}

// Tracker is a leader's memory of silent members. The zero value is ready to use.
type Tracker struct {
	silent map[cluster.PeerID]silence
}

// silence describes a member that was not heard at the last check.
type silence struct {
	since       time.Time
	loggedSince int64 // the start of its absence in the log at that check; 0: none
}

// Reset starts all counts again, because nobody could be heard for a while.
func (t *Tracker) Reset() { t.silent = nil }

// Check returns the facts that must be logged now. members has all members except the leader itself.
func (t *Tracker) Check(now time.Time, members []PeerReachability, grace GraceTimes) (facts []state.ClusterFactOp) {
	silent := map[cluster.PeerID]silence{}
	for _, p := range members {
		last, wasSilent := t.silent[p.ID]
		if p.There {
			// The member ends its absence only once it serves. If it vanishes before that, the cause is another one.
			// A departure that it has announced since the last check keeps its reason.
			if wasSilent && p.Known.Since == last.loggedSince && p.Known.Reason != state.NoReason {
				facts = append(facts, ReasonFact(p.ID, state.NoReason))
			}
			continue
		}

		since := now
		if wasSilent {
			since = last.since
		}
		silent[p.ID] = silence{since: since, loggedSince: p.Known.Since}
		silentFor := now.Sub(since)
		since = now.Add(-silentFor) // the wall clock may have been corrected meanwhile

		switch {
		case p.Known.Since == 0:
			if silentFor >= min(logAfter, grace.Vanished) {
				facts = append(facts, AbsenceFact(p.ID, since, false))
			}
		case p.State != cluster.Alive && p.State != cluster.Maintenance: // its replicas already do not count

			// A start in the future came from a wrong clock, and would put off the repair until then.
		case clock.IsFarAhead(time.Unix(0, p.Known.Since), now):
			facts = append(facts, AbsenceFact(p.ID, since, p.Known.Planned))
		case silentFor >= min(leaderWaitMin, grace.Vanished) && !now.Before(grace.RepairTime(p.Known)):
			facts = append(facts, state.SetMember{ID: p.ID, Mask: state.SetState, State: cluster.Dead})
		}
	}

	t.silent = silent
	return facts
}
