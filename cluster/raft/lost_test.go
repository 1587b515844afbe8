package raft_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// restartWithoutLog discards a stopped replica's log, and starts the replica with Options.Lost.
func (c *testCluster) restartWithoutLog(r *replica) {
	c.Helper()
	if err := wal.Discard(r.disk); err != nil {
		c.Fatal(err)
	}
	r.opts.Lost = true
	r.opts.Members = func() (ids []cluster.PeerID) {
		for _, p := range c.replicas {
			ids = append(ids, p.id)
		}
		return ids
	}
	r.opts.Readmit = func(ctx context.Context) (raft.Admission, error) { return c.readmit(ctx, r) }
	r.opts.Readmitted = func() error { r.opts.Lost = false; return nil }
	r.start()
}

// readmit is the leader's part. It removes the replica from the configuration, and then adds it as a learner.
func (c *testCluster) readmit(ctx context.Context, returning *replica) (raft.Admission, error) {
	for _, r := range c.replicas {
		group := r.latest.Load()
		st := group.Status()
		if r == returning || !st.Leading {
			continue
		}

		withoutReturning := func(ids []cluster.PeerID) []cluster.PeerID {
			return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool { return id == returning.id })
		}
		if err := group.SetMembers(ctx, withoutReturning(st.Voters), withoutReturning(st.Learners)); err != nil {
			return raft.Admission{}, err
		}

		after := group.Status()
		if !after.Leading || slices.Contains(after.Voters, returning.id) {
			return raft.Admission{}, fault.New("readmit", fault.NotLeader, "")
		}
		return raft.Admission{Index: after.Applied, Term: after.Term, Leader: r.id},
			group.SetMembers(ctx, after.Voters, append(after.Learners, returning.id))
	}
	return raft.Admission{}, fault.New("readmit", fault.NotLeader, "")
}

// A voter that lost its log stays silent until the leader has admitted it again. Together with a replica that lacks
// an acknowledged entry, it must not elect a leader. Afterwards it learns, and votes again.
func TestVoterWithLostLogWaitsForReadmission(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		a, b, behind := c.replicas[0], c.replicas[1], c.replicas[2]
		c.waitForAgreement()
		for a.Status().Leader != a.id {
			_ = c.waitForLeader().Transfer(t.Context(), a.id)
			time.Sleep(time.Second)
		}

		a.mustPropose("before")
		c.waitForAgreement()
		time.Sleep(time.Second) // all replicas learn that it is committed
		behind.kill(nil)
		a.mustPropose("acknowledged by two") // by a and b

		b.stop()
		a.kill(nil)
		c.restartWithoutLog(b)
		behind.start()
		time.Sleep(time.Minute)
		for _, r := range []*replica{b, behind} {
			if st := r.Status(); st.Leading || !st.Leader.IsZero() {
				t.Fatalf("%s has a leader: what was acknowledged is lost: %v", r.id.Short(), st)
			}
		}

		a.start()
		behind.mustPropose("goes on")
		if ops := c.waitForAgreement(); !slices.Equal(ops, []string{"before", "acknowledged by two", "goes on"}) {
			t.Fatal(ops)
		}
		if b.opts.Lost {
			t.Fatal("it was not admitted again")
		}

		c.setVoterCount(3)
		a.kill(nil)
		b.mustPropose("it votes again")
		a.start()
		if ops := c.waitForAgreement(); len(ops) != 4 {
			t.Fatal(ops)
		}
	})
}

// Replicas lose their logs in turn, under load, including the leader. Every acknowledged op must remain.
func TestLogLossUnderLoadKeepsAcknowledgedOps(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		for round := range 6 {
			victim := c.replicas[round%3]
			if round%2 == 0 {
				victim = c.waitForLeader()
			}
			others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == victim })

			done := make(chan error, 2)
			for _, r := range others {
				go func() {
					for i := range 20 {
						if err := r.propose(fmt.Sprintf("%d of round %d by %s", i, round, r.id.Short())); err != nil {
							done <- err
							return
						}
					}
					done <- nil
				}()
			}

			victim.kill(nil)
			c.restartWithoutLog(victim)
			for range others {
				if err := <-done; err != nil {
					t.Fatal(err)
				}
			}

			if ops := c.waitForAgreement(); len(ops) != (round+1)*40 {
				t.Fatalf("round %d: %d ops", round, len(ops))
			}
			c.setVoterCount(3)
		}
	})
}

// A log that ends before the state has lost entries, even if the rest is intact.
func TestLogEndingBeforeStateIsCorrupt(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 1)
		c.replicas[0].mustPropose("op")
		c.replicas[0].stop()

		if err := wal.Discard(c.replicas[0].disk); err != nil {
			t.Fatal(err)
		}
		c.replicas[0].opts.Bootstrap = false
		if err := c.replicas[0].tryStart(); !errors.Is(err, fault.Corrupt) {
			t.Fatal(err)
		}

		c.replicas[0].opts.Bootstrap = true
		c.replicas[0].machine = newListMachine()
		c.replicas[0].start()
	})
}

// A replica that is reset to an earlier state, as by a backup, has forgotten its promises. It must report that as
// soon as the leader relies on them, and must then start again.
func TestRolledBackReplicaIsDetectedAndReadmitted(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		c.replicas[0].mustPropose("before")
		c.waitForAgreement()
		leader := c.waitForLeader()
		victim := c.replicas[(slices.Index(c.replicas, leader)+1)%3]

		victim.kill(nil)
		oldDisk := cloneDisk(t, victim.disk)
		oldMachine := victim.machine.clone()
		victim.start()
		leader.mustPropose("after")
		c.waitForAgreement()

		victim.kill(nil)
		if c.waitForLeader() != leader {
			t.Fatal("another leads, and does not know how far that log was")
		}

		victim.disk = oldDisk
		victim.machine = oldMachine
		victim.start()
		time.Sleep(time.Second)
		var rolledBackErr *raft.ReplicaRolledBackError
		if err := victim.stop(); !errors.As(err, &rolledBackErr) || !errors.Is(err, fault.Corrupt) {
			t.Fatal(err)
		}

		victim.disk.Crash(nil)
		c.restartWithoutLog(victim)
		leader.mustPropose("goes on")
		if ops := c.waitForAgreement(); !slices.Equal(ops, []string{"before", "after", "goes on"}) {
			t.Fatal(ops)
		}
	})
}

// cloneDisk returns another disk with the same files.
func cloneDisk(t *testing.T, d *disktest.Memory) *disktest.Memory {
	t.Helper()
	clone := disktest.NewMemory()
	names, err := d.Names()
	for _, name := range names {
		from, fromErr := d.Open(name, false)
		to, toErr := clone.Open(name, true)
		if err = errors.Join(err, fromErr, toErr); err != nil {
			t.Fatal(err)
		}
		size, err := from.Size()
		b := make([]byte, size)
		if _, readErr := from.ReadAt(b, 0); readErr != nil && readErr != io.EOF {
			t.Fatal(readErr)
		}
		if err = errors.Join(err, to.WriteAll(0, b), to.Sync()); err != nil {
			t.Fatal(err)
		}
	}
	if err := clone.Sync(); err != nil {
		t.Fatal(err)
	}
	return clone
}
