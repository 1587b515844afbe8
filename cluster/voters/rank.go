package voters

import (
	"slices"

	"dfs/net/cluster"
)

// soleVoterPreference orders members by their claim to the only vote. Less is better.
type soleVoterPreference int

const (
	rankWanted soleVoterPreference = iota // --vote yes, and it stores at once
	rankServer                            // --vote auto, and it stores at once
	// any other --vote yes. The ranks up to this one count for the number of voters
	rankWitness
	rankSpare
	rankEmptySpare // it stores nothing, or later. The ranks up to this one take the vote of a holder that leaves
	rankUnwilling  // --vote no, and it stores at once
	rankFar
	rankNoStore // --no-store
	rankLast    // any other --vote no
	rankNever
)

func rankOf(m *cluster.Member) soleVoterPreference {
	switch stores := StoresAtOnce(m); {
	case !m.MayVote():
		return rankNever
	case m.Vote == cluster.VoteYes && stores:
		return rankWanted
	case m.Vote == cluster.VoteYes:
		return rankWitness
	case m.Vote == cluster.VoteSpare && stores:
		return rankSpare
	case m.Vote == cluster.VoteSpare:
		return rankEmptySpare
	case m.Vote == cluster.VoteNo && stores:
		return rankUnwilling
	case m.Vote == cluster.VoteNo:
		return rankLast
	case stores:
		return rankServer
	case m.NoStore:
		return rankNoStore
	}
	return rankFar
}

// StoresAtOnce reports whether m runs with neither --no-store nor --copy-later.
func StoresAtOnce(m *cluster.Member) bool { return !m.NoStore && m.CopyLater == 0 }

// withRanks returns the peers with the ranks from best to worst.
func withRanks(peers []cluster.Peer, best, worst soleVoterPreference) (matching []cluster.Peer) {
	for i := range peers {
		if r := rankOf(&peers[i].Member); best <= r && r <= worst {
			matching = append(matching, peers[i])
		}
	}
	return matching
}

// HasSpare reports whether an admin runs with --vote spare. Only then a stop or a sleep moves the only vote.
func HasSpare(peers []cluster.Peer) bool { return len(withRanks(peers, rankSpare, rankEmptySpare)) > 0 }

// MayInherit reports whether m takes the only vote from a holder that leaves, if the cluster has a spare.
func MayInherit(m *cluster.Member) bool { return rankOf(m) <= rankEmptySpare }

// voteCandidates returns those of the peers that should get the votes, and how many of them should have one.
func voteCandidates(peers []cluster.Peer) (chosen []cluster.Peer, want int) {
	if chosen = withRanks(peers, rankWanted, rankWitness); cluster.VotersFor(len(chosen)) > 1 {
		return chosen, cluster.VotersFor(len(chosen))
	}
	for r := range rankNever {
		if chosen = withRanks(peers, r, r); len(chosen) == 0 {
			continue
		}
		if r == rankFar {
			return chosen, cluster.VotersFor(len(chosen))
		}
		return chosen, 1
	}
	return nil, 0
}

// Target returns how many of the peers should vote. It also describes those that vote in the place of an admin with a
// better claim, each by its name and its flag.
func Target(peers []cluster.Peer) (want int, standIns []string) {
	alive := slices.DeleteFunc(slices.Clone(peers), func(p cluster.Peer) bool { return p.State == cluster.Dead })
	chosen, want := voteCandidates(alive)
	for _, p := range withRanks(alive, rankWanted, rankLast) {
		switch {
		case !p.Voter || slices.ContainsFunc(chosen, func(c cluster.Peer) bool { return c.ID == p.ID }):
		case p.NoStore:
			standIns = append(standIns, p.Name+" runs with --no-store")
		case p.CopyLater == 0:
			standIns = append(standIns, p.Name+" runs with --vote "+p.Vote.String())
		}
	}
	return want, standIns
}
