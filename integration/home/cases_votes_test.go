//go:build linux

package home

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/stage"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

func startServerAndSpare(h *Home) (s *scenario, holder, spare *Machine) {
	hw := serverHardware
	hw.Vote = cluster.VoteSpare
	holder = h.Add(serverHardware, nil)
	spare = h.Add(hw, holder)
	s = &scenario{Home: h, members: []*Machine{holder, spare}}
	s.awaitHealth()
	return s, holder, spare
}

func saveNote(d Mount) error { return d.SaveFile("/note", []byte("buy milk")) }

// checkWaitsForVoter checks that m stays cut off, names the voter, and does not urge a recovery.
func (s *scenario) checkWaitsForVoter(m, voter *Machine, wait time.Duration) {
	time.Sleep(wait)
	st, err := m.Status()
	s.Must(err)
	if st.Self.Ready || !strings.Contains(st.Self.Reason, voter.Name+" has the only vote") ||
		!strings.Contains(st.Self.Meanwhile, "read") || st.Self.Next != "" {
		s.Failf("%+v", st.Self)
	}
}

func TestSpareDoesNotTakeVoteOfSilentServer(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		s, holder, spare := startServerAndSpare(h)
		holder.Crash()
		s.checkWaitsForVoter(spare, holder, 6*time.Minute)
		holder.Start()
		s.awaitHealth()

		holder.SetSide(1) // the network goes first
		holder.Stop()
		holder.Start()
		h.Await("the holder serves alone", holder.Ready)
		s.checkWaitsForVoter(spare, holder, noticedWithin)
	})
}

func TestVoteMovesBeforeSleep(t *testing.T) {
	Run(t, func(h *Home) {
		s, holder, spare := startServerAndSpare(h)
		start := time.Now()
		wake := holder.Sleep(true, 0)
		if took := time.Since(start); took >= stage.CheckInterval {
			h.Failf("it took %v, so a step has waited for the leader's next round", took)
		}

		h.Must(spare.Use(saveNote))

		spare.Stop()
		wake()
		s.checkWaitsForVoter(holder, spare, 2*time.Minute)

		spare.Start()
		s.awaitHealth()
		if !s.isOnlyVoter(holder) {
			h.Failf("the vote has not gone back")
		}
	})
}

// A returning server would refuse a machine that has joined meanwhile, so that one must not have the only vote.
func TestOnlyVoteMovesOnlyToPeersTheServerKnows(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		s, holder, spare := startServerAndSpare(h)
		holder.Stop()
		newcomer := h.Add(serverHardware, spare)
		s.members = append(s.members, newcomer)

		spare.Crash() // it forgets how far the server's log goes
		spare.Start()
		time.Sleep(noticedWithin)
		if st, _ := newcomer.Status(); !s.isOnlyVoter(spare) || !strings.Contains(st.Cluster.VoteAdvice, holder.Name) {
			h.Failf("the spare votes: %v; advice: %q", s.isOnlyVoter(spare), st.Cluster.VoteAdvice)
		}

		spare.Stop()
		newcomer.Stop()
		holder.Start()
		s.checkWaitsForVoter(holder, spare, noticedWithin)

		spare.Start()
		h.Await("the machine that the server has named is enough", holder.Ready)
		newcomer.Start()
		s.awaitHealth()

		holder.Stop() // now they know each other
		spare.Stop()
		h.Must(newcomer.Use(saveNote))
		holder.Start()
		h.Await("the server finds the vote", holder.Ready)
	})
}

// However two stops overlap, one of the machines can serve without the other afterwards.
func TestOverlappingStopsLeaveExactlyOneVoter(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	Run(t, func(h *Home) {
		s, holder, spare := startServerAndSpare(h)
		for pause := time.Duration(0); pause < 600*time.Millisecond; pause += 61 * time.Millisecond {
			var stopping sync.WaitGroup
			stopping.Go(holder.Stop)
			time.Sleep(pause)
			spare.Stop()
			stopping.Wait()

			spare.SetSide(1)
			holder.Start()
			spare.Start()
			time.Sleep(15 * time.Second)

			if (holder.Ready() == nil) == (spare.Ready() == nil) {
				h.Failf("after a pause of %v: %v, and %v", pause, holder.Ready(), spare.Ready())
			}
			spare.SetSide(0)
			s.awaitHealth()
		}
	})
}

// A rotten log may have hidden a hand-over, so its peer must not take the vote. A recovery keeps the newer files.
func TestPeerWithCorruptLogDoesNotTakeTheVote(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		s, holder, spare := startServerAndSpare(h)
		spare.Stop()
		h.Must(holder.Use(saveNote))
		holder.Stop()

		logs, err := filepath.Glob(filepath.Join(holder.dir, "data", "log", "*.log"))
		h.Must(err)
		data, err := os.ReadFile(logs[0])
		h.Must(err)
		copy(data[len(strings.TrimRight(string(data), "\x00"))/2:], strings.Repeat("rot", 200))
		h.Must(os.WriteFile(logs[0], data, 0o600))

		holder.Start()
		spare.Start()
		time.Sleep(noticedWithin)
		if holder.Ready() == nil {
			h.Failf("it has taken the vote")
		}

		s.recoverFrom([]*Machine{spare, holder})
		h.Must(spare.Use(func(d Mount) error { _, err := d.ReadFile("/note"); return err }))
	})
}

// Only the witness has the last entry, so it wins the election.
func TestWitnessPassesLeadershipOn(t *testing.T) {
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		b := h.Add(serverHardware, a)
		witness := h.Add(Hardware{Link: serverHardware.Link, Vote: cluster.VoteYes}, a)
		h.Await("all vote", witness.Healthy)

		b.Crash()
		h.Must(a.Use(saveNote))
		a.Crash()
		b.Start()
		h.Await("the server leads", func() error {
			st, err := b.Status()
			return errUnless(err == nil && st.Cluster.Leader == st.Self.ID)
		})
	})
}
