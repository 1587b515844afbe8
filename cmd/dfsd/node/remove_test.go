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

// three starts a cluster of three voters.
func three(t *testing.T) (a, b, c *live) {
	t.Helper()
	dir := t.TempDir()
	a = up(t, filepath.Join(dir, "a"))
	b = up(t, filepath.Join(dir, "b"), a.token())
	c = up(t, filepath.Join(dir, "c"), a.token())
	a.until("all is well", a.healthy)
	return a, b, c
}

func (l *live) healthy() bool {
	s, err := l.Status(l.t.Context())
	return err == nil && s.Cluster.Health == admin.Healthy
}

func (l *live) sees(p *live, s cluster.State) func() bool {
	return func() bool {
		v := l.roster.View()
		m := v.Find(p.id.ID())
		return m != nil && m.Seen == s
	}
}

func (l *live) hasNo(p *live) func() bool {
	return func() bool { _, ok := l.roster.Member(p.id.ID()); return !ok }
}

func TestADeadMemberIsRemoved(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, b, c := three(t)
		for _, name := range []string{"f", "g", "h", "i"} {
			c.write(name, content(7))
		}

		c.stop()
		b.until("it is seen as dead", b.sees(c, cluster.Dead))
		r, err := b.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", DryRun: true})
		if err != nil || r.Removed || r.State != "dead" || r.HeldExtents == 0 || r.LostExtents != 0 {
			t.Fatalf("%+v, %v", r, err)
		}

		if r, err = b.RemovePeer(t.Context(), admin.RemoveAsk{Peer: c.id.ID().String()[:9]}); err != nil || !r.Removed {
			t.Fatalf("%+v, %v", r, err)
		}

		for _, x := range []*live{a, b} {
			x.until("the others are one cluster again", func() bool { return x.healthy() && x.voters() == 1 })
			for _, name := range []string{"/f", "/g", "/h", "/i"} {
				x.until("it has "+name, func() bool { return x.holds(name, content(7)) })
			}
		}

		if _, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c"}); !errors.Is(err, fault.NotExist) {
			t.Errorf("removed twice: %v", err)
		}

		for i, x := range []*live{a, b} {
			x.until("new files have a key that the removed peer does not know", func() bool {
				s, err := x.Status(t.Context())
				return err == nil && s.Cluster.DataKey == 2
			})
			name := fmt.Sprint("later", i)
			x.write(name, content(7))
			for _, y := range []*live{a, b} {
				y.until("both have it",
					func() bool { return y.holds("/"+name, content(7)) && y.holds("/f", content(7)) })
			}
		}

		c.isTurnedAway()
	})
}

// isTurnedAway checks that a peer that was removed while it was away learns of that when it returns, and does not wait
// forever.
func (l *live) isTurnedAway() {
	l.t.Helper()
	n, err := Open(l.t.Context(), config(l.t, l.data, l.samePort))
	must(l.t, err)
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	if err := n.Run(ctx); !errors.Is(err, fault.Refused) || fault.NextStep(err) == "" {
		l.t.Errorf("the removed peer ended with %v, next %q", err, fault.NextStep(err))
	}
}

// A peer without a vote calls nobody by itself. After a refusal it must do so.
func TestARemovedPeerWithoutAVoteIsTurnedAway(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())

		b.stop()
		a.until("it is seen as dead", a.sees(b, cluster.Dead))
		if r, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "b"}); err != nil || !r.Removed {
			t.Fatalf("%+v, %v", r, err)
		}
		b.isTurnedAway()
	})
}

// writeAlone creates a file that only this peer has.
func (l *live) writeAlone(name string) {
	l.t.Helper()
	l.placeAlone(name)()
}

// placeAlone does the same without the commit, which the caller makes.
func (l *live) placeAlone(name string) (commit func()) {
	l.t.Helper()
	_, commit = l.place(name, placement.Layout{Copies: 1, Policy: placement.LocalFirst})
	return commit
}

