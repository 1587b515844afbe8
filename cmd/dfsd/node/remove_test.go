package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// startThreePeers starts a cluster of three voters.
func startThreePeers(t *testing.T) (a, b, c *testPeer) {
	t.Helper()
	dir := t.TempDir()
	a = startPeer(t, filepath.Join(dir, "a"))
	b = startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
	c = startPeer(t, filepath.Join(dir, "c"), a.withNewToken())
	a.waitUntil("all is well", a.isHealthy)
	return a, b, c
}

func (peer *testPeer) isHealthy() bool {
	s, err := peer.Status(peer.t.Context())
	return err == nil && s.Cluster.Health == admin.Healthy
}

func (peer *testPeer) seesInState(other *testPeer, want cluster.State) func() bool {
	return func() bool {
		view := peer.roster.View()
		member := view.Find(other.id.ID())
		return member != nil && member.Seen == want
	}
}

func (peer *testPeer) lacksMember(other *testPeer) func() bool {
	return func() bool { _, ok := peer.roster.Member(other.id.ID()); return !ok }
}

func TestDeadMemberRemovalRestoresCopiesAndRotatesKey(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		for _, name := range []string{"f", "g", "h", "i"} {
			c.writeFile(name, testBlocks(7))
		}

		c.stop()
		b.waitUntil("it is seen as dead", b.seesInState(c, cluster.Dead))
		removal, err := b.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", DryRun: true})
		if err != nil || removal.Removed || removal.State != "dead" || removal.HeldExtents == 0 ||
			removal.LostExtents != 0 {
			t.Fatalf("%+v, %v", removal, err)
		}

		if removal, err = b.RemovePeer(t.Context(), admin.RemoveAsk{Peer: c.id.ID().String()[:9]}); err != nil ||
			!removal.Removed {
			t.Fatalf("%+v, %v", removal, err)
		}

		for _, peer := range []*testPeer{a, b} {
			peer.waitUntil("the others are one cluster again", func() bool {
				return peer.isHealthy() && peer.voterCount() == 1
			})
			for _, name := range []string{"/f", "/g", "/h", "/i"} {
				peer.waitUntil("it has "+name, func() bool { return peer.storesFile(name, testBlocks(7)) })
			}
		}

		if _, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c"}); !errors.Is(err, fault.NotExist) {
			t.Errorf("removed twice: %v", err)
		}

		for i, peer := range []*testPeer{a, b} {
			peer.waitUntil("new files have a key that the removed peer does not know", func() bool {
				status, err := peer.Status(t.Context())
				return err == nil && status.Cluster.DataKey == 2
			})
			name := fmt.Sprint("later", i)
			peer.writeFile(name, testBlocks(7))
			for _, holder := range []*testPeer{a, b} {
				holder.waitUntil("both have it",
					func() bool {
						return holder.storesFile("/"+name, testBlocks(7)) && holder.storesFile("/f", testBlocks(7))
					})
			}
		}

		c.expectRefusedOnReturn()
	})
}

// expectRefusedOnReturn checks that a peer that was removed while it was away learns of that when it returns, and does
// not wait forever.
func (peer *testPeer) expectRefusedOnReturn() {
	peer.t.Helper()
	node, err := Open(peer.t.Context(), newConfig(peer.t, peer.dataDir, peer.withSamePort))
	must(peer.t, err)
	ctx, cancel := context.WithTimeout(peer.t.Context(), time.Minute)
	defer cancel()
	if err := node.Run(ctx); !errors.Is(err, fault.Refused) || fault.NextStep(err) == "" {
		peer.t.Errorf("the removed peer ended with %v, next %q", err, fault.NextStep(err))
	}
}

// A peer without a vote opens no connections by itself. After a refusal it must open one, to learn of its removal.
func TestRemovedLearnerIsRefusedOnReturn(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())

		b.stop()
		a.waitUntil("it is seen as dead", a.seesInState(b, cluster.Dead))
		if removal, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "b"}); err != nil || !removal.Removed {
			t.Fatalf("%+v, %v", removal, err)
		}
		b.expectRefusedOnReturn()
	})
}

// writeSingleCopy creates a file that only this peer has.
func (peer *testPeer) writeSingleCopy(name string) {
	peer.t.Helper()
	peer.placeSingleCopy(name)()
}

// placeSingleCopy does the same without the commit, which the caller makes.
func (peer *testPeer) placeSingleCopy(name string) (commit func()) {
	peer.t.Helper()
	_, commit = peer.placeFile(name, placement.Layout{Copies: 1, Policy: placement.LocalFirst})
	return commit
}

