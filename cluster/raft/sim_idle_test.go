package raft_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft"
	"dfs/cluster/raft/rafttest"
	"dfs/net/cluster"
	"dfs/net/simnet"
	"dfs/net/testenv"
)

// fakeIdlePolicy makes proposals urgent whose bodies end with 00.
type fakeIdlePolicy struct{ standby, eager bool }

func (fakeIdlePolicy) Batches() bool                { return true }
func (fakeIdlePolicy) Urgent(body []byte) bool      { return strings.HasSuffix(string(body), "00") }
func (fakeIdlePolicy) Unmounted() time.Duration     { return 0 }
func (p fakeIdlePolicy) Standby() (may, eager bool) { return p.standby, p.eager }
func (fakeIdlePolicy) StandbyAfter() time.Duration  { return 0 }

// newIdleSim returns a simulation of five replicas that may rest.
func newIdleSim(t *testing.T, seed uint64) *simulation {
	cryptotest.SetGlobalRandom(t, seed)
	s := &simulation{t: t, acknowledged: map[string]uint64{}}
	s.Cluster = rafttest.New(rand.New(rand.NewPCG(seed, 99)), s.failf)
	s.IdlePolicy = &fakeIdlePolicy{}
	for n := range 5 {
		r := &simReplica{sim: s, machine: newListMachine(), flushed: newListMachine()}
		r.Replica = s.Add(peerID(n), r)
		s.replicas = append(s.replicas, r)
		r.Start()
	}
	return s
}

// TestSimulationWithIdleMountsKeepsInvariants is TestSimulation with mounts that rest and wake.
func TestSimulationWithIdleMountsKeepsInvariants(t *testing.T) {
	restingCount := 0
	standby := 0
	for i := 0; i < *simRuns/12 || (standby == 0 && i < 10); i++ { // in some histories all replicas vote
		seed := *simSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newIdleSim(t, seed)
			s.IdlePolicy.(*fakeIdlePolicy).standby = true

			var toggleIdleMounts func()
			toggleIdleMounts = func() {
				if s.Rand.IntN(10) == 0 {
					*s.IdlePolicy.(*fakeIdlePolicy) = fakeIdlePolicy{
						standby: s.Rand.IntN(4) > 0,
						eager:   s.Rand.IntN(3) == 0,
					}
				}
				for _, r := range s.replicas {
					switch {
					case r.Core == nil:
					case s.FaultsEnded || s.Rand.IntN(15) == 0:
						r.After(0, r.leaveIdle)
					case s.Rand.IntN(3) == 0:
						r.After(0, r.enterIdle)
					}
					if r.Core != nil && r.Core.TickInterval() == lease.IdleReportInterval {
						restingCount++
					}
					if r.Core != nil && r.Core.OnStandby() {
						standby++
					}
				}
				if !s.FaultsEnded {
					s.After(s.RandomDuration(0, 400*time.Millisecond), toggleIdleMounts)
				}
			}

			s.After(0, toggleIdleMounts)
			s.run()
		})
	}

	if restingCount == 0 || standby == 0 {
		t.Errorf("learners were found resting %d times, and on standby %d times", restingCount, standby)
	}
}

func (r *simReplica) leaseState() lease.State {
	state, _ := r.Core.Lease(r.Clock())
	return state
}

func (r *simReplica) enterIdle() { r.Core.EnterIdle(r.Clock()) }

func (r *simReplica) leaveIdle() {
	if r.leaseState() == lease.Idle {
		r.Core.Rejoin(r.Clock())
	}
}

// newIdleLearnerSim returns a quiet cluster of three voters and two learners, in which the last replica rests.
func newIdleLearnerSim(t *testing.T) (s *simulation, leader, learner *simReplica) {
	return newIdleLearnerSimWithVoters(t, 3)
}