// place stores a file's bytes on the peers that w asks for. commit logs them.
func (l *live) place(name string, w placement.Layout) (pieces []pool.WrittenExtent, commit func()) {
	l.t.Helper()
	r, err := l.store.Apply(l.t.Context(), meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644})
	must(l.t, err)
	ino := r.Inode.Ino
	must(l.t, func() error {
		_, err := l.store.Apply(l.t.Context(),
			meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: w.Copies}})
		return err
	}())

	note := blockstore.ExtentOwner{Ino: uint64(ino), Session: l.session.ID.Load()}
	pieces, err = l.pool.Write(l.t.Context(), content(4), note, w)
	must(l.t, err)

	op := meta.Commit{Ino: ino, End: int64(len(content(4)))}
	for _, x := range pieces {
		op.Extents = append(op.Extents, extent.Extent{Off: x.Off, Span: x.Span, Location: x.Location})
	}

	return pieces, func() {
		l.t.Helper()
		_, err := l.store.Apply(l.t.Context(), op)
		must(l.t, err)
	}
}

func TestRemovalNeedsConsentToDataLoss(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, b, c := three(t)
		c.write("safe", content(5))
		c.writeAlone("precious")
		a.until("it is known what only that one holds", func() bool {
			i, err := a.PeerInfo(t.Context(), "c")
			return err == nil && i.Name == "c" && i.OnlyExtents > 0 && i.HeldExtents >= i.OnlyExtents
		})

		c.stop()
		a.until("it is seen as dead", a.sees(c, cluster.Dead))
		_, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c"})
		if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "/precious") ||
			strings.Contains(err.Error(), "/safe") ||
			!strings.Contains(fault.NextStep(err), "--force-lost") {
			t.Fatalf("%v, next %q", err, fault.NextStep(err))
		}

		r, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", ForceLost: true})
		if err != nil || !r.Removed || r.LostExtents == 0 || len(r.Files) != 1 || r.Files[0] != "/precious" {
			t.Fatalf("%+v, %v", r, err)
		}
		for _, x := range []*live{a, b} {
			x.until("the rest is whole", func() bool { return x.holds("/safe", content(5)) })
		}

		// Lost data is reported until the file is deleted.
		if a.healthy() {
			t.Error("a lost file is healthy")
		}
		_, err = a.store.Apply(t.Context(), meta.Unlink{Dir: meta.Root, Name: "precious"})
		must(t, err)
		a.until("all is well without it", a.healthy)
	})
}

func TestALiveMemberIsRemovedOnlyWhenThatIsMeant(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, b, c := three(t)
		c.writeAlone("only")

		for _, x := range []*live{a, b, c} { // the leader sees it too
			who := c
			if x == c {
				who = b
			}
			_, err := x.RemovePeer(t.Context(), admin.RemoveAsk{Peer: who.cfg.Name})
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
		if r, err := a.RemovePeer(ctx, admin.RemoveAsk{Peer: "c", Yes: true}); err != nil || !r.Removed {
			t.Fatalf("%+v, %v", r, err)
		}

		if err := c.end(); !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "removed") {
			t.Errorf("the removed peer ended with %v", err)
		}
		if _, err := Open(t.Context(), config(t, c.data)); !errors.Is(err, fault.Refused) {
			t.Errorf("its directory opens again: %v", err)
		}

		a.until("all is well", func() bool {
			return a.healthy() &&
				(a.holds("/only", content(4)) || b.holds("/only", content(4)))
		})
	})
}

// If a peer dies while it leaves, the leader completes the removal.
func TestALeaveThatWasCutShortIsFinished(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, b, c := three(t)
		c.write("f", content(5))

		must(t, c.ProposeState(t.Context(), c.id.ID(), cluster.Lost))
		c.stop()
		for _, x := range []*live{a, b} {
			x.until("it is gone", x.hasNo(c))
			x.until("all is well", func() bool { return x.healthy() && x.holds("/f", content(5)) })
		}
	})
}

