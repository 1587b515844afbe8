package driveadmin

import (
	"testing"
	"time"

	"dfs/cluster/state"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

// viewOfClocks returns the view of a, the first of some peers that are too old to be asked for their times.
func viewOfClocks(peers int) cluster.View {
	view := cluster.View{Self: cluster.PeerID{1}}
	for i := range peers {
		member := cluster.Member{ID: cluster.PeerID{byte(1 + i)}, Name: string(rune('a' + i))}
		view.Peers = append(view.Peers, cluster.Peer{Member: member})
	}
	return view
}

func TestDescribeClocks(t *testing.T) {
	const h = time.Hour
	for _, tc := range []struct {
		offsets []time.Duration // of b, c, ...
		want    string
	}{
		{[]time.Duration{time.Minute, -time.Minute}, ""},
		{[]time.Duration{61 * time.Second}, "the clock of b is 1m1s ahead of that of a"},
		{[]time.Duration{0, -h, -h}, "the clock of c is 1h0m0s behind that of a; " +
			"the clock of d is 1h0m0s behind that of a"},
		{[]time.Duration{h, h + time.Second}, "the clock of a is 1h0m0s behind those of the other peers"},
		{[]time.Duration{h, -h, h, h, h}, "the clock of b is 1h0m0s ahead of that of a; " +
			"the clock of c is 1h0m0s behind that of a; the clock of d is 1h0m0s ahead of that of a; and 2 more"},
	} {
		view := viewOfClocks(len(tc.offsets) + 1)
		offsets := map[cluster.PeerID]time.Duration{}
		for i, offset := range tc.offsets {
			offsets[view.Peers[i+1].ID] = offset
		}
		if got := describeClocks(view, offsets); got != tc.want {
			t.Errorf("%v: %q", tc.offsets, got)
		}
	}
}

func TestClockSkewOfOldPeerIsInferredFromStamps(t *testing.T) {
	clocktest.RunFor(t, 2*readingLifetime, func(t *testing.T) {
		const skewText = "the clock of b is 2h0m0s behind that of a"
		view := viewOfClocks(2)
		var ownOffset time.Duration
		clocks := &ClockSkewMonitor{Now: func() time.Time { return time.Now().Add(ownOffset) }}
		applyStampAfter := func(pause, offset time.Duration) {
			time.Sleep(pause)
			stamp := state.ProposerAndTime{Peer: view.Peers[1].ID, Time: time.Now().Add(offset).UnixNano()}
			clocks.Applied(state.AppliedEntry{Stamp: stamp})
		}
		expectSkew := func(when, want string) {
			t.Helper()
			if got := clocks.describeSkew(t.Context(), view); got != want {
				t.Errorf("%s: %q", when, got)
			}
		}

		applyStampAfter(0, -time.Hour)
		applyStampAfter(time.Second, -time.Hour)
		expectSkew("proposals have waited for the end of an outage", "")
		for age := 50 * time.Minute; age > 10*time.Minute; age -= 10 * time.Second {
			applyStampAfter(time.Second, -age)
		}
		expectSkew("this peer catches up", "")

		applyStampAfter(time.Minute, -2*time.Hour)
		applyStampAfter(time.Minute, -2*time.Hour)
		expectSkew("two saves", skewText)

		ownOffset = -2 * time.Hour
		expectSkew("this peer's clock is set to the same time", "")
		ownOffset = 0
		time.Sleep(time.Hour)
		expectSkew("an hour later", skewText)
		time.Sleep(readingLifetime)
		expectSkew("a day later", "")

		applyStampAfter(0, -2*time.Hour)
		expectSkew("another save", skewText)
		applyStampAfter(time.Second, 0)
		expectSkew("its clock is set", "")
	})
}
