package raft_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"dfs/cluster/raft"
	"dfs/net/fault"
)

// TestAbandonedProposalIsNotResent stops waiting while the proposer is isolated. The proposal must not happen later,
// because it was not sent before.
func TestAbandonedProposalIsNotResent(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		leader := c.waitForLeader()
		follower := c.replicas[(slices.Index(c.replicas, leader)+1)%3]

		c.net.Isolate(follower.id)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if _, _, err := follower.Propose(ctx, []byte("late")); !errors.Is(err, fault.Timeout) {
			t.Fatal(err)
		}
		if _, err := follower.ReadIndex(ctx); !errors.Is(err, fault.Timeout) {
			t.Fatal(err)
		}

		c.net.Heal()
		follower.mustPropose("next")
		for range 100 {
			if follower.Status().Window == 0 {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}

		ops := c.waitForAgreement()
		slices.Sort(ops)
		if !slices.Equal(ops, []string{"next"}) {
			t.Fatal(ops)
		}

		if _, _, err := follower.Propose(context.Background(),
			make([]byte, raft.BodyMax+1)); !errors.Is(err, fault.TooBig) {
			t.Fatal(err)
		}
	})
}

// A lasting proposal continues after its caller stopped waiting. A later caller learns the outcome.
func TestLastingProposalIsResent(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		follower := c.replicas[(slices.Index(c.replicas, c.waitForLeader())+1)%3]
		c.net.Isolate(follower.id)

		shortContext := func() context.Context {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			t.Cleanup(cancel)
			return ctx
		}

		_, _, err := follower.ProposeLasting(shortContext(), follower.session, []byte("once"))
		var unknownErr *raft.UnknownOutcomeError
		if !errors.As(err, &unknownErr) || !errors.Is(err, fault.Timeout) {
			t.Fatal(err)
		}
		if _, err := unknownErr.Wait(shortContext()); !errors.As(err, &unknownErr) {
			t.Fatal(err)
		}

		c.net.Heal()
		if _, err := unknownErr.Wait(context.Background()); err != nil {
			t.Fatal(err)
		}
		follower.mustPropose("next")
		if ops := c.waitForAgreement(); !slices.Equal(ops, []string{"once", "next"}) {
			t.Error(ops)
		}
		if w := follower.Status().Window; w != 0 {
			t.Errorf("%d proposals are under way", w)
		}
	})
}

// TestRenewSessionEndsProposalsOfOldSession gives a peer a new session while it waits for proposals of the old one.
func TestRenewSessionEndsProposalsOfOldSession(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		r := c.replicas[2]
		if _, _, err := r.ProposeApplied(t.Context(), r.session, []byte("in the old session")); err != nil {
			t.Fatal(err)
		}

		c.net.Isolate(r.id)
		oldSessionErrs := make(chan error, 2)
		for _, session := range []uint64{0, r.session} {
			go func() {
				_, _, err := r.ProposeApplied(context.Background(), session, []byte("lost"))
				oldSessionErrs <- err
			}()
		}
		time.Sleep(time.Second)

		renewErr := make(chan error, 1)
		go func() {
			_, err := r.RenewSession(context.Background(), 4711, []byte("opened"))
			renewErr <- err
		}()
		for range 2 {
			if err := <-oldSessionErrs; !errors.Is(err, fault.Ended) {
				t.Error("a proposal of the old session:", err)
			}
		}
		if _, _, err := r.ProposeApplied(t.Context(), r.session, []byte("too late")); !errors.Is(err, fault.Ended) {
			t.Error("a proposal bound to the old session:", err)
		}

		newSessionErr := make(chan error, 1)
		go func() {
			_, _, err := r.ProposeApplied(context.Background(), 4711, []byte("in the new one"))
			newSessionErr <- err
		}()
		time.Sleep(time.Second)

		c.net.Heal()
		if err := errors.Join(<-renewErr, <-newSessionErr); err != nil {
			t.Fatal(err)
		}
		if got := r.machine.appliedOps(); !slices.Equal(got, []string{
			"in the old session", "opened", "in the new one",
		}) {
			t.Errorf("%q", got)
		}
	})
}

// A session is opened even if its caller stopped waiting.
func TestRenewSessionCompletesAfterCallerTimesOut(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.setVoterCount(3)
		r := c.replicas[2]

		c.net.Isolate(r.id)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.RenewSession(ctx, 4711, []byte("opened")); !errors.Is(err, fault.Timeout) {
			t.Fatal(err)
		}

		c.net.Heal()
		for r.Status().Window > 0 {
			time.Sleep(100 * time.Millisecond)
		}
		if ops := c.waitForAgreement(); !slices.Equal(ops, []string{"opened"}) {
			t.Error(ops)
		}
	})
}

// A proposal in the state has happened, even if its session ends before the proposer learns of it.
func TestRenewSessionKeepsResultOfAppliedProposal(t *testing.T) {
	runInVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 1)
		c.setVoterCount(1)
		r := c.replicas[0]

		renewErr := make(chan error, 1)
		r.machine.onApplied = func(op string) {
			if op != "just in time" {
				return
			}
			go func() {
				_, err := r.RenewSession(context.Background(), 4711, []byte("opened"))
				renewErr <- err
			}()
			time.Sleep(time.Second)
		}

		if _, _, err := r.ProposeApplied(t.Context(), 0, []byte("just in time")); err != nil {
			t.Error(err)
		}
		if err := <-renewErr; err != nil {
			t.Error(err)
		}
	})
}
