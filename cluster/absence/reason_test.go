package absence

import (
	"slices"
	"testing"
	"time"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

func TestAbsenceReasonIsClearedWhenMemberReturns(t *testing.T) {
	var tracker Tracker
	now := time.Now()
	p := PeerReachability{
		ID:    cluster.PeerID{1},
		State: cluster.Alive,
		Known: state.MemberDowntime{Since: now.UnixNano(), Planned: true, Reason: state.Stopped},
	}
	checkFacts := func(reachable bool, want ...state.ClusterFactOp) {
		t.Helper()
		p.There = reachable
		if got := tracker.Check(now, []PeerReachability{p}, Default); !slices.Equal(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
	}

	checkFacts(true) // it is still stopping
	checkFacts(false)
	checkFacts(true, ReasonFact(p.ID, state.NoReason))
}

// A member may join or wake, and announce its sleep, between two checks of the leader.
func TestNewDepartureKeepsItsReason(t *testing.T) {
	now := time.Now()
	id := cluster.PeerID{1}
	asleep := state.MemberDowntime{Since: now.UnixNano(), Planned: true, Reason: state.Asleep}

	for name, earlier := range map[string]state.MemberDowntime{
		"it has just joined": {},
		"it has just woken":  {Since: now.Add(-time.Hour).UnixNano(), Planned: true, Reason: state.Asleep},
	} {
		var tracker Tracker
		tracker.Check(now, []PeerReachability{{ID: id, Known: earlier}}, Default)
		facts := tracker.Check(now, []PeerReachability{{ID: id, There: true, Known: asleep}}, Default)
		if len(facts) != 0 {
			t.Errorf("%s: the leader logs %+v", name, facts)
		}
	}
}

func TestNoticeStaysUntilLoggedOrOutdated(t *testing.T) {
	id := cluster.PeerID{1}
	present := PeerReachability{ID: id, There: true}
	silent := PeerReachability{ID: id}
	away := PeerReachability{ID: id, Known: state.MemberDowntime{Since: 1}}
	logged := PeerReachability{ID: id, Known: state.MemberDowntime{Since: 1, Reason: state.DiskFailed}}

	for name, c := range map[string]struct {
		steps       []PeerReachability
		age         time.Duration
		hasLeader   bool
		facts       int
		noticeStays bool
	}{
		"it waits for the absence":  {[]PeerReachability{present, silent}, 0, true, 0, true},
		"the log takes over":        {[]PeerReachability{present, silent, away, logged}, 0, true, 1, false},
		"the member is back":        {[]PeerReachability{silent, present, away}, 0, true, 0, false},
		"this peer has slept":       {[]PeerReachability{away}, time.Hour, true, 0, false},
		"the only voter has failed": {[]PeerReachability{silent}, time.Hour, false, 0, true},
	} {
		var notices Notices
		notices.Add(id, state.DiskFailed, 0)
		facts := 0
		for _, p := range c.steps {
			facts += len(notices.Check(c.age, []PeerReachability{p}, c.hasLeader))
		}
		if noticeStays := notices.Reason(id) == state.DiskFailed; facts != c.facts || noticeStays != c.noticeStays {
			t.Errorf("%s: %d facts, and the notice stays: %v", name, facts, noticeStays)
		}
	}
}
