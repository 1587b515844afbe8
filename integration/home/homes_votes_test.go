//go:build linux

package home

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/testenv"
)

// TestRandomHomesWithVoteSettingsKeepInvariants is TestRandomHomesKeepInvariants with machines that run with --vote.
func TestRandomHomesWithVoteSettingsKeepInvariants(t *testing.T) {
	testenv.NeedAll(t, "it plays random homes")
	homes := []string{"auto spare", "auto auto witness", "spare spare", "no yes no", "spare spare auto"}
	wanted := regexp.MustCompile(*eventFilter)
	for i := range testenv.ByTier(1, 3, 40) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newScenarioWithVotes(h, rng, homes[i%len(homes)])
				for _, e := range openingEvents {
					s.runEvent(e)
				}
				for range 3 {
					s.runEvent(s.drawEvent(regexp.MustCompile("vote")))
					s.runEvent(s.drawEvent(wanted))
				}
				s.checkAllIsFreed()
			})
		})
	}
}

// newScenarioWithVotes has a machine for each word, which is "witness" or its --vote.
func newScenarioWithVotes(h *Home, rng randomSource, words string) *scenario {
	s := newRandomScenario(h, rng, 1)
	for i, word := range strings.Fields(words) {
		vote, err := cluster.ParseVote(strings.Replace(word, "witness", "yes", 1))
		h.Must(err)
		if i == 0 {
			s.setVote(s.members[0], vote)
			continue
		}
		hw := rng.hardware(word != "witness")
		hw.Vote = vote
		s.members = append(s.members, s.Add(hw, s.members[0]))
	}
	s.awaitHealth()
	return s
}

func (s *scenario) setVote(m *Machine, vote cluster.Vote) {
	m.Stop()
	s.Logf("%s gets --vote %s", m, vote)
	m.Vote = vote
	m.Start()
	s.Await(m.Name+" serves", m.Ready)
}

func changeRandomVote(s *scenario) {
	s.runUnderLoad(func() {
		s.trouble.begin()
		s.setVote(s.randomMember(), pick(s.rng, cluster.VoteAuto, cluster.VoteYes, cluster.VoteSpare, cluster.VoteNo))
	})
}

// voterAndSpare returns the only voter and a storing spare, or nils.
func (s *scenario) voterAndSpare() (holder, spare *Machine) {
	if i := slices.IndexFunc(s.members, s.isOnlyVoter); i >= 0 {
		for _, m := range s.servers() {
			if m != s.members[i] && m.Vote == cluster.VoteSpare {
				return s.members[i], m
			}
		}
	}
	return nil, nil
}

func hasVoterAndSpare(s *scenario) bool {
	_, spare := s.voterAndSpare()
	return spare != nil
}

// switchOff stops a machine, or lets it sleep with notice.
func (s *scenario) switchOff(m *Machine, sleeps bool) (switchOn func()) {
	if sleeps {
		return m.Sleep(true, 0)
	}
	m.Stop()
	return s.markOff(m, m.Start)
}

// moveVoteToSpare switches the only voter off. The spare must take a new file without an error, also after its own
// crash.
func moveVoteToSpare(s *scenario) {
	holder, spare := s.voterAndSpare()
	s.trouble.begin()
	switchOn := s.switchOff(holder, s.rng.oneIn(2))

	if s.rng.oneIn(2) {
		spare.Crash()
		spare.Start()
		s.Await(spare.Name+" serves", spare.Ready)
	}

	time.Sleep(s.randomAbsence())
	create := func(e folderEditor) error { return e.createWith(e.rng.bytes(50 * kiB)) }
	s.Must(s.newGuest().editFolder(spare, s.album, true, create))
	switchOn()
}

// disturbVoteHandOver takes the spare away while the vote moves to it, or back.
func disturbVoteHandOver(s *scenario) {
	holder, spare := s.voterAndSpare()
	s.runUnderLoad(func() {
		s.trouble.begin()

		var switchOn func()
		var switchingOff sync.WaitGroup
		defer switchingOff.Wait()
		sleeps, disturbReturn := s.rng.oneIn(2), s.rng.oneIn(3)
		switchingOff.Go(func() { switchOn = s.switchOff(holder, sleeps) })
		if disturbReturn {
			switchingOff.Wait()
			switchOn()
			s.Await(holder.Name+" serves", holder.Ready)
		}

		time.Sleep(s.rng.upTo(700 * time.Millisecond))
		bringBackSpare := spare.Start
		switch s.rng.IntN(3) {
		case 0:
			spare.Crash()
		case 1:
			spare.Stop()
		default:
			spare.SetSide(1)
			bringBackSpare = func() { spare.SetSide(0) }
		}

		switchingOff.Wait()
		time.Sleep(s.rng.upTo(6 * time.Second))
		bringBackSpare()
		if !disturbReturn {
			switchOn()
		}
	})
}
