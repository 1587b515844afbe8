package node

import (
	"context"
	"time"

	"dfs/cluster"
	"dfs/cluster/voters"
)

// setVoters makes the consensus configuration match the members. Package voters makes the decisions.
func (l *memberLeader) setVoters(ctx context.Context) error {
	st := l.store.group.Status()
	if !st.Leading || st.Joint {
		return nil
	}
	if out := l.unadmitted(st); len(out) > 0 {
		// The change may pass through a state with two voters. They tolerate no fewer failures than three voters of
		// which one is silent.
		return l.store.group.SetMembers(ctx, without(st.Voters, out), without(st.Learners, out))
	}
	l.mu.Lock()
	began := l.ledSince
	l.mu.Unlock()
	hints := l.roster.allHints()
	vote, learn := l.voting.Look(voters.Situation{
		Now: time.Now(), Began: began, Grace: l.voterGrace, Peers: l.roster.view().Peers, Log: st,
		Well: func(p *cluster.Peer) bool {
			return p.ID != st.Self && wellAndStaying(p, hints[p.ID]) && !notDirect(l.net, p.ID)
		},
	})
	if len(vote) == 0 {
		return nil // nobody can take over yet
	}
	if voters.Same(vote, st.Voters) && voters.Same(learn, st.Learners) {
		return nil
	}
	l.log.Info("voters change", "from", len(st.Voters), "to", len(vote), "learners", len(learn))
	return l.store.group.SetMembers(ctx, vote, learn)
}
