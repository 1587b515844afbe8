package raft_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/lease"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/simnet"
	"dfs/net/testenv"
)

func TestSingleVoterKeepsOpsAcrossPowerLoss(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 1)
		for i := range 50 {
			c.replicas[0].mustPropose(fmt.Sprint(i))
		}

		c.replicas[0].kill(rand.New(rand.NewPCG(1, 1)))
		c.replicas[0].start()
		c.replicas[0].mustPropose("after")
		if ops := c.waitForAgreement(); len(ops) != 51 || ops[50] != "after" {
			t.Fatal(ops)
		}

		if err := c.replicas[0].stop(); err != nil {
			t.Fatal(err)
		}
		if err := c.replicas[0].propose("closed"); !errors.Is(err, fault.Closed) {
			t.Fatal(err)
		}
	})
}

func TestVotersAndLearnersAgreeOnOps(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 5)
		c.replicas[0].mustPropose("alone")
		c.setVoterCount(3)

		for i, r := range c.replicas {
			r.mustPropose(fmt.Sprint("from ", i))
		}
		for i, op := range c.waitForAgreement() {
			if want := fmt.Sprint("from ", i-1); i > 0 && op != want {
				t.Errorf("op %d is %q", i, op)
			}
		}

		s := c.replicas[4].Status()
		if len(s.Voters) != 3 || len(s.Learners) != 2 || s.Joint {
			t.Fatal(s.Voters, s.Learners)
		}
	})
}

// A learner also notices that the leader is gone.
func TestLearnerForgetsSilentLeader(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		voter, learner := c.replicas[0], c.replicas[1]
		c.setVoterCount(1)
		c.waitForAgreement()
		time.Sleep(10 * time.Second) // no proposals in this time
		if st := learner.Status(); st.Leader != voter.id {
			t.Fatal(st)
		}

		voter.kill(nil)
		time.Sleep(3 * time.Second)
		if st := learner.Status(); !st.Leader.IsZero() {
			t.Fatal(st)
		}

		voter.start()
		learner.mustPropose("goes on")
		if st := learner.Status(); st.Leader != voter.id {
			t.Fatal(st)
		}
	})
}

// The leader keeps unknown proposals out of the log, whichever peer sends them.
func TestLeaderSkipsUnknownProposals(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		c.setVoterCount(1)
		leaderMachine := c.replicas[0].machine
		leaderMachine.mu.Lock()
		leaderMachine.unknownOp = "of a later version"
		leaderMachine.mu.Unlock()

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, _, err := c.replicas[1].Propose(ctx, []byte("of a later version")); !errors.Is(err, fault.Timeout) {
			t.Fatal(err)
		}

		c.replicas[1].mustPropose("known to all")
		if ops := c.waitForAgreement(); !slices.Equal(ops, []string{"known to all"}) {
			t.Fatal(ops)
		}
	})
}

// A proposal that comes too early is refused at its proposer. A leader that does not know yet that the proposal is
// allowed makes it wait.
func TestEarlyProposalsStayOutOfTheLog(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		c.setVoterCount(1)
		leader, other := c.replicas[0], c.replicas[1]
		other.machine.setPrematureOp("x")
		if _, _, err := other.Propose(t.Context(), []byte("x")); !errors.Is(err, fault.Unsupported) {
			t.Fatal(err)
		}

		leader.machine.setPrematureOp("x")
		other.machine.setPrematureOp("")
		done := make(chan error, 1)
		go func() { done <- other.propose("x") }()
		leader.mustPropose("y")
		time.Sleep(time.Second) // of the bubble's clock: x was sent several times
		select {
		case err := <-done:
			t.Fatalf("too early: %v", err)
		default:
		}

		leader.machine.setPrematureOp("")
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if ops := c.waitForAgreement(); !slices.Equal(ops, []string{"y", "x"}) {
			t.Fatal(ops)
		}
	})
}

func TestProposalsCommitSoonAfterLeaderDies(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		rng := rand.New(rand.NewPCG(3, 3))

		for round := range 6 {
			leader := c.waitForLeader()
			others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == leader })
			done := make(chan error, 1)
			leader.kill(rng)
			go func() { done <- others[0].propose(fmt.Sprint("round ", round)) }()
			start := time.Now()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if d := time.Since(start); d > 5*time.Second {
				t.Errorf("a leader's death cost %v", d)
			}
			leader.start()
		}
		if ops := c.waitForAgreement(); len(ops) != 6 {
			t.Fatal(ops)
		}
	})
}

