package member

import (
	"context"
	"errors"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/voters"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// setVoters makes the consensus configuration match the members. Package voters makes the decisions.
func (l *LeaderDuties) setVoters(ctx context.Context) error {
	s, err := l.Absences.voteSituation()
	st := s.Log
	if err != nil || !st.Leading || st.Joint {
		return err
	}

	if out := l.pendingReadmissions(st); len(out) > 0 {
		// The change may pass through a state with two voters. They tolerate no fewer failures than three voters of
		// which one is silent.
		return l.State.Group.SetMembers(ctx, without(st.Voters, out), without(st.Learners, out))
	}

	l.mu.Lock()
	s.Now = time.Now()
	s.Began = l.ledSince
	s.Grace = l.VoterGrace
	l.mu.Unlock()
	hints := l.Roster.AllHints()
	s.Well = func(p *cluster.Peer) bool {
		return p.ID != st.Self && isWellAndStaying(p, hints[p.ID]) && !roster.LacksDirectLink(l.Net, p.ID)
	}

	vote, learn := l.voting.Plan(s)
	if len(vote) == 0 { // nobody can take over yet, and a new member never could without the log
		vote, learn = st.Voters, without(learn, st.Voters)
	}

	if voters.SameSet(vote, st.Voters) && voters.SameSet(learn, st.Learners) {
		if !st.Changing {
			return nil
		}
		return l.State.Group.SetMembers(ctx, vote, learn) // withdraws a request that still waits for some member
	}

	l.Log.Info("voters change", "from", len(st.Voters), "to", len(vote), "non_voters", len(learn))
	if err := l.State.Group.SetMembers(ctx, vote, learn); !errors.Is(err, fault.NotLeader) {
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

	st := l.State.Group.Status()
	v := l.Roster.View()
	hints := l.Roster.AllHints()
	known, err := l.Absences.Recorded()
	if err != nil || !st.Leading || st.Joint || len(st.Voters) < 3 {
		return err
	}

	for _, id := range st.Voters {
		p := v.Find(id)
		m := st.Match[id]
		if p != nil && voters.StoresAtOnce(&p.Member) && m.Recent && m.Match+voters.LagMax >= st.Commit &&
			isFitToLead(p, hints[id], known[id], time.Now()) && !roster.LacksDirectLink(l.Net, id) {
			l.handedOverAt = time.Now()
			l.Log.Info("handing leadership over to a voter that stores data", "to", p.Name)
			return l.State.Group.Transfer(ctx, id)
		}
	}
	return nil
}

// AwaitVote returns when the log can record a member's --vote. It returns fault.Refused if another member prevents
// that.
func AwaitVote(ctx context.Context, l *roster.LevelTracker) error {
	if awaitLevel(ctx, l, level.Homes) || ctx.Err() != nil {
		return ctx.Err()
	}
	err := fault.New("start", fault.Refused, "%s: %s", identity.VoteNeedsUpdate, whyLevelHeldBack(l))
	return fault.Advise(err, "install the newest dfs on every peer, or do without: dfsd config set vote auto")
}
