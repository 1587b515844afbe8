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

func (negotiator *fakeLevel) Level() uint32 { return uint32(*negotiator) }

func TestFormatLevelWaitsForAllMembers(t *testing.T) {
	a, b, c := cluster.PeerID{1}, cluster.PeerID{2}, cluster.PeerID{3}
	members := []cluster.Member{{ID: a, Name: "a"}, {ID: b, Name: "b"}, {ID: c, Name: "c"}}
	statusWithLevel := func(reported uint32) GossipedPeerStatus {
		return GossipedPeerStatus{Level: LevelOf(gossip.PeerLivenessHint{
			Reports: 1,
			Report:  gossip.PeerSelfReport{Level: reported},
		})}
	}
	newest := statusWithLevel(level.Newest)
	absent := newest
	absent.Seen = cluster.Dead

	for name, test := range map[string]struct {
		members    []cluster.Member
		hints      map[cluster.PeerID]GossipedPeerStatus
		raised     bool
		wantReason string
	}{
		"one is older": {members, map[cluster.PeerID]GossipedPeerStatus{b: statusWithLevel(0), c: newest}, false,
			"b runs an older dfs"},
		"one was never heard": {members, map[cluster.PeerID]GossipedPeerStatus{b: newest}, false,
			"c has not been heard yet"},
		"one is away and was heard": {members, map[cluster.PeerID]GossipedPeerStatus{b: newest, c: absent}, true, ""},
		"the older one was removed": {members[:2],
			map[cluster.PeerID]GossipedPeerStatus{b: newest, c: statusWithLevel(0)}, true, ""},
		"it is alone": {members[:1], nil, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := New(a, test.members)
			current := fakeLevel(level.First)
			r.SetHints(test.hints)
			negotiator := &FormatLevelNegotiator{Roster: r, Current: &current}
			propose := func(_ context.Context, f state.ClusterFactOp) ([]byte, error) {
				current = fakeLevel(f.(state.RaiseFormatLevel).Level)
				return nil, nil
			}

			if got := negotiator.HeldBack(); got != test.wantReason {
				t.Errorf("held back by %q, want %q", got, test.wantReason)
			}

			start := time.Unix(1e9, 0)
			for _, after := range []time.Duration{0, levelDelay - 1, levelDelay, 2 * levelDelay} {
				if err := negotiator.Raise(t.Context(), start.Add(after), propose); err != nil {
					t.Fatal(err)
				}
				if raised := current != fakeLevel(level.First); raised != (test.raised && after >= levelDelay) {
					t.Errorf("after %v: level %d", after, current)
				}
			}
			if test.raised && negotiator.HeldBack() != "" {
				t.Error("held back at the newest level:", negotiator.HeldBack())
			}
		})
	}
}

func TestFloorWaitsOnlyForPresentMembers(t *testing.T) {
	a, b := cluster.Member{ID: cluster.PeerID{1}, Name: "a"}, cluster.Member{ID: cluster.PeerID{2}, Name: "b"}
	const old = level.Safety

	for name, test := range map[string]struct {
		seen     cluster.State
		reported uint32
		linked   bool
		want     uint32
		wantText string
	}{
		"away and never heard":  {cluster.Dead, 0, false, level.Floor, ""},
		"away and older":        {cluster.Dead, old, false, level.Floor, ""},
		"linked, not yet heard": {cluster.Dead, 0, true, old, "b has not been heard yet"},
		"suspect and older":     {cluster.Suspect, old, false, old, "b runs an older dfs"},
		"just below the floor":  {cluster.Alive, level.Floor - 1, true, old, "b runs an older dfs"},
		"updated":               {cluster.Alive, level.Newest, true, level.Newest, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := New(a.ID, []cluster.Member{a, b})
			r.Linked = func(cluster.PeerID) bool { return test.linked }
			r.SetHints(map[cluster.PeerID]GossipedPeerStatus{b.ID: {Seen: test.seen, Level: test.reported}})
			current := fakeLevel(old)
			negotiator := &FormatLevelNegotiator{Roster: r, Current: &current}
			propose := func(_ context.Context, f state.ClusterFactOp) ([]byte, error) {
				current = fakeLevel(f.(state.RaiseFormatLevel).Level)
				return nil, nil
			}

			if got := negotiator.PresentOldMembers(); got != test.wantText {
				t.Errorf("waits for %q, want %q", got, test.wantText)
			}
			if got := negotiator.Needed(); got < level.Floor {
				t.Errorf("admits a joiner of level %d", got)
			}

			for _, after := range []time.Duration{0, levelDelay, 2 * levelDelay, 3 * levelDelay} {
				if err := negotiator.Raise(t.Context(), time.Unix(1e9, 0).Add(after), propose); err != nil {
					t.Fatal(err)
				}
			}
			if current.Level() != test.want {
				t.Errorf("level %d, want %d", current, test.want)
			}
		})
	}
}

