package raft_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/net/fault"
)

// failLeader makes a component under the leader fail after a number of successful calls. The replica must end with
// that error. The others continue, and acknowledged ops are there when the leader returns. installFault makes the
// component return the errors of nextFault.
func failLeader(
	t *testing.T, okCalls int, errno syscall.Errno, installFault func(leader *replica, nextFault func() error),
) error {
	t.Helper()
	c := startCluster(t, 3)
	c.setVoterCount(3)
	leader := c.waitForLeader()
	others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == leader })

	var calls atomic.Int64
	var repaired atomic.Bool
	installFault(leader, func() error {
		if !repaired.Load() && calls.Add(1) > int64(okCalls) {
			return errno
		}
		return nil
	})

	for i := range 13 {
		others[i%2].mustPropose(fmt.Sprint("op ", i))
	}
	if calls.Load() <= int64(okCalls) {
		t.Fatalf("only %d calls", calls.Load())
	}

	err := leader.stop()
	if !errors.Is(err, errno) {
		t.Fatalf("call %d: %v", okCalls+1, err)
	}

	repaired.Store(true)
	leader.start()
	leader.mustPropose("back")
	if ops := c.waitForAgreement(); len(ops) != 14 {
		t.Fatalf("call %d: %d ops, %v", okCalls+1, len(ops), ops)
	}
	return err
}

// TestLeaderLogFailureLosesNoOps fails each call to the disk of the leader's log in turn, with an I/O error and with a
// full disk.
func TestLeaderLogFailureLosesNoOps(t *testing.T) {
	for n := range 24 {
		runInVirtualTime(t, func(t *testing.T) {
			errno := []syscall.Errno{syscall.EIO, syscall.ENOSPC}[n%2]
			err := failLeader(t, n/2, errno, func(leader *replica, nextFault func() error) {
				leader.diskFault = func(op disktest.Op, _ string) error {
					if op.Changes() {
						return nextFault()
					}
					return nil
				}
			})
			if (errno == syscall.ENOSPC) != errors.Is(err, fault.NoSpace) {
				t.Fatalf("call %d: %v", n/2+1, err)
			}
		})
	}
}

// TestLeaderStateFailureLosesNoOps fails the disk under the leader's state at each entry in turn. After the restart,
// the log provides the missing entries.
func TestLeaderStateFailureLosesNoOps(t *testing.T) {
	for n := range 12 {
		runInVirtualTime(t, func(t *testing.T) {
			_ = failLeader(t, n, []syscall.Errno{syscall.EIO, syscall.ENOSPC}[n%2],
				func(leader *replica, nextFault func() error) { leader.machine.applyFault = nextFault })
		})
	}
}

// TestBrokenDiskStopsTheReplica fails a sync. The replica must end with the error, and the others continue.
func TestBrokenDiskStopsTheReplica(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		leader := c.waitForLeader()

		diskErr := errors.New("broken disk")
		leader.diskFault = func(op disktest.Op, _ string) error {
			if op == disktest.Sync {
				return diskErr
			}
			return nil
		}

		other := c.replicas[(slices.Index(c.replicas, leader)+1)%3]
		other.mustPropose("a")
		if err := leader.stop(); !errors.Is(err, diskErr) {
			t.Fatal(err)
		}

		leader.diskFault = nil
		leader.start()
		leader.mustPropose("b")
		if ops := c.waitForAgreement(); len(ops) != 2 {
			t.Fatal(ops)
		}
	})
}

// A disk may hang for minutes without an error. The peer still sends heartbeats, so no other peer would take over by
// itself.
func TestLeaderWithHungDiskHandsOver(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		leader := c.waitForLeader()

		resumed := make(chan struct{})
		resumeDisk := sync.OnceFunc(func() { close(resumed) })
		defer resumeDisk()
		leader.diskFault = func(op disktest.Op, _ string) error {
			if op == disktest.Sync {
				<-resumed
			}
			return nil
		}

		other := c.replicas[(slices.Index(c.replicas, leader)+1)%3]
		start := time.Now()
		for i := range 3 { // the others commit the first one without the leader's disk
			other.mustPropose(fmt.Sprint(i))
		}
		if d := time.Since(start); d > 5*time.Second {
			t.Errorf("three ops took %v", d)
		}

		resumeDisk()
		if ops := c.waitForAgreement(); len(ops) != 3 {
			t.Fatal(ops)
		}
	})
}