// No requested change may remove the majority that is present.
func TestVoterChangeWaitsForAbsentPeer(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		leader := c.waitForLeader()
		others := slices.DeleteFunc(slices.Clone(c.replicas), func(r *replica) bool { return r == leader })
		absent, present := others[0], others[1]
		absent.kill(nil)
		time.Sleep(2 * time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := leader.SetMembers(ctx, []cluster.PeerID{absent.id},
			[]cluster.PeerID{leader.id, present.id}); !errors.Is(err, fault.Timeout) {
			t.Errorf("one that is away is to vote alone: %v", err)
		}
		present.mustPropose("two of three are there")

		absent.start()
		for !absent.Status().Leading { // its leadership was requested, and it is present now
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// TestVoterChangesUnderLoadApplyEachOpOnce changes the number of voters from one to three, five, three and one, and
// kills replicas while every peer proposes. Each op must be there once, and every acknowledged op must be there.
func TestVoterChangesUnderLoadApplyEachOpOnce(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 5)
		c.net.SetConditions(simnet.LinkConditions{Min: time.Millisecond, Max: 4 * time.Millisecond, Loss: 0.01})
		c.setVoterCount(1)

		pause := testenv.ByTier[time.Duration](40, 5, 5) * time.Millisecond
		var mu sync.Mutex
		var acknowledged []string
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		for i, r := range c.replicas[:4] { // the fifth is killed
			for writer := range 3 {
				group := r.Group
				wg.Go(func() {
					for n := 0; ctx.Err() == nil; n++ {
						body := fmt.Sprint(i, "-", writer, "-", n)
						opCtx, cancel := context.WithTimeout(context.Background(), time.Minute)
						_, _, err := group.Propose(opCtx, []byte(body))
						cancel()
						if err != nil {
							t.Error(body, err)
							return
						}
						mu.Lock()
						acknowledged = append(acknowledged, body)
						mu.Unlock()
						time.Sleep(pause) // a single voter on a disk in memory needs no virtual time
					}
				})
			}
		}

		for _, voters := range []int{3, 5, 3, 1, 3} {
			c.setVoterCount(voters)
			c.replicas[4].kill(rand.New(rand.NewPCG(9, uint64(voters))))
			time.Sleep(time.Second)
			c.replicas[4].start()
			time.Sleep(time.Second)
		}
		cancel()
		wg.Wait()

		ops := c.waitForAgreement()
		slices.Sort(ops)
		if n := len(ops); len(slices.Compact(slices.Clone(ops))) != n || n < 500 {
			t.Fatal("ops, some twice:", n)
		}
		for _, op := range acknowledged {
			if _, ok := slices.BinarySearch(ops, op); !ok {
				t.Fatal("lost:", op)
			}
		}
	})
}

func TestLeadershipMovesOnTransferAndCleanStop(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		leader := c.waitForLeader()
		target := c.replicas[(slices.Index(c.replicas, leader)+1)%3]

		if err := target.Transfer(context.Background(), leader.id); !errors.Is(err, fault.NotLeader) {
			t.Fatal(err)
		}
		if err := target.SetMembers(context.Background(),
			[]cluster.PeerID{target.id}, nil); !errors.Is(err, fault.NotLeader) {
			t.Fatal(err)
		}

		if err := leader.Transfer(context.Background(), target.id); err != nil {
			t.Fatal(err)
		}
		if c.waitForLeader() != target {
			t.Fatal("another leads")
		}

		start := time.Now()
		if err := target.stop(); err != nil {
			t.Fatal(err)
		}
		leader.mustPropose("soon")
		if d := time.Since(start); d > 800*time.Millisecond {
			t.Errorf("a clean stop cost %v", d)
		}
	})
}

// A replica that stops drops an entry that it prepared and never saw committed.
func TestStoppedReplicaDropsPreparedEntry(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		c.setVoterCount(2)
		leader := c.waitForLeader()
		follower := c.replicas[(slices.Index(c.replicas, leader)+1)%2]

		if err := follower.stop(); err != nil {
			t.Fatal(err)
		}
		follower.opts.OnPrepared = func(uint64) {}
		follower.opts.OnUnprepared = func() {}
		follower.start()
		leader.mustPropose("whole")
		c.waitForAgreement() // a follower prepares an entry only if it knows that the one before is committed
		synctest.Wait()

		c.net.Cut(follower.id, leader.id)
		go leader.Propose(t.Context(), []byte("half"))
		synctest.Wait()
		if follower.machine.prepared() == 0 {
			t.Fatal("nothing is prepared")
		}

		if err := follower.stop(); err != nil {
			t.Fatal(err)
		}
		if n := follower.machine.prepared(); n != 0 {
			t.Errorf("entry %d is still prepared", n)
		}
	})
}

