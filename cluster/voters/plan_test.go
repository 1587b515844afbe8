package voters

import (
	"slices"
	"testing"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

func peerID(n byte) cluster.PeerID { return cluster.PeerID{n} }

func peerIDs(ns ...byte) (ids []cluster.PeerID) {
	for _, n := range ns {
		ids = append(ids, peerID(n))
	}
	return ids
}

// Members are numbered in the order in which they joined.
func TestPlanVoters(t *testing.T) {
	for _, c := range []struct {
		name       string
		members    []byte
		dead       []byte // seen as dead
		longAbsent []byte // seen as dead for longer than the grace time
		lost       []byte // declared dead
		lagging    []byte
		users      []byte // without the role admin
		votes      []byte // the present voters
		self       byte   // is the leader
		want       []byte
	}{
		{name: "one", members: []byte{1}, votes: []byte{1}, self: 1, want: []byte{1}},
		{name: "two: one votes", members: []byte{1, 2}, votes: []byte{1}, self: 1, want: []byte{1}},
		{name: "three: all at once", members: []byte{1, 2, 3}, votes: []byte{1}, self: 1, want: []byte{1, 2, 3}},
		{name: "four: three", members: []byte{1, 2, 3, 4}, votes: []byte{1}, self: 1, want: []byte{1, 2, 3}},
		{
			name:    "four, three vote already",
			members: []byte{1, 2, 3, 4},
			votes:   []byte{1, 2, 4},
			self:    1,
			want:    []byte{1, 2, 4},
		},
		{name: "five", members: []byte{1, 2, 3, 4, 5}, votes: []byte{1, 2, 3}, self: 1, want: []byte{1, 2, 3, 4, 5}},
		{
			name:    "seven: five",
			members: []byte{1, 2, 3, 4, 5, 6, 7},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 3, 4, 5},
		},
		{
			name:    "six to four",
			members: []byte{1, 2, 3, 4},
			votes:   []byte{1, 2, 3, 4, 5},
			self:    1,
			want:    []byte{1, 2, 3},
		},
		{name: "four to three", members: []byte{1, 2, 3}, votes: []byte{1, 2, 3}, self: 2, want: []byte{1, 2, 3}},
		{name: "three to two", members: []byte{1, 2}, votes: []byte{1, 2, 3}, self: 1, want: []byte{1}},
		{
			name:    "three to two, the youngest leads",
			members: []byte{1, 2},
			votes:   []byte{1, 2, 3},
			self:    2,
			want:    []byte{2},
		},
		{
			name:    "five to four, the youngest leads",
			members: []byte{1, 2, 3, 4},
			votes:   []byte{1, 2, 3, 4, 5},
			self:    4,
			want:    []byte{1, 2, 4},
		},
		{name: "two to one", members: []byte{1}, votes: []byte{1}, self: 1, want: []byte{1}},
		{
			name:    "three, one candidate is dead: not two",
			members: []byte{1, 2, 3},
			dead:    []byte{3},
			votes:   []byte{1},
			self:    1,
			want:    []byte{1},
		},
		{
			name:    "three, one candidate lags: not two",
			members: []byte{1, 2, 3},
			lagging: []byte{2},
			votes:   []byte{1},
			self:    1,
			want:    []byte{1},
		},
		{
			name:    "four, the dead candidate is passed over",
			members: []byte{1, 2, 3, 4},
			dead:    []byte{2},
			votes:   []byte{1},
			self:    1,
			want:    []byte{1, 3, 4},
		},
		{
			name:    "five, one candidate lags: not four",
			members: []byte{1, 2, 3, 4, 5},
			lagging: []byte{5},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 3},
		},
		{
			name:    "a dead voter stays",
			members: []byte{1, 2, 3, 4},
			dead:    []byte{3},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 3},
		},
		{
			name:       "one that has been away for long is replaced",
			members:    []byte{1, 2, 3, 4},
			dead:       []byte{3},
			longAbsent: []byte{3},
			votes:      []byte{1, 2, 3},
			self:       1,
			want:       []byte{1, 2, 4},
		},
		{
			name:       "away for long, and nobody to replace it",
			members:    []byte{1, 2, 3},
			dead:       []byte{3},
			longAbsent: []byte{3},
			votes:      []byte{1, 2, 3},
			self:       1,
			want:       []byte{1, 2, 3},
		},
		{
			name:       "away for long, and the other is away too",
			members:    []byte{1, 2, 3, 4},
			dead:       []byte{3, 4},
			longAbsent: []byte{3},
			votes:      []byte{1, 2, 3},
			self:       1,
			want:       []byte{1, 2, 3},
		},
		{
			name:       "away for long, and the other lags",
			members:    []byte{1, 2, 3, 4},
			dead:       []byte{3},
			longAbsent: []byte{3},
			lagging:    []byte{4},
			votes:      []byte{1, 2, 3},
			self:       1,
			want:       []byte{1, 2, 3},
		},
		{
			name:       "two of five away for long, one can replace",
			members:    []byte{1, 2, 3, 4, 5, 6},
			dead:       []byte{4, 5},
			longAbsent: []byte{4, 5},
			votes:      []byte{1, 2, 3, 4, 5},
			self:       1,
			want:       []byte{1, 2, 3, 6, 5},
		},
		{
			name:    "a lost voter is replaced",
			members: []byte{1, 2, 3, 4},
			lost:    []byte{3},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 4},
		},
		{
			name:    "a removed voter is replaced",
			members: []byte{1, 2, 4},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 4},
		},
		{
			name:    "a lost voter counts until another can vote: not two",
			members: []byte{1, 2, 3, 4},
			lost:    []byte{3},
			dead:    []byte{4},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 3},
		},
		{
			name:    "a lost leader hands over",
			members: []byte{1, 2},
			lost:    []byte{1},
			votes:   []byte{1},
			self:    1,
			want:    []byte{2},
		},
		{
			name:    "a lost leader stays where nobody can take over",
			members: []byte{1, 2},
			lost:    []byte{1},
			lagging: []byte{2},
			votes:   []byte{1},
			self:    1,
			want:    nil,
		},
		{
			name:    "a lost leader hands over to the one that is there",
			members: []byte{1, 2, 3},
			lost:    []byte{1},
			dead:    []byte{2},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{3},
		},
		{
			name:    "a lost leader waits for the only one that stays",
			members: []byte{1, 2},
			lost:    []byte{1},
			dead:    []byte{2},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 3},
		},
		{
			name:    "five to four, two are dead",
			members: []byte{1, 2, 3, 4},
			dead:    []byte{2, 3},
			votes:   []byte{1, 2, 3, 4, 5},
			self:    1,
			want:    []byte{1, 2, 4},
		},
		{
			name:    "a lost candidate is none",
			members: []byte{1, 2, 3},
			lost:    []byte{3},
			votes:   []byte{1},
			self:    1,
			want:    []byte{1},
		},
		{
			name:    "users never vote",
			members: []byte{1, 2, 3, 4},
			users:   []byte{2, 3},
			votes:   []byte{1},
			self:    1,
			want:    []byte{1},
		},
		{
			name:    "three admins among five",
			members: []byte{1, 2, 3, 4, 5},
			users:   []byte{2, 3},
			votes:   []byte{1},
			self:    1,
			want:    []byte{1, 4, 5},
		},
		{
			name:    "a voter that becomes a user is replaced",
			members: []byte{1, 2, 3, 4},
			users:   []byte{3},
			votes:   []byte{1, 2, 3},
			self:    1,
			want:    []byte{1, 2, 4},
		},
		{
			name:    "a leader that becomes a user hands over",
			members: []byte{1, 2},
			users:   []byte{1},
			votes:   []byte{1},
			self:    1,
			want:    []byte{2},
		},
	} {
		st := raft.Status{
			Self:   peerID(c.self),
			Voters: peerIDs(c.votes...),
			Commit: 5000,
			Match:  map[cluster.PeerID]raft.ReplicaProgress{},
		}
		var peers []cluster.Peer
		for _, n := range c.members {
			p := cluster.Peer{Member: cluster.Member{ID: peerID(n), Joined: uint64(n)}}
			progress := raft.ReplicaProgress{Match: 5000, Recent: true}
			if slices.Contains(c.lagging, n) {
				progress.Match = 5000 - LagMax - 1
			}
			if slices.Contains(c.dead, n) {
				p.Seen = cluster.Dead
				progress.Recent = false
			}
			if slices.Contains(c.users, n) {
				p.Role = cluster.User
			}
			if slices.Contains(c.lost, n) {
				p.State = cluster.Lost
			}
			peers = append([]cluster.Peer{p}, peers...)
			st.Match[peerID(n)] = progress
		}

		voters, learners := planVoters(peers, st, peerIDs(c.longAbsent...), nil)
		if !SameSet(voters, peerIDs(c.want...)) {
			t.Errorf("%s: %v vote", c.name, voters)
		}
		for _, n := range c.members {
			if slices.Contains(voters, peerID(n)) == slices.Contains(learners, peerID(n)) {
				t.Errorf("%s: %d both votes and learns, or neither", c.name, n)
			}
		}
	}
}