func newIdleLearnerSimWithVoters(t *testing.T, voters int) (s *simulation, leader, learner *simReplica) {
	s = newIdleSim(t, 1)
	s.EndFaults()
	s.Net.SetConditions(simnet.LinkConditions{Min: 100 * time.Microsecond, Max: 500 * time.Microsecond})

	var ids []cluster.PeerID
	for _, r := range s.replicas {
		ids = append(ids, r.ID)
	}
	s.RunUntil(time.Second)
	s.requestMembers(map[int][]cluster.PeerID{0: ids}, voters)
	s.RunUntil(5 * time.Second)

	leader, learner = s.replicas[0], s.replicas[4]
	learner.After(0, learner.enterIdle)
	s.RunUntil(s.Now + 3*time.Second)
	if m := leader.progressOf(learner); m.Batched != (voters > 1) || !m.Idle ||
		learner.Core.TickInterval() != lease.IdleReportInterval {
		t.Fatalf("the leader knows %+v, and the learner is %v", m, learner.leaseState())
	}
	return s, leader, learner
}

// progressOf returns what the leader r knows of another replica.
func (r *simReplica) progressOf(other *simReplica) raft.ReplicaProgress {
	return r.Core.Status(r.Clock()).Match[other.ID]
}

// commit proposes body, and runs until it is released.
func (r *simReplica) commit(body string) (index uint64) {
	s := r.sim
	r.After(0, func() {
		seq, _ := r.Core.Propose(r.Clock(), int64(s.Now), []byte(body))
		r.bodies[seq] = body
	})
	for start := s.Now; s.acknowledged[body] == 0; s.RunUntil(s.Now + time.Millisecond) {
		if s.Now-start > lease.Length/2 {
			s.failf("%q has waited for a lease to end", body)
		}
	}
	return s.acknowledged[body]
}

func TestIdleLearnerGetsEntriesInBatches(t *testing.T) {
	s, leader, learner := newIdleLearnerSim(t)

	batches := 0
	index := uint64(0)
	for n, match := 0, leader.progressOf(learner).Match; n < 100; n++ {
		index = leader.commit(fmt.Sprint(n, "x"))
		progress := leader.progressOf(learner)
		if !progress.Recent {
			t.Fatal("the learner looks absent")
		}
		if progress.Match != match {
			batches++
			match = progress.Match
		}
	}
	if batches == 0 || batches > 10 {
		t.Errorf("it got 100 entries in %d steps", batches)
	}

	s.RunUntil(s.Now + lease.IdleReportInterval + 100*time.Millisecond)
	if learner.LastApplied != index {
		t.Errorf("a second later it has applied %d of %d", learner.LastApplied, index)
	}

	index = leader.commit("urgent00")
	s.RunUntil(s.Now + 30*time.Millisecond)
	if learner.LastApplied != index {
		t.Errorf("it has applied %d, and %d is urgent", learner.LastApplied, index)
	}
}

func TestIdleLearnerRegainsLeaseAtOnce(t *testing.T) {
	s, leader, learner := newIdleLearnerSim(t)
	for n := range 20 {
		index := leader.commit(fmt.Sprint(n, "x"))
		learner.After(0, learner.leaveIdle)
		// Its simulated disk and kernel take up to 45 ms. A regular renewal would come after 100 ms.
		s.RunUntil(s.Now + 70*time.Millisecond)
		if learner.leaseState() != lease.Held || learner.acked < index {
			t.Fatalf("it is %v, and has acknowledged %d of %d", learner.leaseState(), learner.acked, index)
		}
		learner.After(0, learner.enterIdle)
		s.RunUntil(s.Now + s.RandomDuration(time.Second, 3*time.Second))
	}
}

