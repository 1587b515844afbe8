package member

import (
	"context"
	"errors"
	"time"

	"dfs/cluster/roster"
	"dfs/cluster/voters"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// setVoters makes the consensus configuration match the members. Package voters makes the decisions.
func (l *LeaderDuties) setVoters(ctx context.Context) error {
	situation, err := l.Absences.voteSituation()
	status := situation.Log
	if err != nil || !status.Leading || status.Joint {
		return err
	}

	if readmitting := l.pendingReadmissions(status); len(readmitting) > 0 {
		// The change may pass through a state with two voters. They tolerate no fewer failures than three voters of
		// which one is silent.
		return l.State.Group.SetMembers(ctx, withoutPeers(status.Voters, readmitting),
			withoutPeers(status.Learners, readmitting))
	}

	l.mu.Lock()
	situation.Now = time.Now()
	situation.Began = l.leadingSince
	situation.Grace = l.VoterGrace
	l.mu.Unlock()
	hints := l.Roster.AllHints()
	situation.Well = func(p *cluster.Peer) bool {
		return p.ID != status.Self && isHealthyAndStaying(p, hints[p.ID]) && !roster.LacksDirectLink(l.Net, p.ID)
	}

	nextVoters, nextLearners := l.voterPlanner.Plan(situation)
	if len(nextVoters) == 0 { // nobody can take over yet, and a new member never could without the log
		nextVoters, nextLearners = status.Voters, withoutPeers(nextLearners, status.Voters)
	}

	if voters.SameSet(nextVoters, status.Voters) && voters.SameSet(nextLearners, status.Learners) {
		if !status.Changing {
			return nil
		}
		// withdraws a request that still waits for some member
		return l.State.Group.SetMembers(ctx, nextVoters, nextLearners)
	}

	l.Log.Info("voters change", "from", len(status.Voters), "to", len(nextVoters), "non_voters", len(nextLearners))
	if err := l.State.Group.SetMembers(ctx, nextVoters, nextLearners); !errors.Is(err, fault.NotLeader) {
		return err
	}
	return nil // the next leader completes the change
}

// passLeadToStoringVoter passes a witness's leadership to a voter that stores, because rewritten data goes through the
// leader.
func (l *LeaderDuties) passLeadToStoringVoter(ctx context.Context) error {
	self, _ := l.Roster.Member(l.ID.ID())
	if self.Vote != cluster.VoteYes || voters.StoresAtOnce(&self) || time.Since(l.handedOverAt) < handOverCooldown {
		return nil
	}

	status := l.State.Group.Status()
	v := l.Roster.View()
	hints := l.Roster.AllHints()
	absences, err := l.Absences.Recorded()
	if err != nil || !status.Leading || status.Joint || len(status.Voters) < 3 {
		return err
	}

	for _, id := range status.Voters {
		p := v.Find(id)
		m := status.Match[id]
		if p != nil && voters.StoresAtOnce(&p.Member) && m.Recent && m.Match+voters.LagMax >= status.Commit &&
			isFitToLead(p, hints[id], absences[id], time.Now()) && !roster.LacksDirectLink(l.Net, id) {
			l.handedOverAt = time.Now()
			l.Log.Info("handing leadership over to a voter that stores data", "to", p.Name)
			return l.State.Group.Transfer(ctx, id)
		}
	}
	return nil
}