// For any members and any configuration, a plan never has two voters, nor voters of which most are away, and never
// removes a leader that stays.
func TestPlansKeepLiveMajorityAndLeader(t *testing.T) {
	for bits := range 1 << 15 {
		st := raft.Status{Self: peerID(1), Commit: 5000, Match: map[cluster.PeerID]raft.ReplicaProgress{}}
		var peers []cluster.Peer
		for i := range 5 {
			state := bits >> (3 * i) & 7
			p := cluster.Peer{Member: cluster.Member{ID: peerID(byte(i + 1)), Joined: uint64(i)}}
			if state&1 != 0 {
				st.Voters = append(st.Voters, p.ID)
			}
			switch state >> 1 {
			case 0: // not a member
				continue
			case 1:
				p.State = cluster.Lost
			case 2:
				p.Seen = cluster.Dead
			}
			st.Match[p.ID] = raft.ReplicaProgress{Match: 5000, Recent: p.Seen == cluster.Alive}
			peers = append(peers, p)
		}

		if n := len(st.Voters); n == 0 || n == 2 || st.Voters[0] != st.Self {
			continue
		}
		voters, learners := planVoters(peers, st, nil, nil)
		if len(voters) == 2 {
			t.Fatalf("%015b: %v of %v", bits, voters, st.Voters)
		}

		isAbsent := func(id cluster.PeerID) bool { return id != st.Self && !st.Match[id].Recent }
		if present := slices.DeleteFunc(slices.Clone(voters), isAbsent); !SameSet(voters, st.Voters) &&
			len(voters) > 0 && 2*len(present) <= len(voters) {
			t.Fatalf("%015b: %v of %v, of whom only %v are there", bits, voters, st.Voters, present)
		}
		if i := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.ID == st.Self }); i >= 0 &&
			peers[i].State != cluster.Lost && !slices.Contains(voters, st.Self) {
			t.Fatalf("%015b: the leader is dropped: %v", bits, voters)
		}

		if replanned, _ := planVoters(peers,
			raft.Status{
				Self:     st.Self,
				Voters:   voters,
				Learners: learners,
				Commit:   st.Commit,
				Match:    st.Match,
			}, nil, nil); len(voters) > 0 && !SameSet(replanned, voters) {
			t.Fatalf("%015b: %v, then %v", bits, voters, replanned)
		}
	}
}
