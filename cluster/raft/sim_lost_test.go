package raft_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"
)

// TestSimulationOfLostMajorityKeepsSurvivorEntries kills all replicas but one, at any moment during the usual faults.
// The survivor is recovered and continues alone. The others then return with their old state. They continue among
// themselves if they can, and must not affect the survivor. Later each one discards its log and joins the survivor. The
// test checks the usual invariants, and two more: no entry that the survivor had applied is lost, and no index is used
// twice.
func TestSimulationOfLostMajorityKeepsSurvivorEntries(t *testing.T) {
	recoveries := 0
	rivalMajorities := 0
	for i := range *simRuns {
		seed := *simSeed + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			s := newSim(t, seed)
			s.After(0, s.InjectFaults)
			s.After(time.Second, s.shuffleMembers)
			s.RunUntil(*simFor / 4)

			survivor := s.loseMajority()
			if survivor == nil {
				t.Skip("no replica had the whole state at that moment")
			}
			recoveries++

			s.RunUntil(*simFor / 2)
			for _, r := range s.replicas {
				if r != survivor {
					s.After(s.RandomDuration(0, 5*time.Second), r.Start)
				}
			}
			s.RunUntil(*simFor * 3 / 4)

			lastOldIndex := uint64(0)
			for index, bodies := range s.History {
				if index < raft.RecoveryIndexGap && bodies != "" {
					lastOldIndex = max(lastOldIndex, index)
				}
			}
			if lastOldIndex > s.lostAt {
				rivalMajorities++
			}

			for _, r := range s.replicas {
				if r != survivor {
					s.After(s.RandomDuration(0, 3*time.Second), r.rejoin)
				}
			}
			s.RunUntil(*simFor)
			s.healAndCheck()
		})
	}

	t.Logf("%d recovered, %d times the old majority went on", recoveries, rivalMajorities)
	if *simRuns >= 12 && (recoveries < *simRuns/2 || rivalMajorities == 0) {
		t.Error("a state that must be reached was not")
	}
}

// loseMajority ends every replica, and begins the next epoch from one that has the whole state. It returns that
// replica, or nil if there is none.
func (s *simulation) loseMajority() *simReplica {
	appliedBefore := map[*simReplica][]string{}
	for _, r := range s.replicas {
		if r.Core != nil {
			appliedBefore[r] = r.machine.appliedOps() // only entries on its disk are applied
			r.Crash(s.Rand.IntN(2) == 0)
		}
	}
	for index := range s.History {
		s.lostAt = max(s.lostAt, index)
	}

	for _, i := range s.Rand.Perm(len(s.replicas)) {
		r := s.replicas[i]
		log, err := r.OpenLog()
		if err != nil {
			s.failf("replica %d: %v", r.N, err)
		}
		survivorLog := raft.NewSurvivorLog(log, r.ID)
		last, term := survivorLog.End()
		if last.Index == 0 || survivorLog.Check(r.machine) != nil {
			log.Close()
			continue
		}

		if err := survivorLog.Replay(r.machine); err != nil {
			s.failf("replica %d: %v", r.N, err)
		}
		ops := r.machine.appliedOps()
		for _, op := range appliedBefore[r] {
			if !slices.Contains(ops, op) {
				s.failf("%q was applied on replica %d and is lost with the recovery", op, r.N)
			}
		}
		for op := range s.acknowledged {
			if !slices.Contains(ops, op) {
				delete(s.acknowledged, op) // the survivor never received it
			}
		}

		restartAt := wal.LogPosition{Index: last.Index + raft.RecoveryIndexGap, Term: term + 1}
		r.machine.applied, r.machine.durable = restartAt.Index, restartAt.Index
		r.flushed = r.machine.clone()
		if err := survivorLog.RestartAfter(restartAt); err != nil {
			s.failf("replica %d: %v", r.N, err)
		}
		if err := survivorLog.Close(); err != nil {
			s.failf("replica %d: %v", r.N, err)
		}

		s.epoch++
		r.Epoch = s.epoch
		r.Start()
		return r
	}
	return nil
}

// rejoin discards a replica's state of an earlier epoch, and makes it a new replica of the newest epoch.
func (r *simReplica) rejoin() {
	if r.Core != nil {
		r.Crash(false)
	}
	if err := wal.Discard(r.Disk); err != nil {
		r.sim.failf("replica %d: %v", r.N, err)
	}
	r.machine = newListMachine()
	r.flushed = newListMachine()
	r.Epoch = r.sim.epoch
	r.Start()
}

// healAndCheck ends all faults, and checks that all replicas recover.
func (s *simulation) healAndCheck() {
	s.EndFaults()
	s.RunUntil(s.Now + 40*time.Second)
	s.checkConverged()
}
