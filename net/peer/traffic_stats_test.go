package peer

import (
	"context"
	"errors"
	"strings"
	"testing"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// blockTextMessage is a request for blocks with one string.
type blockTextMessage string

func (m blockTextMessage) Kind() wire.Kind        { return wire.KindBlock }
func (m blockTextMessage) Append(b []byte) []byte { return append(b, m...) }
func (m blockTextMessage) Decode([]byte) error    { return nil }

// trafficStatsOf returns what from has counted for to.
func trafficStatsOf(from, to *Net) (stats TrafficStats) {
	for _, stats := range from.TrafficStats() {
		if stats.Peer == to.self {
			return stats
		}
	}
	return stats
}

func TestTrafficBetweenPeersIsCounted(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	nets[1].Serve(wire.KindBlock, wire.KindBlock, emptyHandler)
	runNets(t, nets...)
	mustCall(t, nets[0], nets[1])

	const size = 100_000
	if err := nets[0].Call(t.Context(), nets[1].self, blockTextMessage(strings.Repeat("x", size)), nil); err != nil {
		t.Fatal(err)
	}
	if stats := trafficStatsOf(nets[0], nets[1]); stats.Sent < size || stats.Sent > 2*size || stats.Received == 0 ||
		stats.Received > size || stats.Relayed != 0 || stats.Reconnects != 0 || stats.Blocks.Count() != 1 ||
		stats.Unanswered != 0 {
		t.Errorf("the asking side: %+v", stats)
	}
	if stats := trafficStatsOf(nets[1], nets[0]); stats.Received < size || stats.Received > 2*size ||
		stats.Blocks.Count() != 0 {
		t.Errorf("the answering side: %+v", stats)
	}

	nets[0].findLink(nets[1].self).control.closeConn(errors.New("the test cuts it"))
	mustCall(t, nets[0], nets[1])
	if stats := trafficStatsOf(nets[0], nets[1]); stats.Reconnects != 1 {
		t.Errorf("after a cut: %+v", stats)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = nets[0].Call(ctx, nets[1].self, blockTextMessage(""), nil)
	if err := nets[0].Call(t.Context(), cluster.PeerID{1}, blockTextMessage(""), nil); err == nil {
		t.Fatal("a stranger answered")
	}
	if stats := nets[0].TrafficStats()[0]; stats.Unanswered != 1 || stats.Blocks.Count() != 0 {
		t.Errorf("a peer that does not answer: %+v", stats)
	}

	nets[0].counters.forgetDisallowed(func(id cluster.PeerID) bool { return id != cluster.PeerID{1} })
	if remaining := nets[0].TrafficStats(); len(remaining) != 1 || remaining[0].Blocks.Count() != 1 ||
		remaining[0].Unanswered != 0 {
		t.Errorf("after the stranger is no member: %+v", remaining)
	}
}

func TestRelayedTrafficIsCounted(t *testing.T) {
	nets := newUndialableGroup(t, 3)
	nets[2].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, nets...)
	awaitLink(t, nets[1], nets[0])
	awaitLink(t, nets[2], nets[0])
	mustCall(t, nets[1], nets[2])
	for _, stats := range []TrafficStats{trafficStatsOf(nets[1], nets[2]), trafficStatsOf(nets[2], nets[1])} {
		if stats.Relayed == 0 || stats.Relayed > stats.Sent+stats.Received {
			t.Errorf("%+v", stats)
		}
	}
	if stats := trafficStatsOf(nets[1], nets[0]); stats.Relayed != 0 || stats.Sent == 0 {
		t.Errorf("a direct link: %+v", stats)
	}
}
