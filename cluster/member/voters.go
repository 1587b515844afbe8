package member

import (
	"context"
	"time"

	"dfs/cluster/roster"
	"dfs/cluster/voters"
	"dfs/net/cluster"
)

// setVoters makes the consensus configuration match the members. Package voters makes the decisions.
func (l *Leader) setVoters(ctx context.Context) error {
	st := l.State.Group.Status()
	if !st.Leading || st.Joint {
		return nil
	}
	if out := l.unadmitted(st); len(out) > 0 {
		// The change may pass through a state with two voters. They tolerate no fewer failures than three voters of
		// which one is silent.
		return l.State.Group.SetMembers(ctx, without(st.Voters, out), without(st.Learners, out))
	}
	l.mu.Lock()
	began := l.ledSince
	l.mu.Unlock()
	hints := l.Roster.AllHints()
	vote, learn := l.voting.Look(voters.Situation{
		Now: time.Now(), Began: began, Grace: l.VoterGrace, Peers: l.Roster.View().Peers, Log: st,
		Well: func(p *cluster.Peer) bool {
			return p.ID != st.Self && wellAndStaying(p, hints[p.ID]) && !roster.NotDirect(l.Net, p.ID)
		},
	})
	if len(vote) == 0 { // nobody can take over yet, and a new member never could without the log
		vote, learn = st.Voters, without(learn, st.Voters)
	}
	if voters.Same(vote, st.Voters) && voters.Same(learn, st.Learners) {
		return nil
	}
	l.Log.Info("voters change", "from", len(st.Voters), "to", len(vote), "learners", len(learn))
	return l.State.Group.SetMembers(ctx, vote, learn)
}
