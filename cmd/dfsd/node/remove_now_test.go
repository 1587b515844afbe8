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
func (l *live) loggedState(p *live) cluster.State {
	l.t.Helper()
	must(l.t, l.store.Applied.CatchUp(l.t.Context()))
	m, ok := l.roster.Member(p.id.ID())
	if !ok {
		l.t.Fatalf("%s is no member", p.cfg.Name)
	}
	return m.State
}

// refusesNow checks that --now is refused with these words, and that the member keeps its state.
func (l *live) refusesNow(p *live, words ...string) {
	l.t.Helper()
	before := l.loggedState(p)
	_, err := l.RemovePeer(l.t.Context(), admin.RemoveAsk{Peer: p.cfg.Name, Now: true})
	if !errors.Is(err, fault.Refused) {
		l.t.Fatalf("got %v, want a refusal", err)
	}
	for _, word := range append(words, "is still a member") {
		if text := err.Error() + "\n" + fault.NextStep(err); !strings.Contains(text, word) {
			l.t.Errorf("%q lacks %q", text, word)
		}
	}
	if after := l.loggedState(p); after != before {
		l.t.Errorf("the refusal has changed the state from %v to %v", before, after)
	}
}

// removesNow checks what holds at the moment when --now returns.
func (l *live) removesNow(p *live, forceLost bool) admin.Removal {
	l.t.Helper()
	r, err := l.RemovePeer(l.t.Context(), admin.RemoveAsk{Peer: p.cfg.Name, Now: true, ForceLost: forceLost})
	if err != nil || !r.Removed {
		l.t.Fatalf("%+v, %v", r, err)
	}
	if l.roster.IsMember(p.id.ID()) {
		l.t.Error("its connections are still accepted")
	}
	if s, err := l.Status(l.t.Context()); err != nil || s.Cluster.DataKey != 2 {
		l.t.Errorf("new data gets key %d, %v", s.Cluster.DataKey, err)
	}
	_ = p.end() // it has learned of its removal
	return r
}

func TestRemoveNowKeepsLastCopies(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, _, c := three(t)
		c.write("safe", content(5))
		c.writeAlone("precious")

		r, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "c", Now: true, DryRun: true})
		if err != nil || r.Removed || !slices.Equal(r.Files, []string{"/precious"}) {
			t.Fatalf("%+v, %v", r, err)
		}
		a.refusesNow(c, "/precious", "c --yes", "c --now --force-lost")
		if a.voters() != 3 {
			t.Error("the refusal has moved a vote")
		}

		if r = a.removesNow(c, true); !slices.Equal(r.Files, []string{"/precious"}) {
			t.Errorf("lost files: %q", r.Files)
		}
		if _, err := Open(t.Context(), config(t, c.data)); !strings.Contains(fault.NextStep(err), "dfsd salvage") {
			t.Errorf("its next start does not advise keeping the last copies: %v, next %q", err, fault.NextStep(err))
		}
		a.until("the rest is whole", func() bool { return a.holds("/safe", content(5)) })
	})
}

// The blocks were placed before the mark, and the log names them after it. No other peer can take them.
func TestRemoveNowSeesALateLastCopy(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())
		must(t, a.ProposeState(t.Context(), a.id.ID(), cluster.Draining))
		commit := b.placeAlone("late")

		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			b.until("it is marked", b.Declared.Load)
			clock.Sleep(t.Context(), time.Second)
			commit()
		})

		a.refusesNow(b, "/late")
		b.until("it accepts changes again", func() bool { return b.ReadOnlyErr() == nil })
	})
}

func TestRemoveNowMovesTheOnlyVote(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())
		a.until("all is well", a.healthy)
		a.write("old", content(5))
		b.token()

		if r := b.removesNow(a, false); len(r.Tokens) != 1 {
			t.Errorf("valid tokens: %+v", r.Tokens)
		}
		b.write("new", content(5))
		b.until("it has the old file", func() bool { return b.holds("/old", content(5)) })
	})
}

// Without c, one of two voters would be away.
func TestRemoveNowRefusesAVoteThatCannotMove(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, b, c := three(t)
		d := up(t, filepath.Join(t.TempDir(), "d"), a.token())
		a.until("all is well", a.healthy)
		for _, away := range []*live{b, d} {
			away.stop()
			a.until("it is seen as dead", a.sees(away, cluster.Dead))
		}
		a.refusesNow(c, "vote")
		a.write("f", content(5))
	})
}

func TestRemoveNowOfAMemberThatTakesItsMarkBack(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, _, c := three(t)
		ctx, cancel := context.WithCancel(t.Context())

		var resisting sync.WaitGroup
		defer resisting.Wait()
		defer cancel()
		resisting.Go(func() {
			for clock.Sleep(ctx, 600*time.Millisecond) && c.ProposeState(ctx, c.id.ID(), cluster.Alive) == nil {
			}
		})

		a.removesNow(c, false)
		a.write("f", content(5))
	})
}

func TestInterruptedRemoveNowRestoresTheState(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a, _, c := three(t)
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
