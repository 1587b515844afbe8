package voters

import (
	"slices"
	"time"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

const (
	// Grace is how long a voter may normally be away before another live peer gets its vote. The others are still a
	// majority meanwhile, so a restart or an update need not move votes.
	Grace = 5 * time.Minute

	// A member must have been well for steadyAfter before it gets a vote only to spread the voters. If it has lost a
	// vote by its absence, it must have been well for trustedAfter, or a laptop would move a vote with each visit.
	steadyAfter  = 3 * time.Second
	trustedAfter = time.Hour
)

// Planner is a leader's memory of who has been away, and who has been well. The zero value is ready to use.
type Planner struct {
	countingSince           time.Time
	awaySince, healthySince map[cluster.PeerID]time.Time // since when
	unreliable              map[cluster.PeerID]bool      // voters that were away for long
}

// LeaderView is what the leader knows at one moment.
type LeaderView struct {
	Now   time.Time
	Began time.Time // since when the leader has heard the others without a break; a new value restarts all counts
	Grace time.Duration
	Peers []cluster.Peer
	Log   raft.Status
	Well  func(*cluster.Peer) bool // the member has no problem, is reached directly, and is expected to stay

	Away []cluster.PeerID // the log records their absence
	Left uint64           // the leader is about to stop or sleep, and has logged that up to this index; 0: it stays
	// AwayFrom has the log index at which each of Away went, or 0 if that is unknown.
	AwayFrom map[cluster.PeerID]uint64
}

// Plan returns who should vote and who should learn. Without voters, no change is possible yet.
func (planner *Planner) Plan(view LeaderView) (voters, learners []cluster.PeerID) {
	if !view.Began.Equal(planner.countingSince) {
		planner.countingSince = view.Began
		planner.awaySince = nil
		planner.healthySince = nil
	}

	awaySince := map[cluster.PeerID]time.Time{}
	healthySince := map[cluster.PeerID]time.Time{}
	unreliable := map[cluster.PeerID]bool{}
	trackDuration := func(old, next map[cluster.PeerID]time.Time, id cluster.PeerID) time.Duration {
		since, known := old[id]
		if !known {
			since = view.Now
		}
		next[id] = since
		return view.Now.Sub(since)
	}

	var absent, steady []cluster.PeerID
	for i := range view.Peers {
		p := &view.Peers[i]
		required := steadyAfter
		unreliable[p.ID] = planner.unreliable[p.ID]
		if unreliable[p.ID] {
			required = trustedAfter
		}
		switch {
		case p.Stalled || (p.Seen == cluster.Dead && !view.Log.Match[p.ID].Recent):
			if slices.Contains(view.Log.Voters, p.ID) &&
				trackDuration(planner.awaySince, awaySince, p.ID) >= view.Grace {
				absent = append(absent, p.ID)
				unreliable[p.ID] = true
			}
		case view.Well(p) && trackDuration(planner.healthySince, healthySince, p.ID) >= required:
			steady = append(steady, p.ID)
			unreliable[p.ID] = false
		}
	}

	planner.awaySince = awaySince
	planner.healthySince = healthySince
	planner.unreliable = unreliable

	if view.followsRanks() {
		return view.planSoleVoter()
	}
	return planVoters(view.Peers, view.Log, absent, steady)
}