// The leader leaves while another voter is away. The third voter continues alone.
func TestTheLeaderLeavesWhileAVoterIsAway(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, b, c := three(t)
		if !a.store.Group.Status().Leading {
			must(t, a.store.Group.Transfer(t.Context(), a.id.ID()))
		}

		b.stop()
		a.until("it is seen as dead", a.sees(b, cluster.Dead))
		must(t, a.ProposeState(t.Context(), a.id.ID(), cluster.Lost))
		c.until("it alone votes", func() bool { return c.voters() == 1 && c.store.Group.Status().Leading })
		c.write("f", content(5))
	})
}

// Data that a peer received or wrote just before it leaves is copied as soon as the log names it.
func TestLeaveWaitsForPendingWrites(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())
		commit := b.placeAlone("f")

		must(t, a.ProposeState(t.Context(), b.id.ID(), cluster.Lost))
		must(t, a.leader.memberDuties.RemoveLeavers(t.Context())) // what its chores do anyway, but at once
		commit()

		b.until("nothing more is written there", func() bool { return errors.Is(b.ReadOnlyErr(), fault.ReadOnly) })
		a.until("it has the file", func() bool { return a.holds("/f", content(4)) })
		if err := b.end(); !errors.Is(err, fault.Refused) {
			t.Errorf("%v, want that it was removed", err)
		}
	})
}

// A machine that was admitted and never appeared is removed like a dead member.
func TestAMemberThatNeverCameIsRemoved(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a := up(t, filepath.Join(t.TempDir(), "a"))
		tok, err := a.CreateToken(t.Context(), admin.TokenAsk{})
		must(t, err)
		token, err := identity.ParseToken(tok.Text)
		must(t, err)
		key, err := identity.Key(filepath.Join(t.TempDir(), "ghost"))
		must(t, err)

		if _, _, err := identity.Join(t.Context(), token, key,
			identity.JoinRequest{Name: "ghost", Addr: config(t, "").Listen},
			identity.JoinOptions{Dial: a.cfg.Machine.Network.Dial}); err != nil {
			t.Fatal(err)
		}
		a.until("it is missed",
			func() bool { s, _ := a.Status(t.Context()); return s.Cluster.Reason == "ghost is away" })

		r, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "ghost"})
		if err != nil || !r.Removed || r.HeldExtents != 0 {
			t.Fatalf("%+v, %v", r, err)
		}
		a.until("nobody misses it", a.healthy)
	})
}

// The removal of a member can be cancelled.
func TestARemovalIsTakenBack(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, _, c := three(t)
		c.writeAlone("f")
		c.stop() // no other peer has it, so the member cannot leave

		must(t, a.ProposeState(t.Context(), c.id.ID(), cluster.Lost))
		a.until("it is about to go",
			func() bool { s, _ := a.Status(t.Context()); return strings.Contains(s.Cluster.Reason, "c is leaving") })

		if _, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", Cancel: true}); err != nil {
			t.Fatal(err)
		}
		up(t, c.data, c.samePort)
		a.until("it is there again", a.healthy)
	})
}

func TestAnAbsentVoterIsReplaced(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		soon := func(c *Config) { c.VoterGrace = time.Second }
		all := []*live{up(t, filepath.Join(dir, "a"), soon)}
		for _, name := range []string{"b", "c", "d"} {
			all = append(all, up(t, filepath.Join(dir, name), soon, all[0].token()))
		}
		a, c, d := all[0], all[2], all[3]
		a.until("three of four vote", func() bool { return a.healthy() && a.voters() == 3 })

		c.stop()
		votes := func(p *live) bool { v := a.roster.View(); m := v.Find(p.id.ID()); return m != nil && m.Voter }
		a.until("the fourth votes in its place", func() bool { return votes(d) && !votes(c) && a.voters() == 3 })

		c = up(t, c.data, soon, c.samePort)
		a.until("it learns when it comes back", func() bool { return a.healthy() && !votes(c) && votes(d) })
	})
}

// A leaving member refuses changes from the moment it knows, and accepts them again if its removal is canceled. It
// still sends earlier changes.
func TestLeavingPeerIsReadOnly(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, _, c := three(t)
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
