package peer

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/progress"
	"dfs/net/wire"
)

// throttledRecorder is an Options.Record that slows its peer's reading to 256 KiB/s, until it is released.
type throttledRecorder struct{ released atomic.Bool }

func (r *throttledRecorder) Write(p []byte) (int, error) {
	if !r.released.Load() {
		<-time.After(time.Duration(len(p)) * time.Second / (256 << 10))
	}
	return len(p), nil
}

func TestCallOutlastsTimeoutWhileBytesFlow(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const limit = 2 * time.Second
		large := blobMessage{make([]byte, 1<<20)} // takes twice the limit
		var network memnet.Network
		nets := newGroup(t, 2, func(_ int, opts *Options) {
			opts.Network = network.Add(memnet.Link{Rate: 2e6})
			opts.CallTimeout = limit
		})
		nets[1].Serve(wire.KindBlock, wire.KindBlock,
			func(context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage) (wire.Message, error) {
				return large, nil
			})
		runNets(t, nets...)

		if err := nets[0].Call(t.Context(), nets[1].self, large, nil); err != nil {
			t.Error(err)
		}
	})
}

func TestProgressOfAHandlerReachesItsCaller(t *testing.T) {
	nets := newGroup(t, 2, nil)
	nets[1].Serve(wire.KindAdmin, wire.KindAdmin,
		func(ctx context.Context, _ cluster.PeerID, _ wire.Kind, _ wire.UndecodedMessage) (wire.Message, error) {
			progress.Report(ctx)
			return nil, nil
		})
	runNets(t, nets...)

	var reports atomic.Int32
	err := nets[0].Call(progress.Observe(t.Context(), func() { reports.Add(1) }), nets[1].self, adminRequest, nil)
	if err != nil || reports.Load() != 1 {
		t.Errorf("%d reports, %v", reports.Load(), err)
	}
}

// Calls are given up in the middle of their payloads, whose memory is then reused. The connections stay, and carry
// only the original bytes.
func TestCancelledPayloadKeepsItsConnection(t *testing.T) {
	const calls = 3 * bulkConns // more than the system buffers
	recorder := &throttledRecorder{}
	nets := newGroup(t, 2, func(_ int, opts *Options) { opts.Record = recorder })

	var arrived atomic.Int32
	nets[1].Serve(wire.KindBlock, wire.KindBlock,
		func(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage) (wire.Message, error) {
			arrived.Add(1)
			if bytes.IndexByte(body.Payload, 0) >= 0 {
				t.Error("a payload was read after its call had returned")
			}
			return nil, nil
		})
	runNets(t, nets...)

	var conns []*conn
	for _, slot := range nets[0].link(nets[1].self).bulkSlots() {
		eventually(t, "a bulk connection opens", func() bool { return slot.peek() != nil })
		conns = append(conns, slot.peek())
	}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, calls)
	for range calls {
		go func() {
			payload := bytes.Repeat([]byte{1}, 4<<20)
			err := nets[0].Call(ctx, nets[1].self, blobMessage{payload}, nil)
			clear(payload)
			done <- err
		}()
	}
	eventually(t, "the link is full", nets[0].isCongested)

	cancel()
	for range calls {
		if err := <-done; !errors.Is(err, fault.Canceled) {
			t.Error(err)
		}
	}

	recorder.released.Store(true)
	for _, c := range conns {
		if answer := c.roundTrip(t.Context(), blobMessage{[]byte{1}}, time.Now().Add(waitTimeout)); answer.err != nil {
			t.Fatal(answer.err)
		}
	}
	eventually(t, "the begun frames arrive", func() bool { return arrived.Load() > bulkConns })
}
