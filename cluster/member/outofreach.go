package member

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"dfs/cluster/voters"
	"dfs/net/cluster"
	"dfs/net/latency"
)

// FirstCallTimeout is the time after its start within which a peer should be called by some voter. Usually that happens
// at once.
const FirstCallTimeout = 5 * time.Second

// ExplainNoQuorum explains to people why this peer, with the view v, has no majority of voters, or does not know yet
// that it has one.
func (mb *Membership) ExplainNoQuorum(v cluster.View) string {
	if why := mb.HeldBack(); why != "" {
		return why
	}
	if why := mb.ExplainRefusal(); why != "" {
		return why
	}
	if why := mb.WaitsFor(mb.State.Group.Status()); why != "" {
		return why
	}

	if text := mb.catchUpText(); text != "" {
		return text
	}
	if mb.Net.UnreachedFor() > FirstCallTimeout && othersHaveQuorum(v) {
		return closedPortText(mb.Location.First())
	}
	return explainWithLeader(withSilentAsSuspect(v, mb.Net.IsSilent), mb.State.Group.Status().Leader,
		mb.Net.SlowestDelay())
}

// withSilentAsSuspect returns v with the silent peers as suspects. Links notice a failure some seconds before gossip
// does.
func withSilentAsSuspect(v cluster.View, isSilent func(cluster.PeerID) bool) cluster.View {
	v.Peers = slices.Clone(v.Peers)
	for i, p := range v.Peers {
		if p.Seen == cluster.Alive && isSilent(p.ID) {
			v.Peers[i].Seen = cluster.Suspect
		}
	}
	return v
}

// explainWithLeader is like ExplainNoQuorum, for a peer that may know a leader, and has measured this delay of machines
// and links.
func explainWithLeader(v cluster.View, leader cluster.PeerID, delay time.Duration) string {
	text := ExplainNoQuorum(v)
	if text != noLeaderText {
		return text
	}
	if p := v.Find(leader); p != nil && (leader == v.Self || p.Seen == cluster.Alive) {
		text = p.Name + " is the leader, but has not confirmed in time that this peer is up to date"
	}
	if delay > latency.Usual {
		text += fmt.Sprintf(" (answers take %v or more: check the load of the machines, and the network)",
			delay.Round(100*time.Millisecond))
	}
	return text
}

const noLeaderText = "the voters are online, but have not yet elected a leader that this peer can reach"

// closedPortText reports that others cannot reach a peer that reaches them.
func closedPortText(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return fmt.Sprintf("nobody reaches this peer at %s: open TCP and UDP port %s", addr, port)
}

// othersHaveQuorum reports whether enough other peers are present to elect a leader, which then calls this peer: most
// of the voters, or most of the other members while no voter is known.
func othersHaveQuorum(v cluster.View) bool {
	votersKnown := slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool { return p.Voter })
	voterCount := 0
	presentCount := 0
	otherPresent := false
	for _, p := range v.Peers {
		self := p.ID == v.Self
		if (votersKnown && !p.Voter) || (!votersKnown && self) {
			continue
		}
		voterCount++
		if self || p.Seen == cluster.Alive {
			presentCount++
			otherPresent = otherPresent || !self
		}
	}

	return otherPresent && presentCount > voterCount/2
}

// ExplainNoQuorum explains to people why a peer with this view has no majority of voters.
func ExplainNoQuorum(v cluster.View) string {
	var absentVoters []string
	voterCount := 0
	eligibleCount := 0
	for _, p := range v.Peers {
		if voters.StoresAtOnce(&p.Member) && p.MayVote() && p.Vote != cluster.VoteNo {
			eligibleCount++
		}
		if p.Voter {
			voterCount++
		}
		if p.Voter && p.ID != v.Self && p.Seen != cluster.Alive {
			absentVoters = append(absentVoters, p.Name)
		}
	}

	slices.Sort(absentVoters)
	quorum := voterCount/2 + 1
	switch {
	case voterCount == 0:
		return "no voter is known yet"
	case voterCount-len(absentVoters) >= quorum:
		return noLeaderText
	case voterCount == 1:
		text := absentVoters[0] +
			" has the only vote and does not answer: until it is back this peer can change nothing"
		switch {
		case voters.HasSpare(v.Peers):
			text += "; the machine that went off last must come on first"
		case eligibleCount == 2 && len(v.Peers) == 2:
			text += "; a third peer would remove this limit"
		}
		return text
	}
	return fmt.Sprintf("%s not answer, and %d of the %d voters are needed", namesWithVerb(absentVoters), quorum,
		voterCount)
}

// namesWithVerb returns the beginning of a sentence: some peers do not ...
func namesWithVerb(names []string) string {
	if len(names) == 1 {
		return names[0] + " does"
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1] + " do"
}