// placeFile stores a file's bytes on the peers that layout asks for. commit logs them.
func (peer *testPeer) placeFile(name string, layout placement.Layout) (pieces []pool.WrittenExtent, commit func()) {
	peer.t.Helper()
	created, err := peer.store.Apply(peer.t.Context(),
		meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644})
	must(peer.t, err)
	ino := created.Inode.Ino
	must(peer.t, func() error {
		_, err := peer.store.Apply(peer.t.Context(),
			meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: layout.Copies}})
		return err
	}())

	note := blockstore.ExtentOwner{Ino: uint64(ino), Session: peer.session.ID.Load()}
	pieces, err = peer.pool.Write(peer.t.Context(), testBlocks(4), note, layout)
	must(peer.t, err)

	op := meta.Commit{Ino: ino, End: int64(len(testBlocks(4)))}
	for _, piece := range pieces {
		op.Extents = append(op.Extents, extent.Extent{Off: piece.Off, Span: piece.Span, Location: piece.Location})
	}

	return pieces, func() {
		peer.t.Helper()
		_, err := peer.store.Apply(peer.t.Context(), op)
		must(peer.t, err)
	}
}

func TestRemovalNeedsConsentToDataLoss(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		c.writeFile("safe", testBlocks(5))
		c.writeSingleCopy("precious")
		a.waitUntil("it is known what only that one holds", func() bool {
			info, err := a.PeerInfo(t.Context(), "c")
			return err == nil && info.Name == "c" && info.OnlyExtents > 0 && info.HeldExtents >= info.OnlyExtents
		})

		c.stop()
		a.waitUntil("it is seen as dead", a.seesInState(c, cluster.Dead))
		_, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c"})
		if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "/precious") ||
			strings.Contains(err.Error(), "/safe") ||
			!strings.Contains(fault.NextStep(err), "--force-lost") {
			t.Fatalf("%v, next %q", err, fault.NextStep(err))
		}

		removal, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", ForceLost: true})
		if err != nil || !removal.Removed || removal.LostExtents == 0 || len(removal.Files) != 1 ||
			removal.Files[0] != "/precious" {
			t.Fatalf("%+v, %v", removal, err)
		}
		for _, peer := range []*testPeer{a, b} {
			peer.waitUntil("the rest is whole", func() bool { return peer.storesFile("/safe", testBlocks(5)) })
		}

		// Lost data is reported until the file is deleted.
		if a.isHealthy() {
			t.Error("a lost file is healthy")
		}
		_, err = a.store.Apply(t.Context(), meta.Unlink{Dir: meta.Root, Name: "precious"})
		must(t, err)
		a.waitUntil("all is well without it", a.isHealthy)
	})
}

func TestLiveMemberRemovalNeedsConfirmation(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		c.writeSingleCopy("only")

		for _, asker := range []*testPeer{a, b, c} { // the leader sees it too
			target := c
			if asker == c {
				target = b
			}
			_, err := asker.RemovePeer(t.Context(), admin.RemoveAsk{Peer: target.cfg.Name})
			if !errors.Is(err, fault.Refused) ||
				!strings.Contains(fault.NextStep(err), "--yes") {
				t.Fatalf("%v, next %q", err, fault.NextStep(err))
			}
		}

		if _, err := c.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", Yes: true}); !errors.Is(err, fault.Refused) {
			t.Fatalf("itself: %v", err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if removal, err := a.RemovePeer(ctx, admin.RemoveAsk{Peer: "c", Yes: true}); err != nil || !removal.Removed {
			t.Fatalf("%+v, %v", removal, err)
		}

		if err := c.waitForExit(); !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "removed") {
			t.Errorf("the removed peer ended with %v", err)
		}
		if _, err := Open(t.Context(), newConfig(t, c.dataDir)); !errors.Is(err, fault.Refused) {
			t.Errorf("its directory opens again: %v", err)
		}

		a.waitUntil("all is well", func() bool {
			return a.isHealthy() &&
				(a.storesFile("/only", testBlocks(4)) || b.storesFile("/only", testBlocks(4)))
		})
	})
}

// If a peer dies while it leaves, the leader completes the removal.
func TestLeaderCompletesInterruptedLeave(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		c.writeFile("f", testBlocks(5))

		must(t, c.ProposeState(t.Context(), c.id.ID(), cluster.Lost))
		c.stop()
		for _, peer := range []*testPeer{a, b} {
			peer.waitUntil("it is gone", peer.lacksMember(c))
			peer.waitUntil("all is well", func() bool {
				return peer.isHealthy() && peer.storesFile("/f", testBlocks(5))
			})
		}
	})
}

// The leader leaves while another voter is away. The third voter continues alone.
func TestLeaderLeavesWhileVoterIsAway(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		if !a.store.Group.Status().Leading {
			must(t, a.store.Group.Transfer(t.Context(), a.id.ID()))
		}

		b.stop()
		a.waitUntil("it is seen as dead", a.seesInState(b, cluster.Dead))
		must(t, a.ProposeState(t.Context(), a.id.ID(), cluster.Lost))
		c.waitUntil("it alone votes", func() bool { return c.voterCount() == 1 && c.store.Group.Status().Leading })
		c.writeFile("f", testBlocks(5))
	})
}