// TestReleaseWaitsForAcksOrLeaseExpiry has two mounts. A proposal is answered when both kernels have acknowledged it,
// or one has certainly lost its lease.
func TestReleaseWaitsForAcksOrLeaseExpiry(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 2)
		c.setVoterCount(1)
		leaseEnds := make([]chan time.Duration, 2)
		notes := make(chan string, 1000)
		for i, r := range c.replicas {
			r.stop()
			leaseEnds[i] = make(chan time.Duration, 1000)
			r.opts.Mounted = true
			r.opts.OnLease = func(until time.Duration) { leaseEnds[i] <- until }
			r.opts.OnNote = func(from cluster.PeerID, note []byte) {
				if from == c.replicas[1].id {
					select {
					case notes <- string(note):
					default:
					}
				}
			}
			r.start()
		}

		r0, r1 := c.replicas[0], c.replicas[1]
		ackIndex := func(r *replica, index uint64) {
			r.KernelAcked(lease.NewLogIndexSet(index, nil))
			r.SendNote([]byte("note"))
		}

		for i, r := range c.replicas {
			if !r.waitForLease(leaseEnds[i], func() { ackIndex(r, r.Status().Applied) }) {
				t.Fatal("no lease: ", r.Status())
			}
		}

		// Neither mount has acknowledged the op yet.
		shortCtx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		if _, _, err := r1.Propose(shortCtx, []byte("a")); !errors.Is(err, fault.Timeout) {
			t.Fatal("released before it was acknowledged:", err)
		}

		index, _, err := r1.ProposeApplied(context.Background(), 0, []byte("b"))
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() {
			_, _, err := r1.Propose(context.Background(), []byte("c"))
			done <- err
		}()

		time.Sleep(100 * time.Millisecond)
		ackIndex(r0, index+1)
		time.Sleep(100 * time.Millisecond)
		select {
		case err := <-done:
			t.Fatal("released before both had acknowledged it:", err)
		default:
		}

		ackIndex(r1, index+1)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if n := <-notes; n != "note" {
			t.Fatal(n)
		}

		// A disconnected mount loses its lease. Releases wait for it no longer than that.
		c.net.Isolate(r1.id)
		start := time.Now()
		go func() {
			_, _, err := r0.Propose(context.Background(), []byte("d"))
			done <- err
		}()
		time.Sleep(100 * time.Millisecond)
		ackIndex(r0, index+2)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if d := time.Since(start); d < lease.Length-2*lease.RenewInterval || d > 2*lease.Length {
			t.Errorf("a mount that was cut off was waited for %v", d)
		}

		var lastLeaseEnd time.Duration = 1
		for len(leaseEnds[1]) > 0 {
			lastLeaseEnd = <-leaseEnds[1]
		}
		if lastLeaseEnd != 0 || r1.Status().Lease != lease.Lost {
			t.Error("it was not told that its lease is gone:", lastLeaseEnd, r1.Status().Lease)
		}

		c.net.Heal()
		ackIndex(r1, r1.Status().Applied)
		r1.Rejoin()
		if !r1.waitForLease(leaseEnds[1], func() { ackIndex(r1, r1.Status().Applied) }) {
			t.Fatal("no lease after rejoining")
		}
	})
}

// waitForLease runs step until a lease is held, for at most ten seconds.
func (r *replica) waitForLease(leaseEnds chan time.Duration, step func()) bool {
	for range 100 {
		step()
		select {
		case until := <-leaseEnds:
			if until > 0 {
				return true
			}
		case <-time.After(100 * time.Millisecond):
		}
	}
	return false
}

// TestReplicasAgreeWithRealClockAndFiles runs once outside the bubble, on real files.
func TestReplicasAgreeWithRealClockAndFiles(t *testing.T) {
	c := &testCluster{T: t, net: simnet.NewRealTimeNet(1)}
	for i := range 3 {
		r := &replica{
			t:       t,
			net:     c.net,
			id:      peerID(i),
			disk:    disktest.NewMemory(),
			machine: newListMachine(),
			session: uint64(i+1) << 32,
			boot:    time.Now().Add(-time.Hour),
		}
		r.opts.Bootstrap = i == 0
		r.opts.Dir = t.TempDir()
		r.start()
		c.replicas = append(c.replicas, r)
		t.Cleanup(func() { r.stop() })
	}

	c.setVoterCount(3)
	var wg sync.WaitGroup
	for i, r := range c.replicas {
		wg.Go(func() {
			for n := range 30 {
				r.mustPropose(fmt.Sprint(i, n))
			}
		})
	}
	wg.Wait()
	if ops := c.waitForAgreement(); len(ops) != 90 {
		t.Fatal(len(ops))
	}
}

func BenchmarkPropose(b *testing.B) {
	for _, proposers := range []int{1, 64} {
		b.Run(fmt.Sprint(proposers), func(b *testing.B) {
			t := &testing.T{}
			c := &testCluster{T: t, net: simnet.NewRealTimeNet(1)}
			for i := range 3 {
				r := &replica{
					t:       t,
					net:     c.net,
					id:      peerID(i),
					machine: newListMachine(),
					session: uint64(i+1) << 32,
					boot:    time.Now().Add(-time.Hour),
				}
				r.opts.Bootstrap = i == 0
				r.opts.Dir = b.TempDir()
				r.opts.SegmentBytes = 16 << 20
				if err := r.tryStart(); err != nil {
					b.Fatal(err)
				}
				c.replicas = append(c.replicas, r)
				defer r.stop()
			}

			c.setVoterCount(3)
			leader := c.waitForLeader()
			body := make([]byte, 200)
			b.ReportAllocs()
			b.ResetTimer()

			var wg sync.WaitGroup
			work := make(chan struct{}, b.N)
			for range b.N {
				work <- struct{}{}
			}
			close(work)

			for range proposers {
				wg.Go(func() {
					for range work {
						if _, _, err := leader.Propose(context.Background(), body); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.StopTimer()
		})
	}
}
