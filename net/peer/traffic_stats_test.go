package peer

import (
	"context"
	"errors"
	"strings"
	"testing"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// blocks is a request for blocks with one string.
type blocks string

func (m blocks) Kind() wire.Kind        { return wire.KindBlock }
func (m blocks) Append(b []byte) []byte { return append(b, m...) }
func (m blocks) Decode([]byte) error    { return nil }

// figuresOf returns what from has counted for to.
func figuresOf(from, to *Net) (f TrafficStats) {
	for _, f := range from.TrafficStats() {
		if f.Peer == to.self {
			return f
		}
	}
	return f
}

func TestTrafficBetweenPeersIsCounted(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin, empty)
	nets[1].Serve(wire.KindBlock, wire.KindBlock, empty)
	run(t, nets...)
	mustCall(t, nets[0], nets[1])

	const size = 100_000
	if err := nets[0].Call(t.Context(), nets[1].self, blocks(strings.Repeat("x", size)), nil); err != nil {
		t.Fatal(err)
	}
	if f := figuresOf(nets[0], nets[1]); f.Sent < size || f.Sent > 2*size || f.Received == 0 || f.Received > size ||
		f.Relayed != 0 || f.Reconnects != 0 || f.Blocks.Count() != 1 || f.Unanswered != 0 {
		t.Errorf("the asking side: %+v", f)
	}
	if f := figuresOf(nets[1], nets[0]); f.Received < size || f.Received > 2*size || f.Blocks.Count() != 0 {
		t.Errorf("the answering side: %+v", f)
	}

	nets[0].findLink(nets[1].self).control.closeConn(errors.New("the test cuts it"))
	mustCall(t, nets[0], nets[1])
	if f := figuresOf(nets[0], nets[1]); f.Reconnects != 1 {
		t.Errorf("after a cut: %+v", f)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = nets[0].Call(ctx, nets[1].self, blocks(""), nil)
	if err := nets[0].Call(t.Context(), cluster.PeerID{1}, blocks(""), nil); err == nil {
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
	all := newClosedGroup(t, 3)
	all[2].Serve(wire.KindAdmin, wire.KindAdmin, empty)
	run(t, all...)
	awaitLink(t, all[1], all[0])
	awaitLink(t, all[2], all[0])
	mustCall(t, all[1], all[2])
	for _, f := range []TrafficStats{figuresOf(all[1], all[2]), figuresOf(all[2], all[1])} {
		if f.Relayed == 0 || f.Relayed > f.Sent+f.Received {
			t.Errorf("%+v", f)
		}
	}
	if f := figuresOf(all[1], all[0]); f.Relayed != 0 || f.Sent == 0 {
		t.Errorf("a direct link: %+v", f)
	}
}
