package raft_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/simnet"
)

// TestLearnerCatchesUpBySnapshot cuts the log's beginning before a new peer joins, and again while a peer is away.
func TestLearnerCatchesUpBySnapshot(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.replicas[0].stop()
		c.replicas[0].opts.Keep, c.replicas[0].opts.KeepBytes = 1, 1
		c.replicas[0].start()
		for i := range 300 {
			c.replicas[0].mustPropose(fmt.Sprint(i, string(make([]byte, 100))))
		}

		compactLog := func() {
			c.replicas[0].machine.mu.Lock()
			c.replicas[0].machine.durable = c.replicas[0].machine.applied
			c.replicas[0].machine.mu.Unlock()
			c.replicas[0].mustPropose("so that the checkpoint is seen")
			first := c.replicas[0].Status().First
			for range 100 {
				if c.replicas[0].Status().First > first {
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
			t.Fatal("the log forgets nothing: ", c.replicas[0].Status())
		}

		compactLog()
		c.setVoterCount(1)
		c.waitForAgreement()
		if c.replicas[1].snapshotInstalls == 0 || c.replicas[2].snapshotInstalls == 0 {
			t.Fatal("snapshots installed:", c.replicas[1].snapshotInstalls, c.replicas[2].snapshotInstalls)
		}

		c.replicas[2].kill(nil)
		for i := range 300 {
			c.replicas[0].mustPropose(fmt.Sprint("more", i, string(make([]byte, 100))))
		}
		compactLog()
		c.replicas[2].start()
		c.replicas[1].mustPropose("end")
		c.waitForAgreement()

		// A peer that lost its state, but not its log, gets the state from another peer.
		c.setVoterCount(3)
		c.replicas[2].stop()
		c.replicas[2].machine = newListMachine()
		c.replicas[2].disk.Crash(nil)
		if c.replicas[2].snapshotInstalls == 0 {
			t.Fatal("no snapshot after the second gap")
		}

		installsBefore := c.replicas[2].snapshotInstalls
		c.replicas[2].start()
		c.replicas[2].mustPropose("whole again")
		c.waitForAgreement()
		if c.replicas[2].snapshotInstalls != installsBefore+1 {
			t.Fatal("state was not fetched")
		}
	})
}

// A peer gets a snapshot in two ways: the leader offers one, or the peer asks by itself because it has lost its state.
func TestSnapshotGoesOnlyToPeersThatReadIt(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		leader, learner := c.replicas[0], c.replicas[1]
		var reads atomic.Bool
		leader.stop()
		leader.opts.Keep = 1
		leader.opts.KeepBytes = 1
		leader.opts.ReadsSnapshots = func(cluster.PeerID) bool { return reads.Load() }
		leader.start()

		for i := range 100 {
			leader.mustPropose(fmt.Sprint(i, string(make([]byte, 100))))
		}
		leader.machine.mu.Lock()
		leader.machine.durable = leader.machine.applied
		leader.machine.mu.Unlock()
		leader.mustPropose("so that the checkpoint is seen")
		for leader.Status().First == 1 {
			time.Sleep(100 * time.Millisecond)
		}

		requireSnapshotAfterReport := func() {
			t.Helper()
			time.Sleep(time.Minute)
			if applied := learner.machine.Applied(); applied > 0 {
				t.Fatalf("the learner has got the state of entry %d", applied)
			}
			reads.Store(true)
			learner.mustPropose("whole")
			c.waitForAgreement()
			reads.Store(false)
		}

		c.setVoterCount(1)
		time.Sleep(time.Minute)
		if commit := learner.Status().Commit; commit > 0 {
			t.Fatalf("the learner was offered a snapshot of entry %d", commit)
		}
		requireSnapshotAfterReport()

		learner.stop()
		learner.machine = newListMachine()
		learner.start()
		requireSnapshotAfterReport()
	})
}

// A peer may stop when a snapshot is installed and the log does not know of it yet. It must lose nothing.
func TestStopDuringSnapshotInstallLosesNothing(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		leader, learner := c.replicas[0], c.replicas[1]
		leader.stop()
		leader.opts.Keep, leader.opts.KeepBytes = 1, 1
		leader.start()

		for i := range 100 {
			leader.mustPropose(fmt.Sprint(i, string(make([]byte, 100))))
		}
		leader.machine.mu.Lock()
		leader.machine.durable = leader.machine.applied
		leader.machine.mu.Unlock()
		leader.mustPropose("so that the checkpoint is seen")
		for leader.Status().First == 1 {
			time.Sleep(100 * time.Millisecond)
		}

		stopErr := make(chan error, 1)
		learner.machine.onRestored = func() {
			go func() { stopErr <- learner.stop() }()
			time.Sleep(5 * time.Second) // by then no goroutine waits for the snapshot
		}
		c.setVoterCount(1)
		if err := <-stopErr; err != nil {
			t.Fatal(err)
		}

		learner.machine.onRestored = nil
		learner.start()
		learner.mustPropose("whole")
		c.waitForAgreement()
		if learner.snapshotInstalls > 2 { // the leader may not know of the first snapshot, and send another
			t.Errorf("%d snapshots", learner.snapshotInstalls)
		}
	})
}

func TestSnapshotTransferResumesAfterOutage(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		leader, learner := c.replicas[0], c.replicas[1]
		for i := range 600 { // a chunk for each
			leader.mustPropose(fmt.Sprint(i))
		}

		leader.stop()
		leader.opts.Keep = 1
		leader.opts.KeepBytes = 1
		leader.machine.durable = leader.machine.applied
		leader.start()
		for leader.Status().First == 1 {
			leader.mustPropose(fmt.Sprint(time.Now()))
			time.Sleep(time.Second)
		}

		leader.stop()
		leader.opts.Keep = 0
		leader.opts.KeepBytes = 0
		leader.start()

		c.net.SetConditions(simnet.LinkConditions{Min: 50 * time.Millisecond})
		c.setVoterCount(1)
		time.Sleep(45 * time.Second)
		if learner.machine.restoreCalls.Load() != 1 || len(learner.machine.appliedOps()) > 0 {
			t.Fatal("no transfer is under way")
		}

		c.net.Isolate(learner.id)
		leader.mustPropose("meanwhile")
		time.Sleep(30 * time.Second)
		c.net.Heal()
		time.Sleep(2 * time.Minute)
		c.waitForAgreement()
		if learner.machine.restoreCalls.Load() != 1 {
			t.Fatalf("%d transfers", learner.machine.restoreCalls.Load())
		}
	})
}

func TestStateAheadOfLogIsCorrupt(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 1)
		c.replicas[0].mustPropose("op")
		c.replicas[0].stop()
		c.replicas[0].machine.applied = 1000
		if err := c.replicas[0].tryStart(); !errors.Is(err, fault.Corrupt) {
			t.Fatal(err)
		}

		c.replicas[0].machine = newListMachine()
		c.replicas[0].start()
		if ops := c.waitForAgreement(); len(ops) != 1 {
			t.Fatal("the log was not replayed:", ops)
		}
	})
}
