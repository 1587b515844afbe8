package raft_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/net/cluster"
	"dfs/net/simnet"
	"dfs/net/testenv"
)

// giveOnlyVote asks each leader again and again to make the replica at voterIndex the only voter.
func (s *simulation) giveOnlyVote(voterIndex func() int) {
	var ids []cluster.PeerID
	for i := range s.replicas {
		ids = append(ids, s.replicas[(voterIndex()+i)%len(s.replicas)].ID)
	}
	for _, r := range s.replicas {
		if r.Core != nil && !r.Core.Status(r.Clock()).Changing {
			if _, err := r.Core.SetMembers(r.Clock(), ids[:1], ids[1:]); err == nil {
				r.RunEffects()
			}
		}
	}
	s.After(20*time.Millisecond, func() { s.giveOnlyVote(voterIndex) })
}

// isHandOverDone reports whether the first two replicas know that the second one has the only vote.
func (s *simulation) isHandOverDone() bool {
	return !slices.ContainsFunc(s.replicas[:2], func(r *simReplica) bool {
		voters, _ := r.Core.Members()
		return !slices.Equal(voters, []cluster.PeerID{s.replicas[1].ID})
	})
}

// beginHandOver returns a busy cluster whose only vote is about to move from the first replica to the second.
func beginHandOver(t *testing.T, seed uint64) *simulation {
	cryptotest.SetGlobalRandom(t, seed)
	s := newSimOfSize(t, seed, 2)
	holder := 0
	s.Net.SetConditions(simnet.LinkConditions{Min: time.Millisecond, Max: 2 * time.Millisecond})
	s.giveOnlyVote(func() int { return holder })
	s.RunUntil(3 * time.Second)
	holder = 1
	return s
}

// runUntilMessage runs until a message has arrived.
func (s *simulation) runUntilMessage() {
	at, ok := s.Net.NextEventTime()
	for ; !ok; at, ok = s.Net.NextEventTime() {
		s.RunUntil(s.Now + 100*time.Microsecond)
	}
	s.RunUntil(at)
}

// TestSimulationOfHandOverMovesVoteDespiteFaults causes a fault after each message of a hand-over. No commit may be
// lost, and both replicas together must complete the move.
func TestSimulationOfHandOverMovesVoteDespiteFaults(t *testing.T) {
	faults := map[string]func(s *simulation, from, to *simReplica){
		"cut": func(s *simulation, from, to *simReplica) {
			s.Net.Cut(from.ID, to.ID)
			s.Net.Cut(to.ID, from.ID)
		},
		"holder fails": func(_ *simulation, from, _ *simReplica) { from.Crash(true) },
		"heir fails":   func(_ *simulation, _, to *simReplica) { to.Crash(true) },
		"both restart apart": func(s *simulation, from, to *simReplica) {
			from.Crash(true)
			to.Crash(true)
			s.Net.Cut(from.ID, to.ID)
			s.Net.Cut(to.ID, from.ID)
			from.Start()
			to.Start()
		},
	}

	for seed := range uint64(max(1, *simRuns/12)) {
		for name, injectFault := range faults {
			t.Run(fmt.Sprint(*simSeed+seed, " ", name), func(t *testing.T) {
				for messages, done := 0, false; !done; messages += testenv.ByTier(31, 1, 1) {
					s := beginHandOver(t, *simSeed+seed)
					for range messages {
						s.runUntilMessage()
					}
					done = s.isHandOverDone()
					if s.Now > 4*time.Second {
						t.Fatal("an undisturbed hand-over waits for a time limit")
					}

					injectFault(s, s.replicas[0], s.replicas[1])
					s.RunUntil(s.Now + 3*time.Second)
					s.EndFaults()
					s.RunUntil(s.Now + 12*time.Second)
					s.checkConverged()
					if !s.isHandOverDone() {
						t.Fatalf("the vote has not moved after a fault at message %d", messages)
					}
				}
			})
		}
	}
}

// The new voter leads alone after a power cut, although no entry has followed the hand-over.
func TestNewSoleVoterLeadsAfterPowerLoss(t *testing.T) {
	s := beginHandOver(t, *simSeed)
	s.FaultsEnded = true
	s.RunUntil(s.Now + 500*time.Millisecond)
	if !s.isHandOverDone() {
		t.Fatal("the vote has not moved")
	}

	successor := s.replicas[1]
	s.replicas[0].Crash(false)
	successor.Crash(true)
	successor.Start()
	s.RunUntil(s.Now + 5*time.Second)
	if st := successor.Core.Status(successor.Clock()); !st.Leading {
		t.Errorf("it waits for the voters %v", st.Voters)
	}
}