func TestOnlyReportsOfRunningProgramsCount(t *testing.T) {
	a, b := cluster.Member{ID: cluster.PeerID{1}}, cluster.Member{ID: cluster.PeerID{2}}
	for name, test := range map[string]struct {
		hint GossipedPeerStatus
		want bool
	}{
		"not heard":     {GossipedPeerStatus{Seen: cluster.Alive}, false},
		"older":         {GossipedPeerStatus{Seen: cluster.Alive, Level: level.Floor - 1}, false},
		"before a stop": {GossipedPeerStatus{Seen: cluster.Dead, Level: level.Floor}, false},
		"running":       {GossipedPeerStatus{Seen: cluster.Alive, Level: level.Floor}, true},
	} {
		r := New(a.ID, []cluster.Member{a, b})
		r.SetHints(map[cluster.PeerID]GossipedPeerStatus{b.ID: test.hint})
		if got := r.HasReported(b.ID, level.Floor); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestJoiningMemberRestartsLevelDelay(t *testing.T) {
	a, b := cluster.Member{ID: cluster.PeerID{1}, Name: "a"}, cluster.Member{ID: cluster.PeerID{2}, Name: "b"}
	r := New(a.ID, []cluster.Member{a})
	current := fakeLevel(level.First)
	negotiator := &FormatLevelNegotiator{Roster: r, Current: &current}
	propose := func(context.Context, state.ClusterFactOp) ([]byte, error) { t.Error("raised"); return nil, nil }

	start := time.Unix(1e9, 0)
	for i, members := range [][]cluster.Member{{a}, {a, b}, {a}} {
		r.SetMembers(uint64(i), members)
		if err := negotiator.Raise(t.Context(), start.Add(time.Duration(i)*levelDelay), propose); err != nil {
			t.Fatal(err)
		}
	}
}

// A member that was started with an earlier version is stopped by a log entry, again and again while it is present.
func TestDowngradedMemberCausesLevelToBeLoggedAgain(t *testing.T) {
	a, b := cluster.Member{ID: cluster.PeerID{1}, Name: "a"}, cluster.Member{ID: cluster.PeerID{2}, Name: "b"}
	r := New(a.ID, []cluster.Member{a, b})
	current := fakeLevel(level.Newest)
	negotiator := &FormatLevelNegotiator{Roster: r, Current: &current}
	var logged []state.ClusterFactOp

	raiseLevel := func(after time.Duration, b GossipedPeerStatus) {
		t.Helper()
		r.SetHints(map[cluster.PeerID]GossipedPeerStatus{{2}: b})
		err := negotiator.Raise(t.Context(), time.Unix(1e9, 0).Add(after),
			func(_ context.Context, f state.ClusterFactOp) ([]byte, error) {
				logged = append(logged, f)
				return nil, nil
			})
		if err != nil {
			t.Fatal(err)
		}
	}

	raiseLevel(0, GossipedPeerStatus{Level: level.Newest})
	raiseLevel(0, GossipedPeerStatus{Seen: cluster.Dead, Level: level.First})
	if len(logged) > 0 {
		t.Fatal(logged)
	}

	for _, after := range []time.Duration{0, time.Second, levelRepeatInterval} {
		raiseLevel(after, GossipedPeerStatus{Level: level.First})
	}
	if want := []state.ClusterFactOp{
		state.RaiseFormatLevel{Level: level.Newest},
		state.RaiseFormatLevel{Level: level.Newest},
	}; !slices.Equal(logged, want) {
		t.Errorf("%v, want %v", logged, want)
	}
}
