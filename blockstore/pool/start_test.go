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

func (caller *inProcessCaller) Call(ctx context.Context, _ cluster.PeerID, req, reply wire.Message) error {
	body := wire.UndecodedMessage{Fields: req.Append(nil)}
	if b, ok := req.(wire.BulkMessage); ok {
		for _, p := range b.Payload() {
			body.Payload = append(body.Payload, p...)
		}
	}
	answer, err := caller.Handler(ctx, cluster.PeerID{1}, req.Kind(), body)
	if err != nil {
		return err
	}
	return wire.UndecodedMessage{Fields: answer.Append(nil)}.DecodeInto(reply)
}

// RestartedSince detects a store that was restarted between a put and a sync, though the sync succeeds.
func TestRestartedStoreIsDetected(t *testing.T) {
	link := &inProcessCaller{remote.Handler(mem.New())}
	var pool *Pool
	id := cluster.PeerID{2}
	store := remote.New(link, id, remote.Options{OnStart: func(start uint64) { pool.RecordStart(id, start) }})
	view := cluster.NewView(cluster.PeerID{1}, 1, []cluster.Peer{{Member: cluster.Member{ID: id, Capacity: 1 << 30}}})
	pool = New(Options{
		Self:  cluster.PeerID{1},
		View:  func() cluster.View { return view },
		Store: func(cluster.PeerID) blockstore.Store { return store },
	})

	for i, c := range []struct{ restartBefore, restartBetween bool }{
		{false, false},
		{false, true},
		{false, false},
		{true, false},
		{false, false},
	} {
		restartIf := func(condition bool) {
			if condition {
				link.Handler = remote.Handler(mem.New())
			}
		}

		restartIf(c.restartBefore)
		mark := pool.RestartMark()
		if _, err := pool.Write(t.Context(), randomBlocks(3, 1), blockstore.ExtentOwner{},
			placement.Layout{}); err != nil {
			t.Fatal(err)
		}

		restartIf(c.restartBetween)
		if err := pool.Sync(t.Context(), []cluster.PeerID{id}); err != nil {
			t.Fatal(err)
		}
		// The replies do not show whether the restart came before or after the put.
		if restarted := pool.RestartedSince(id, mark); restarted != (c.restartBefore || c.restartBetween) {
			t.Errorf("round %d: started anew is %v", i, restarted)
		}
	}
}
