package node

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// loggedState returns the state that the log records for a member.
func (peer *testPeer) loggedState(target *testPeer) cluster.State {
	peer.t.Helper()
	must(peer.t, peer.store.Applied.CatchUp(peer.t.Context()))
	member, ok := peer.roster.Member(target.id.ID())
	if !ok {
		peer.t.Fatalf("%s is no member", target.cfg.Name)
	}
	return member.State
}

// requireRemoveNowRefused checks that --now is refused with these words, and that the member keeps its state.
func (peer *testPeer) requireRemoveNowRefused(target *testPeer, words ...string) {
	peer.t.Helper()
	before := peer.loggedState(target)
	_, err := peer.RemovePeer(peer.t.Context(), admin.RemoveAsk{Peer: target.cfg.Name, Now: true})
	if !errors.Is(err, fault.Refused) {
		peer.t.Fatalf("got %v, want a refusal", err)
	}
	for _, word := range append(words, "is still a member") {
		if text := err.Error() + "\n" + fault.NextStep(err); !strings.Contains(text, word) {
			peer.t.Errorf("%q lacks %q", text, word)
		}
	}
	if after := peer.loggedState(target); after != before {
		peer.t.Errorf("the refusal has changed the state from %v to %v", before, after)
	}
}

// mustRemoveNow removes a member with --now, and checks that it is excluded as soon as the call returns.
func (peer *testPeer) mustRemoveNow(target *testPeer, forceLost bool) admin.Removal {
	peer.t.Helper()
	removal, err := peer.RemovePeer(peer.t.Context(),
		admin.RemoveAsk{Peer: target.cfg.Name, Now: true, ForceLost: forceLost})
	if err != nil || !removal.Removed {
		peer.t.Fatalf("%+v, %v", removal, err)
	}
	if peer.roster.IsMember(target.id.ID()) {
		peer.t.Error("its connections are still accepted")
	}
	if s, err := peer.Status(peer.t.Context()); err != nil || s.Cluster.DataKey != 2 {
		peer.t.Errorf("new data gets key %d, %v", s.Cluster.DataKey, err)
	}
	_ = target.waitForExit() // it has learned of its removal
	return removal
}

func TestRemoveNowKeepsLastCopies(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		c.writeFile("safe", testBlocks(5))
		c.writeSingleCopy("precious")

		removal, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", Now: true, DryRun: true})
		if err != nil || removal.Removed || !slices.Equal(removal.Files, []string{"/precious"}) {
			t.Fatalf("%+v, %v", removal, err)
		}
		a.requireRemoveNowRefused(c, "/precious", "c --yes", "c --now --force-lost")
		if a.voterCount() != 3 {
			t.Error("the refusal has moved a vote")
		}

		if removal = a.mustRemoveNow(c, true); !slices.Equal(removal.Files, []string{"/precious"}) {
			t.Errorf("lost files: %q", removal.Files)
		}
		if _, err := Open(t.Context(),
			newConfig(t, c.dataDir)); !strings.Contains(fault.NextStep(err), "dfsd salvage") {
			t.Errorf("its next start does not advise keeping the last copies: %v, next %q", err, fault.NextStep(err))
		}
		a.waitUntil("the rest is whole", func() bool { return a.storesFile("/safe", testBlocks(5)) })
	})
}

// The blocks were placed before the member was marked, and are committed after that. No other peer can take them.
func TestRemoveNowSeesALateLastCopy(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		must(t, a.ProposeState(t.Context(), a.id.ID(), cluster.Draining))
		commit := b.placeSingleCopy("late")

		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			b.waitUntil("it is marked", b.Declared.Load)
			clock.Sleep(t.Context(), time.Second)
			commit()
		})

		a.requireRemoveNowRefused(b, "/late")
		b.waitUntil("it accepts changes again", func() bool { return b.ReadOnlyErr() == nil })
	})
}

func TestRemoveNowMovesTheOnlyVote(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.waitUntil("all is well", a.isHealthy)
		a.writeFile("old", testBlocks(5))
		b.withNewToken()

		if removal := b.mustRemoveNow(a, false); len(removal.Tokens) != 1 {
			t.Errorf("valid tokens: %+v", removal.Tokens)
		}
		b.writeFile("new", testBlocks(5))
		b.waitUntil("it has the old file", func() bool { return b.storesFile("/old", testBlocks(5)) })
	})
}

// Without c, one of two voters would be away.
func TestRemoveNowRefusesAVoteThatCannotMove(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		d := startPeer(t, filepath.Join(t.TempDir(), "d"), a.withNewToken())
		a.waitUntil("all is well", a.isHealthy)
		for _, away := range []*testPeer{b, d} {
			away.stop()
			a.waitUntil("it is seen as dead", a.seesInState(away, cluster.Dead))
		}
		a.requireRemoveNowRefused(c, "vote")
		a.writeFile("f", testBlocks(5))
	})
}

func TestRemoveNowSucceedsAgainstResistingMember(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		ctx, cancel := context.WithCancel(t.Context())

		var resisting sync.WaitGroup
		defer resisting.Wait()
		defer cancel()
		resisting.Go(func() {
			for clock.Sleep(ctx, 600*time.Millisecond) && c.ProposeState(ctx, c.id.ID(), cluster.Alive) == nil {
			}
		})

		a.mustRemoveNow(c, false)
		a.writeFile("f", testBlocks(5))
	})
}

func TestInterruptedRemoveNowRestoresTheState(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		must(t, a.ProposeState(t.Context(), c.id.ID(), cluster.Draining))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := a.RemovePeer(ctx, admin.RemoveAsk{Peer: "c", Now: true})
		if !errors.Is(err, fault.Timeout) || !strings.Contains(fault.NextStep(err), "c is still a member") {
			t.Errorf("%v, next %q", err, fault.NextStep(err))
		}
		if got := a.loggedState(c); got != cluster.Draining {
			t.Errorf("its state is %v", got)
		}
	})
}
