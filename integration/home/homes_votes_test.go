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

// TestHomesWithVotes is TestHomes with machines that run with --vote.
func TestHomesWithVotes(t *testing.T) {
	testenv.NeedAll(t, "it plays random homes")
	homes := []string{"auto spare", "auto auto witness", "spare spare", "no yes no", "spare spare auto"}
	wanted := regexp.MustCompile(*only)
	for i := range testenv.ByTier(1, 3, 40) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			dice := newDice(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := storyWithVotes(h, dice, homes[i%len(homes)])
				for _, e := range opening {
					s.play(e)
				}
				for range 3 {
					s.play(s.drawEvent(regexp.MustCompile("vote")))
					s.play(s.drawEvent(wanted))
				}
				s.checkAllIsFreed()
			})
		})
	}
}

// storyWithVotes has a machine for each word, which is "witness" or its --vote.
func storyWithVotes(h *Home, d dice, words string) *story {
	s := newStory(h, d, 1)
	for i, word := range strings.Fields(words) {
		vote, err := cluster.ParseVote(strings.Replace(word, "witness", "yes", 1))
		h.Must(err)
		if i == 0 {
			s.setVote(s.members[0], vote)
			continue
		}
		w := d.hardware(word != "witness")
		w.Vote = vote
		s.members = append(s.members, s.Add(w, s.members[0]))
	}
	s.awaitHealth()
	return s
}

func (s *story) setVote(m *Machine, vote cluster.Vote) {
	m.Stop()
	s.Logf("%s gets --vote %s", m, vote)
	m.Vote = vote
	m.Start()
	s.Await(m.Name+" serves", m.Ready)
}

func voteIsChanged(s *story) {
	s.busy(func() {
		s.weather.trouble()
		s.setVote(s.anyone(), pick(s.dice, cluster.VoteAuto, cluster.VoteYes, cluster.VoteSpare, cluster.VoteNo))
	})
}

// partners returns the only voter and a storing spare, or nils.
func (s *story) partners() (holder, spare *Machine) {
	if i := slices.IndexFunc(s.members, s.votesAlone); i >= 0 {
		for _, m := range s.servers() {
			if m != s.members[i] && m.Vote == cluster.VoteSpare {
				return s.members[i], m
			}
		}
	}
	return nil, nil
}

func hasPartners(s *story) bool {
	_, spare := s.partners()
	return spare != nil
}

// switchOff stops a machine, or lets it sleep with notice.
func (s *story) switchOff(m *Machine, sleeps bool) (on func()) {
	if sleeps {
		return m.Sleep(true, 0)
	}
	m.Stop()
	return s.isOff(m, m.Start)
}

// voteMoves switches the only voter off. The spare must take a new file without an error, also after its own crash.
func voteMoves(s *story) {
	holder, spare := s.partners()
	s.weather.trouble()
	on := s.switchOff(holder, s.dice.oneIn(2))

	if s.dice.oneIn(2) {
		spare.Crash()
		spare.Start()
		s.Await(spare.Name+" serves", spare.Ready)
	}

	time.Sleep(s.absence())
	create := func(e editor) error { return e.createWith(e.dice.bytes(50 * kiB)) }
	s.Must(s.guest().session(spare, s.album, true, create))
	on()
}

// voteIsDropped takes the spare away while the vote moves to it, or back.
func voteIsDropped(s *story) {
	holder, spare := s.partners()
	s.busy(func() {
		s.weather.trouble()

		var on func()
		var going sync.WaitGroup
		defer going.Wait()
		sleeps, back := s.dice.oneIn(2), s.dice.oneIn(3)
		going.Go(func() { on = s.switchOff(holder, sleeps) })
		if back {
			going.Wait()
			on()
			s.Await(holder.Name+" serves", holder.Ready)
		}

		time.Sleep(s.dice.upTo(700 * time.Millisecond))
		end := spare.Start
		switch s.dice.IntN(3) {
		case 0:
			spare.Crash()
		case 1:
			spare.Stop()
		default:
			spare.Move(1)
			end = func() { spare.Move(0) }
		}

		going.Wait()
		time.Sleep(s.dice.upTo(6 * time.Second))
		end()
		if !back {
			on()
		}
	})
}
