package roster

import (
	"context"
	"slices"
	"testing"
	"time"

	"dfs/cluster/gossip"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

type fakeLevel uint32

func (l *fakeLevel) Level() uint32 { return uint32(*l) }

func TestFormatLevelWaitsForAllMembers(t *testing.T) {
	a, b, c := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	members := []cluster.Member{{ID: a, Name: "a"}, {ID: b, Name: "b"}, {ID: c, Name: "c"}}
	heard := func(reported uint32) GossipedPeerStatus {
		return GossipedPeerStatus{Level: LevelOf(gossip.PeerLivenessHint{
			Reports: 1,
			Report:  gossip.PeerSelfReport{Level: reported},
		})}
	}
	newest := heard(level.Newest)
	away := newest
	away.Seen = cluster.Dead

	for name, test := range map[string]struct {
		members []cluster.Member
		hints   map[cluster.PeerID]GossipedPeerStatus
		raised  bool
		says    string
	}{
		"one is older": {members, map[cluster.PeerID]GossipedPeerStatus{b: heard(0), c: newest}, false,
			"b runs an older dfs"},
		"one was never heard": {members, map[cluster.PeerID]GossipedPeerStatus{b: newest}, false,
			"c has not been heard yet"},
		"one is away and was heard": {members, map[cluster.PeerID]GossipedPeerStatus{b: newest, c: away}, true, ""},
		"the older one was removed": {members[:2], map[cluster.PeerID]GossipedPeerStatus{b: newest, c: heard(0)}, true,
			""},
		"it is alone": {members[:1], nil, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := New(a, test.members)
			now := fakeLevel(level.First)
			r.SetHints(test.hints)
			l := &FormatLevelNegotiator{Roster: r, Now: &now}
			propose := func(_ context.Context, f state.ClusterFactOp) ([]byte, error) {
				now = fakeLevel(f.(state.RaiseFormatLevel).Level)
				return nil, nil
			}

			if got := l.HeldBack(); got != test.says {
				t.Errorf("held back by %q, want %q", got, test.says)
			}

			start := time.Unix(1e9, 0)
			for _, after := range []time.Duration{0, levelDelay - 1, levelDelay, 2 * levelDelay} {
				if err := l.Raise(t.Context(), start.Add(after), propose); err != nil {
					t.Fatal(err)
				}
				if raised := now != fakeLevel(level.First); raised != (test.raised && after >= levelDelay) {
					t.Errorf("after %v: level %d", after, now)
				}
			}
			if test.raised && l.HeldBack() != "" {
				t.Error("held back at the newest level:", l.HeldBack())
			}
		})
	}
}

func TestJoiningMemberRestartsLevelDelay(t *testing.T) {
	a, b := cluster.Member{ID: cluster.PeerID{1}, Name: "a"}, cluster.Member{ID: cluster.PeerID{2}, Name: "b"}
	r := New(a.ID, []cluster.Member{a})
	now := fakeLevel(level.First)
	l := &FormatLevelNegotiator{Roster: r, Now: &now}
	propose := func(context.Context, state.ClusterFactOp) ([]byte, error) { t.Error("raised"); return nil, nil }

	start := time.Unix(1e9, 0)
	for i, ms := range [][]cluster.Member{{a}, {a, b}, {a}} {
		r.SetMembers(uint64(i), ms)
		if err := l.Raise(t.Context(), start.Add(time.Duration(i)*levelDelay), propose); err != nil {
			t.Fatal(err)
		}
	}
}

// A member that was started with an earlier version is stopped by a log entry, again and again while it is present.
func TestDowngradedMemberCausesLevelToBeLoggedAgain(t *testing.T) {
	a, b := cluster.Member{ID: cluster.PeerID{1}, Name: "a"}, cluster.Member{ID: cluster.PeerID{2}, Name: "b"}
	r := New(a.ID, []cluster.Member{a, b})
	now := fakeLevel(level.Newest)
	l := &FormatLevelNegotiator{Roster: r, Now: &now}
	var logged []state.ClusterFactOp

	raise := func(after time.Duration, b GossipedPeerStatus) {
		t.Helper()
		r.SetHints(map[cluster.PeerID]GossipedPeerStatus{{2}: b})
		err := l.Raise(t.Context(), time.Unix(1e9, 0).Add(after),
			func(_ context.Context, f state.ClusterFactOp) ([]byte, error) {
				logged = append(logged, f)
				return nil, nil
			})
		if err != nil {
			t.Fatal(err)
		}
	}

	raise(0, GossipedPeerStatus{Level: level.Newest})
	raise(0, GossipedPeerStatus{Seen: cluster.Dead, Level: level.First})
	if len(logged) > 0 {
		t.Fatal(logged)
	}

	for _, after := range []time.Duration{0, time.Second, levelRepeatInterval} {
		raise(after, GossipedPeerStatus{Level: level.First})
	}
	if want := []state.ClusterFactOp{
		state.RaiseFormatLevel{Level: level.Newest},
		state.RaiseFormatLevel{Level: level.Newest},
	}; !slices.Equal(logged, want) {
		t.Errorf("%v, want %v", logged, want)
	}
}
