package pool

import (
	"context"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/blockstore/remote"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
)

// inProcessCaller is a caller that calls a handler in the same process.
type inProcessCaller struct{ peer.Handler }

func (n *inProcessCaller) Call(ctx context.Context, _ cluster.PeerID, req, reply wire.Message) error {
	body := wire.UndecodedMessage{Fields: req.Append(nil)}
	if b, ok := req.(wire.BulkMessage); ok {
		for _, p := range b.Payload() {
			body.Payload = append(body.Payload, p...)
		}
	}
	m, err := n.Handler(ctx, cluster.PeerID{1}, req.Kind(), body)
	if err != nil {
		return err
	}
	return wire.UndecodedMessage{Fields: m.Append(nil)}.DecodeInto(reply)
}

// RestartedSince detects a store that was restarted between a put and a sync, though the sync succeeds.
func TestRestartedStoreIsDetected(t *testing.T) {
	link := &inProcessCaller{remote.Handler(mem.New())}
	var p *Pool
	id := cluster.PeerID{2}
	store := remote.New(link, id, remote.Options{OnStart: func(start uint64) { p.RecordStart(id, start) }})
	v := cluster.NewView(cluster.PeerID{1}, 1, []cluster.Peer{{Member: cluster.Member{ID: id, Capacity: 1 << 30}}})
	p = New(Options{
		Self:  cluster.PeerID{1},
		View:  func() cluster.View { return v },
		Store: func(cluster.PeerID) blockstore.Store { return store },
	})

	for i, c := range []struct{ before, between bool }{
		{false, false},
		{false, true},
		{false, false},
		{true, false},
		{false, false},
	} {
		restart := func(yes bool) {
			if yes {
				link.Handler = remote.Handler(mem.New())
			}
		}

		restart(c.before)
		at := p.RestartMark()
		if _, err := p.Write(t.Context(), randomBlocks(3, 1), blockstore.ExtentOwner{},
			placement.Layout{}); err != nil {
			t.Fatal(err)
		}

		restart(c.between)
		if err := p.Sync(t.Context(), []cluster.PeerID{id}); err != nil {
			t.Fatal(err)
		}
		// the answers do not show which of the two it was
		if anew := p.RestartedSince(id, at); anew != (c.before || c.between) {
			t.Errorf("round %d: started anew is %v", i, anew)
		}
	}
}
