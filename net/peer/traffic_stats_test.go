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
func trafficStatsOf(from, to *Net) (f TrafficStats) {
	for _, f := range from.TrafficStats() {
		if f.Peer == to.self {
			return f
		}
	}
	return f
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
	if f := trafficStatsOf(nets[0], nets[1]); f.Sent < size || f.Sent > 2*size || f.Received == 0 ||
		f.Received > size || f.Relayed != 0 || f.Reconnects != 0 || f.Blocks.Count() != 1 || f.Unanswered != 0 {
		t.Errorf("the asking side: %+v", f)
	}
	if f := trafficStatsOf(nets[1], nets[0]); f.Received < size || f.Received > 2*size || f.Blocks.Count() != 0 {
		t.Errorf("the answering side: %+v", f)
	}

	nets[0].findLink(nets[1].self).control.closeConn(errors.New("the test cuts it"))
	mustCall(t, nets[0], nets[1])
	if f := trafficStatsOf(nets[0], nets[1]); f.Reconnects != 1 {
		t.Errorf("after a cut: %+v", f)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = nets[0].Call(ctx, nets[1].self, blockTextMessage(""), nil)
	if err := nets[0].Call(t.Context(), cluster.PeerID{1}, blockTextMessage(""), nil); err == nil {
		t.Fatal("a stranger answered")
	}
	if f := nets[0].TrafficStats()[0]; f.Unanswered != 1 || f.Blocks.Count() != 0 {
		t.Errorf("a peer that does not answer: %+v", f)
	}

	nets[0].counters.forgetDisallowed(func(id cluster.PeerID) bool { return id != cluster.PeerID{1} })
	if all := nets[0].TrafficStats(); len(all) != 1 || all[0].Blocks.Count() != 1 || all[0].Unanswered != 0 {
		t.Errorf("after the stranger is no member: %+v", all)
	}
}

func TestRelayedTrafficIsCounted(t *testing.T) {
	all := newUndialableGroup(t, 3)
	all[2].Serve(wire.KindAdmin, wire.KindAdmin, emptyHandler)
	runNets(t, all...)
	awaitLink(t, all[1], all[0])
	awaitLink(t, all[2], all[0])
	mustCall(t, all[1], all[2])
	for _, f := range []TrafficStats{trafficStatsOf(all[1], all[2]), trafficStatsOf(all[2], all[1])} {
		if f.Relayed == 0 || f.Relayed > f.Sent+f.Received {
			t.Errorf("%+v", f)
		}
	}
	if f := trafficStatsOf(all[1], all[0]); f.Relayed != 0 || f.Sent == 0 {
		t.Errorf("a direct link: %+v", f)
	}
}
