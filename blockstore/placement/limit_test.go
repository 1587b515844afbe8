package placement

import (
	"testing"

	"dfs/net/cluster"
)

func TestLayoutIsLimitedByStoringMembers(t *testing.T) {
	// Three near members store, of which one is dead, and a far one.
	office := NewRedundancyChecker([]cluster.Member{
		{ID: cluster.PeerID{1}}, {ID: cluster.PeerID{2}}, {ID: cluster.PeerID{3}, State: cluster.Dead, Zone: "cellar"},
		{ID: cluster.PeerID{4}, CopyLater: 1, Zone: "home"}, {ID: cluster.PeerID{5}, NoStore: true, Zone: "train"},
		{ID: cluster.PeerID{6}, State: cluster.Lost},
	})
	draining := NewRedundancyChecker([]cluster.Member{
		{ID: cluster.PeerID{1}},
		{ID: cluster.PeerID{2}},
		{ID: cluster.PeerID{3}, State: cluster.Draining},
	})
	single := NewRedundancyChecker([]cluster.Member{{ID: cluster.PeerID{1}}})

	for _, c := range []struct {
		members   *RedundancyChecker
		old, next string
		allowed   bool
		fitted    string // "": next stays
	}{
		{office, "copies=auto", "copies=4", true, ""},
		{office, "copies=auto", "copies=5", false, "copies=4"},
		{office, "copies=6", "copies=5,unit=64K", true, "copies=4,unit=64K"},
		{office, "copies=6", "copies=7", false, "copies=4"},
		{office, "copies=auto", "ec=2+1", true, ""},
		{office, "copies=6", "ec=2+2", false, ""},
		{office, "ec=8+1", "ec=4+1", true, ""},
		{office, "ec=8+1", "ec=2+6", false, "copies=4"},
		{office, "zones=0", "zones=3", true, ""},
		{office, "zones=0", "zones=4", false, ""},
		{draining, "copies=auto", "copies=3", false, ""},
		{single, "copies=1", "copies=auto", true, ""},
		{single, "copies=auto", "copies=2", false, "copies=auto"},
	} {
		parse := func(text string) Layout {
			l, err := ParseLayout(text)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		next := parse(c.next)
		if err := c.members.CheckRaise(parse(c.old), next); (err == nil) != c.allowed {
			t.Errorf("from %s to %s: %v", c.old, c.next, err)
		}

		want := next
		if c.fitted != "" {
			want = parse(c.fitted)
		}
		if got := c.members.Fit(next); got != want {
			t.Errorf("%s is fitted to %s", c.next, got)
		}
	}
}