// While all mounts rest, the voters tick seldom. They keep their leader, and replace a dead one as fast as ever.
func TestIdleVotersKeepLeaderUntilItDies(t *testing.T) {
	s, leader, _ := newIdleLearnerSim(t)
	for _, r := range s.replicas {
		r.After(0, r.enterIdle)
	}

	term := leader.Core.Status(leader.Clock()).Term
	s.RunUntil(s.Now + 20*time.Second)
	for _, r := range s.replicas {
		if st := r.Core.Status(r.Clock()); st.Term != term || st.Lease != lease.Idle ||
			r.Core.TickInterval() == raft.Tick {
			t.Fatalf("replica %d is %v, and pauses for %v: %v", r.N, st.Lease, r.Core.TickInterval(), st)
		}
	}

	leader.Crash(false)
	s.RunUntil(s.Now + 2200*time.Millisecond)
	if st := s.replicas[1].Core.Status(s.replicas[1].Clock()); st.Term == term {
		t.Fatalf("no election has begun: %v", st)
	}
}

// A resting mount that is cut off delays nothing. It notices, and asks for a lease.
func TestCutOffIdleLearnerAsksForLease(t *testing.T) {
	s, leader, learner := newIdleLearnerSim(t)
	s.Net.Cut(learner.ID, leader.ID) // it still hears the leader
	leader.commit("x")
	s.RunUntil(s.Now + 7*time.Second)
	if m := leader.progressOf(learner); learner.leaseState() != lease.Joining || m.Recent || m.Idle {
		t.Fatalf("the leader knows %+v, and the learner is %v", m, learner.leaseState())
	}

	s.Net.Heal()
	s.RunUntil(s.Now + time.Second)
	if learner.leaseState() != lease.Held {
		t.Fatalf("the learner is %v", learner.leaseState())
	}
}

// A learner on standby gets an entry late, unless there is a reason. Then a lost message is repeated, too.
func TestStandbyLearnerGetsEntriesLateUnlessUrgent(t *testing.T) {
	testenv.NeedAll(t, "it takes about a second")
	for _, reason := range []string{"none", "eager", "asked", "urgent00"} {
		s, leader, learner := newIdleLearnerSim(t)
		*s.IdlePolicy.(*fakeIdlePolicy) = fakeIdlePolicy{standby: true, eager: reason == "eager"}
		s.RunUntil(s.Now + 3*lease.StandbyReportInterval + 3*time.Second)

		s.Net.Cut(leader.ID, learner.ID)
		index := leader.commit(reason)
		if reason == "asked" {
			leader.After(0, func() { leader.Core.RequestReports(leader.Clock(), index) })
		}
		s.RunUntil(s.Now + time.Second/2)
		s.Net.Heal()
		s.RunUntil(s.Now + 3*time.Second)
		if (learner.LastApplied == index) != (reason != "none") {
			t.Errorf("%s: it has applied %d of %d", reason, learner.LastApplied, index)
		}

		s.RunUntil(s.Now + lease.StandbyReportInterval)
		if m := leader.progressOf(learner); learner.LastApplied != index || !learner.Core.OnStandby() ||
			!m.Recent || !m.Idle {
			t.Errorf("%s: the leader knows %+v, and the learner is %v", reason, m, learner.leaseState())
		}
	}
}

// If a learner on standby has the only other log, it gets an entry soon, even if the first message is lost.
func TestStandbyLearnerWithOnlyOtherLogGetsEntrySoon(t *testing.T) {
	s, leader, learner := newIdleLearnerSimWithVoters(t, 1)
	s.IdlePolicy.(*fakeIdlePolicy).standby = true
	for _, r := range s.replicas[1:4] {
		s.Net.Cut(leader.ID, r.ID)
	}
	s.RunUntil(s.Now + 3*lease.StandbyReportInterval + 3*time.Second)
	if !learner.Core.OnStandby() {
		t.Fatalf("the learner is %v", learner.leaseState())
	}

	s.Net.Cut(leader.ID, learner.ID)
	index := leader.commit("entry")
	s.RunUntil(s.Now + time.Second/2)
	s.Net.Heal()
	for _, r := range s.replicas[1:4] {
		s.Net.Cut(leader.ID, r.ID)
	}
	s.RunUntil(s.Now + 3*time.Second)
	if learner.LastApplied != index {
		t.Errorf("it has applied %d of %d", learner.LastApplied, index)
	}
}
