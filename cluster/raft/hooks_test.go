package raft

import (
	"testing"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/net/cluster"
	"dfs/net/simnet"
)

// emptyMachine is a machine without a state.
type emptyMachine struct{ Machine }

func (emptyMachine) Applied() uint64 { return 0 }
func (emptyMachine) Durable() uint64 { return 0 }

// In one turn a mount may ask for a new lease, and an installed snapshot may end that lease too. OnLease must report
// both losses.
func TestEveryLeaseLossIsReported(t *testing.T) {
	self := cluster.PeerID{1}
	losses := 0
	group, err := Open(Options{
		Self:      self,
		Disk:      disktest.NewMemory(),
		Transport: simnet.NewRealTimeNet(1).NewEndpoint(self),
		Machine:   emptyMachine{},
		Session:   1,
		Mounted:   true,
		Bootstrap: true,
		Now:       func() time.Duration { return time.Hour },
		Wall:      time.Now,
		OnLease: func(until time.Duration) {
			if until == 0 {
				losses++
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer group.log.Close()

	installSnapshot := func() { group.core.leaseHolder.SnapshotInstalled(1) }
	group.inbox.start(installSnapshot)
	group.inbox.post(func() { // both functions run in the next turn
		group.Rejoin()
		group.inbox.post(installSnapshot)
	})
	if losses != 2 {
		t.Errorf("told of %d losses of 2", losses)
	}
}
