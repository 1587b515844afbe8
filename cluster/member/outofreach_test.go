package member

import (
	"strings"
	"testing"
	"time"

	"dfs/net/cluster"
)

func TestExplainNoQuorum(t *testing.T) {
	const alive, dead, suspect = cluster.Alive, cluster.Dead, cluster.Suspect
	newPeer := func(name string, voter bool, seen cluster.State) cluster.Peer {
		return cluster.Peer{Member: cluster.Member{ID: cluster.PeerID{name[0]}, Name: name}, Voter: voter, Seen: seen}
	}
	laptop := newPeer("c", false, alive)
	laptop.NoStore = true

	for _, c := range []struct {
		peers []cluster.Peer
		want  string
	}{
		{[]cluster.Peer{newPeer("a", false, alive)}, "no voter is known yet"},
		{[]cluster.Peer{newPeer("a", false, alive), newPeer("b", true, dead), laptop},
			"b has the only vote and does not answer: until it is back this peer can change nothing"},
		{[]cluster.Peer{newPeer("a", false, alive), newPeer("b", true, dead)},
			"b has the only vote and does not answer: until it is back this peer can change nothing; " +
				"a third peer would remove this limit"},
		{[]cluster.Peer{newPeer("a", false, alive), newPeer("b", true, dead), newPeer("c", false, dead)},
			"b has the only vote and does not answer: until it is back this peer can change nothing"},
		{[]cluster.Peer{newPeer("a", true, alive), newPeer("b", true, suspect), newPeer("c", true, dead)},
			"b and c do not answer, and 2 of the 3 voters are needed"},
		{[]cluster.Peer{
			newPeer("a", false, alive), newPeer("b", true, dead), newPeer("c", true, dead), newPeer("d", true, dead),
		}, "b, c and d do not answer, and 2 of the 3 voters are needed"},
		{[]cluster.Peer{
			newPeer("a", false, alive), newPeer("b", true, dead), newPeer("c", true, alive), newPeer("d", true, alive),
		}, "the voters are online, but have not yet elected a leader that this peer can reach"},
	} {
		if got := ExplainNoQuorum(cluster.NewView(cluster.PeerID{'a'}, 1, c.peers)); got != c.want {
			t.Errorf("said %q, not %q", got, c.want)
		}
	}
}

// A voter whose link is down does not answer, although gossip still believes in it.
func TestVoterWithLinkDownIsExplainedAsSilent(t *testing.T) {
	a, b := cluster.PeerID{'a'}, cluster.PeerID{'b'}
	v := cluster.NewView(a, 1, []cluster.Peer{
		{Member: cluster.Member{ID: a, Name: "a"}}, {Member: cluster.Member{ID: b, Name: "b"}, Voter: true},
	})

	got := explainWithLeader(withSilentAsSuspect(v, func(id cluster.PeerID) bool { return id == b }), b, 0)
	if !strings.HasPrefix(got, "b has the only vote and does not answer") || v.Find(b).Seen != cluster.Alive {
		t.Errorf("said %q of %+v", got, v)
	}
}

// A peer's port counts as closed if the others have a quorum and still do not connect to it.
func TestClosedPortIsDetected(t *testing.T) {
	for _, c := range []struct {
		name                       string
		reachable, voters, members string // a calls the others
		want                       bool
	}{
		{"it has just joined one other", "ab", "", "ab", true},
		{"it has just joined, and who leads may be away", "ab", "", "abc", false},
		{"it is alone", "a", "a", "a", false},
		{"its vote is the only one", "ab", "a", "ab", false},
		{"most voters are there", "abc", "bcd", "abcd", true},
		{"too few of them are", "ab", "bcd", "abcd", false},
		{"with its own vote they are enough", "ab", "abc", "abc", true},
	} {
		var peers []cluster.Peer
		for _, name := range c.members {
			p := cluster.Peer{
				Member: cluster.Member{ID: cluster.PeerID{byte(name)}},
				Voter:  strings.ContainsRune(c.voters, name),
				Seen:   cluster.Dead,
			}
			if strings.ContainsRune(c.reachable, name) {
				p.Seen = cluster.Alive
			}
			peers = append(peers, p)
		}
		if got := othersHaveQuorum(cluster.NewView(cluster.PeerID{'a'}, 1, peers)); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}

	if got := closedPortText(
		"192.0.2.7:9001"); got != "nobody reaches this peer at 192.0.2.7:9001: open TCP and UDP port 9001" {
		t.Error(got)
	}
}

// An election is blamed only while this peer knows no leader.
func TestExplainNamesTheLeader(t *testing.T) {
	a, b := cluster.PeerID{'a'}, cluster.PeerID{'b'}
	newVoter := func(name byte, seen cluster.State) (p cluster.Peer) {
		p.ID = cluster.PeerID{name}
		p.Name = string(name)
		p.Voter = true
		p.Seen = seen
		return p
	}

	const unconfirmedText = "b is the leader, but has not confirmed in time that this peer is up to date"
	const slowText = " (answers take 1.2s or more: check the load of the machines, and the network)"
	for _, c := range []struct {
		seen   cluster.State
		leader cluster.PeerID
		delay  time.Duration
		want   string
	}{
		{cluster.Alive, b, time.Millisecond, unconfirmedText},
		{cluster.Alive, b, 1234 * time.Millisecond, unconfirmedText + slowText},
		{cluster.Alive, cluster.PeerID{}, 1234 * time.Millisecond, noLeaderText + slowText},
		{cluster.Dead, b, 0, noLeaderText},
	} {
		v := cluster.NewView(a, 1, []cluster.Peer{
			newVoter('a', cluster.Alive), newVoter('b', c.seen), newVoter('c', cluster.Alive),
		})
		if got := explainWithLeader(v, c.leader, c.delay); got != c.want {
			t.Errorf("%q instead of %q", got, c.want)
		}
	}
}