// Data that a peer received or wrote just before it leaves is copied as soon as the log names it.
func TestLeaveWaitsForPendingWrites(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		commit := b.placeSingleCopy("f")

		must(t, a.ProposeState(t.Context(), b.id.ID(), cluster.Lost))
		must(t, a.leader.memberDuties.RemoveLeavers(t.Context())) // do not wait for the leader's next round
		commit()

		b.waitUntil("nothing more is written there", func() bool { return errors.Is(b.ReadOnlyErr(), fault.ReadOnly) })
		a.waitUntil("it has the file", func() bool { return a.storesFile("/f", testBlocks(4)) })
		if err := b.waitForExit(); !errors.Is(err, fault.Refused) {
			t.Errorf("%v, want that it was removed", err)
		}
	})
}

// A machine that was admitted and never appeared is removed like a dead member.
func TestMemberThatNeverStartedCanBeRemoved(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		created, err := a.CreateToken(t.Context(), admin.TokenAsk{})
		must(t, err)
		token, err := identity.ParseToken(created.Text)
		must(t, err)
		key, err := identity.Key(filepath.Join(t.TempDir(), "ghost"))
		must(t, err)

		if _, _, err := identity.Join(t.Context(), token, key,
			identity.JoinRequest{Name: "ghost", Addr: newConfig(t, "").Listen},
			identity.JoinOptions{Dial: a.cfg.Machine.Network.Dial}); err != nil {
			t.Fatal(err)
		}
		a.waitUntil("it is missed",
			func() bool { status, _ := a.Status(t.Context()); return status.Cluster.Reason == "ghost is away" })

		removal, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "ghost"})
		if err != nil || !removal.Removed || removal.HeldExtents != 0 {
			t.Fatalf("%+v, %v", removal, err)
		}
		a.waitUntil("nobody misses it", a.isHealthy)
	})
}

// The removal of a member can be cancelled.
func TestPendingRemovalCanBeCanceled(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		c.writeSingleCopy("f")
		c.stop() // no other peer has it, so the member cannot leave

		must(t, a.ProposeState(t.Context(), c.id.ID(), cluster.Lost))
		a.waitUntil("it is about to go",
			func() bool { s, _ := a.Status(t.Context()); return strings.Contains(s.Cluster.Reason, "c is leaving") })

		if _, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", Cancel: true}); err != nil {
			t.Fatal(err)
		}
		startPeer(t, c.dataDir, c.withSamePort)
		a.waitUntil("it is there again", a.isHealthy)
	})
}

func TestAbsentVoterIsReplacedByLearner(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		withShortVoterGrace := func(c *Config) { c.VoterGrace = time.Second }
		peers := []*testPeer{startPeer(t, filepath.Join(dir, "a"), withShortVoterGrace)}
		for _, name := range []string{"b", "c", "d"} {
			peers = append(peers, startPeer(t, filepath.Join(dir, name), withShortVoterGrace, peers[0].withNewToken()))
		}
		a, c, d := peers[0], peers[2], peers[3]
		a.waitUntil("three of four vote", func() bool { return a.isHealthy() && a.voterCount() == 3 })

		c.stop()
		isVoter := func(p *testPeer) bool { v := a.roster.View(); m := v.Find(p.id.ID()); return m != nil && m.Voter }
		a.waitUntil("the fourth votes in its place", func() bool {
			return isVoter(d) && !isVoter(c) && a.voterCount() == 3
		})

		c = startPeer(t, c.dataDir, withShortVoterGrace, c.withSamePort)
		a.waitUntil("it learns when it comes back", func() bool { return a.isHealthy() && !isVoter(c) && isVoter(d) })
	})
}

// A leaving member refuses changes from the moment it knows, and accepts them again if its removal is canceled. It
// still sends earlier changes.
func TestLeavingPeerIsReadOnly(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		for _, state := range []cluster.State{cluster.Alive, cluster.Lost, cluster.Alive} {
			must(t, a.ProposeState(t.Context(), c.id.ID(), state))
			must(t, c.store.Applied.CatchUp(t.Context()))
			var want error
			if state == cluster.Lost {
				want = fault.ReadOnly
			}

			for _, op := range []meta.Op{meta.Create{}, meta.Unlink{}, meta.Rename{}, meta.SetXattr{}} {
				if err := c.store.Admit(op); !errors.Is(err, want) {
					t.Errorf("%v: %T: %v", state, op, err)
				}
			}
			for _, op := range []meta.Op{meta.Commit{}, meta.SetAttr{}, meta.EndDelegation{}, meta.Unlock{}} {
				if err := c.store.Admit(op); err != nil {
					t.Errorf("%v: %T: %v", state, op, err)
				}
			}
		}
	})
}
