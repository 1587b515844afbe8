package node

import (
	"context"
	"slices"
	"time"

	"dfs/cluster"
	"dfs/cluster/raft"
)

// lagMax is how many entries a learner may lack and still become a voter, because a voter must not delay commits.
const lagMax = 1000

// voterGrace is how long a voter may be away before another live peer gets its vote. The others are still a majority
// meanwhile, so a restart or an update need not move votes.
const voterGrace = 5 * time.Minute

// setVoters makes the consensus configuration match the members.
func (l *leadership) setVoters(ctx context.Context) error {
	st := l.group.Status()
	if !st.Leading || st.Joint {
		return nil
	}
	if out := l.unadmitted(st); len(out) > 0 {
		// The change may pass through a state with two voters. They tolerate no fewer failures than three voters of
		// which one is silent.
		return l.group.SetMembers(ctx, without(st.Voters, out), without(st.Learners, out))
	}
	v := l.roster.view()
	voters, learners := planVoters(v.Peers, st, l.absentees(v.Peers, st, time.Now()))
	if len(voters) == 0 {
		return nil // nobody can take over yet
	}
	if sameIDs(voters, st.Voters) && sameIDs(learners, st.Learners) {
		return nil
	}
	l.log.Info("voters change", "from", len(st.Voters), "to", len(voters), "learners", len(learners))
	return l.group.SetMembers(ctx, voters, learners)
}

// absentees returns the voters that have been away for so long that others should get their votes. It remembers since
// when they are away; a new leader starts counting again.
func (l *leadership) absentees(peers []cluster.Peer, st raft.Status, now time.Time) (long []cluster.PeerID) {

	l.mu.Lock()
	began := l.ledSince
	l.mu.Unlock()
	since := map[cluster.PeerID]time.Time{}
	for _, p := range peers {
		if p.Seen != cluster.Dead || st.Match[p.ID].Recent || !slices.Contains(st.Voters, p.ID) {
			continue
		}
		at, known := l.absent[p.ID]
		if !known || at.Before(began) {
			at = now
		}
		since[p.ID] = at
		if now.Sub(at) >= l.voterGrace {
			long = append(long, p.ID)
		}
	}
	l.absent = since
	return long
}

// planVoters decides who votes.
//
// Only admins vote. A voter that is present normally keeps its vote, unless it is leaving the cluster. Missing voters
// are replaced by live members that have caught up, oldest first. The number of voters is odd, or unchanged. It is
// never two: a voter that is lost, gone or absent for long keeps its place until another can take it.
//
// A majority of the new voters must be present. Otherwise the voters stay as they are, because the new configuration
// could commit nothing, not even its own reversal. An empty result means that no change is possible yet.
func planVoters(peers []cluster.Peer, st raft.Status, absent []cluster.PeerID) (voters, learners []cluster.PeerID) {
	byAge := slices.Clone(peers)
	slices.SortFunc(byAge, func(a, b cluster.Peer) int { return cluster.ByJoined(a.Member, b.Member) })
	// A dead voter keeps its vote until another member can take it. With fewer voters the drive would stop at the next
	// failure, although the dead one may come back.
	stay := slices.DeleteFunc(slices.Clone(byAge), func(p cluster.Peer) bool {
		keeps := p.State == cluster.Draining || p.State == cluster.Dead && slices.Contains(st.Voters, p.ID)
		return !p.Counts() && !keeps || !p.MayVote()
	})
	want := cluster.VotersFor(len(stay))
	for _, p := range stay {
		if slices.Contains(st.Voters, p.ID) {
			voters = append(voters, p.ID)
		}
	}
	able := func(id cluster.PeerID) bool {
		return id == st.Self || slices.ContainsFunc(stay, func(p cluster.Peer) bool { return p.ID == id && fit(p, st) })
	}
	// There are too many voters. Those that could not take part now lose their votes first, then the youngest, but
	// never the leader.
	for _, spare := range []func(cluster.PeerID) bool{able, func(id cluster.PeerID) bool { return id == st.Self }} {
		for i := len(voters) - 1; i >= 0 && len(voters) > want; i-- {
			if !spare(voters[i]) {
				voters = slices.Delete(voters, i, i+1)
			}
		}
	}
	for i, id := range voters {
		if !slices.Contains(absent, id) || id == st.Self {
			continue
		}
		for _, p := range stay {
			if !slices.Contains(voters, p.ID) && fit(p, st) {
				voters[i] = p.ID
				break
			}
		}
	}
	full := slices.Clone(voters)
	for _, p := range stay {
		if len(full) < want && !slices.Contains(full, p.ID) && fit(p, st) {
			full = append(full, p.ID)
		}
	}
	if len(full)%2 == 1 {
		voters = full
	} else if len(full) > 0 && len(full)-1 > len(voters) {
		voters = full[:len(full)-1]
	}
	there := slices.DeleteFunc(slices.Clone(voters), func(id cluster.PeerID) bool { return !able(id) })
	if len(voters) == 2 || len(voters) > 0 && 2*len(there) <= len(voters) {
		voters = slices.Clone(st.Voters)
	}
	for _, p := range byAge {
		if !slices.Contains(voters, p.ID) {
			learners = append(learners, p.ID)
		}
	}
	return voters, learners
}

// fit reports whether p can be made a voter now.
func fit(p cluster.Peer, st raft.Status) bool {
	m, ok := st.Match[p.ID]
	return ok && m.Recent && m.Match+lagMax >= st.Commit && p.Seen == cluster.Alive
}

func sameIDs(a, b []cluster.PeerID) bool {
	if len(a) != len(b) {
		return false
	}
	return !slices.ContainsFunc(a, func(id cluster.PeerID) bool { return !slices.Contains(b, id) })
}
