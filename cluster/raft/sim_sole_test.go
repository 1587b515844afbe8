package raft_test

import (
	"fmt"
	"testing"
	"testing/cryptotest"
	"time"
)

// TestSimulationOfSoleVoterKeepsInvariants has the faults and checks of TestSimulation, and one vote that moves now and
// then.
func TestSimulationOfSoleVoterKeepsInvariants(t *testing.T) {
	var releasesAhead, logsCompared int
	for i := range uint64(max(1, *simRuns/3)) {
		t.Run(fmt.Sprint(*simSeed+i), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, *simSeed+i)
			s := newSimOfSize(t, *simSeed+i, 2)
			s.giveOnlyVote(func() int { return int(min(s.Now, *simFor) / (15 * time.Second)) })
			s.After(time.Second, s.InjectFaults)

			for s.Now < *simFor {
				s.RunUntil(s.Now + 5*time.Millisecond)
				for _, r := range s.replicas {
					if r.Core != nil {
						logsCompared += r.CheckMatches()
					}
				}
				releasesAhead += s.countReleasesAhead()
			}

			s.EndFaults()
			s.RunUntil(s.Now + 30*time.Second)
			s.checkConverged()
		})
	}

	t.Logf("%d releases ahead of the voter, %d logs compared", releasesAhead, logsCompared)
	if *simRuns >= 40 && (releasesAhead == 0 || logsCompared == 0) {
		t.Error("a state that must be reached was not")
	}
}

// countReleasesAhead counts the followers that have released an entry which their leader has not.
func (s *simulation) countReleasesAhead() (n int) {
	for _, leader := range s.replicas {
		if leader.Core == nil {
			continue
		}
		st := leader.Core.Status(leader.Clock())
		for _, r := range s.replicas {
			if st.HoldersKnown && r.Core != nil && r.Core.Released().Prefix > st.Released.Prefix {
				n++
			}
		}
	}
	return n
}
