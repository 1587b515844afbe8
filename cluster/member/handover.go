package member

import (
	"context"
	"maps"
	"slices"
	"time"

	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/voters"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	// handOverTimeout limits a stop's wait for the move of the only vote. The move takes about ten syncs in a row.
	handOverTimeout = 5 * time.Second
	handOverPoll    = 20 * time.Millisecond
)

// announceDeparture records that this peer stops or sleeps. In a cluster with a spare, it then waits until another
// member has the only vote, unless none can take it. The leaders move the vote, in setVoters.
func (a *AbsenceTracker) announceDeparture(ctx context.Context, reason state.AwayReason) {
	if !a.recordPlannedAbsence(ctx, reason) || !a.mayMoveVote() {
		return
	}

	// The leader may have decided to give this peer a vote while the first record was on its way. That change precedes
	// a second record in the log.
	if !a.recordPlannedAbsence(ctx, reason) {
		return
	}

	a.leftIndex.Store(a.State.Machine.Applied())
	clock.Wake(a.Moving)

	for hadVote := false; ; hadVote = true {
		situation, err := a.voteSituation()
		switch {
		case err != nil || len(situation.Log.Voters) > 2:
			return
		case !slices.Contains(situation.Log.Voters, a.Self):
			if hadVote {
				a.Log.Info("handed the only vote over", "to", a.Roster.NameOf(situation.Log.Voters[0]))
			}
			return
		case len(situation.Log.Voters) == 1 && situation.Heir() == nil:
			a.Log.Info("no other peer can take the only vote: this machine must come on first")
			return
		case !clock.Sleep(ctx, handOverPoll):
			a.Log.Warn("the only vote was not handed over in time: the drive may stop until this machine is back")
			return
		}
	}
}

// MoveVote does this leader's part of a hand-over at once, because a machine that falls asleep has little time. It is
// called between rounds, which complete a slow move.
func (l *LeaderDuties) MoveVote(ctx context.Context) {
	for range stage.CheckInterval / handOverPoll {
		situation, err := l.Absences.voteSituation()
		if err != nil || !l.Absences.mayMoveVote() ||
			(len(situation.Log.Voters) == 1 && (situation.Left == 0 || situation.Heir() == nil)) {
			return
		}
		// Otherwise a new leader may not know yet that the old one leaves.
		if situation.Log.Applied >= situation.Log.Commit {
			err = l.setVoters(ctx)
		}
		if err != nil || !clock.Sleep(ctx, handOverPoll) {
			return // the next round reports the error
		}
	}
}

// mayMoveVote reports whether a stop or a sleep may move a vote now.
func (a *AbsenceTracker) mayMoveVote() bool {
	if !voters.HasSpare(a.Roster.View().Peers) {
		return false
	}
	status := a.Group.Status()
	return len(status.Voters) == 2 || (len(status.Voters) == 1 && !status.Leader.IsZero())
}

// voteSituation returns the facts that decide where the only vote belongs.
func (a *AbsenceTracker) voteSituation() (voters.LeaderView, error) {
	situation := voters.LeaderView{Peers: a.Roster.View().Peers, Log: a.Group.Status()}
	err := a.State.ReadFacts(func(v state.View) (err error) {
		situation.AwayFrom, err = v.AwayFrom()
		return err
	})
	situation.Away = slices.Collect(maps.Keys(situation.AwayFrom))
	if slices.Contains(situation.Away, a.Self) {
		situation.Left = a.leftIndex.Load()
	}
	return situation, err
}

// HasHeir reports whether this peer has the only vote, and another would take it if this one stopped now.
func (a *AbsenceTracker) HasHeir() bool {
	s, err := a.voteSituation()
	s.Left = s.Log.Commit
	return err == nil && s.Heir() != nil
}

// VoteWithheld is voters.LeaderView.WhyWithheld.
func (a *AbsenceTracker) VoteWithheld() string {
	s, _ := a.voteSituation() // without a state, nobody is away
	return s.WhyWithheld()
}

// UnreadyHeir names a member that runs and should be able to take the only vote, but is absent by the log, or returns
// "".
func (a *AbsenceTracker) UnreadyHeir() string {
	peers := a.Roster.View().Peers
	if !voters.HasSpare(peers) {
		return ""
	}
	absences, _ := a.Recorded()
	for _, p := range peers {
		if absences[p.ID].Since != 0 && p.Seen == cluster.Alive && voters.MayInherit(&p.Member) {
			return p.Name
		}
	}
	return ""
}
