package pool

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
)

// A read waits for the only replica while its peer answers pings, or is known to be slow. It does not wait for ever.
func TestReadWaitsForASlowPeer(t *testing.T) {
	for name, change := range map[string]func(*Options){
		"answers": func(opts *Options) { opts.Answers = func(cluster.PeerID) bool { return true } },
		"slow":    func(opts *Options) { opts.Delay = func(cluster.PeerID) time.Duration { return 2 * latency.Usual } },
	} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newFixture(3, 1)
			change(&fx.opts)
			piece, _ := putExtentOn(t, fx, 1)
			fx.stores[1].setHook(delayOp("get", time.Minute))
			if err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 4096)); err != nil {
				t.Errorf("%s: %v", name, err)
			}

			fx.stores[1].setHook(hangOp("get"))
			start := time.Now()
			err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 4096))
			if took := time.Since(start); !errors.Is(err, fault.Unreachable) || took > 5*time.Minute {
				t.Errorf("%s: %v after %v", name, err, took)
			}
		})
	}
}

// Slow peers get all their replicas, and sync them.
func TestWriteWaitsForSlowPeers(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1)
		fx.opts.Delay = func(cluster.PeerID) time.Duration { return time.Second }
		for _, s := range fx.stores[1:] {
			s.setHook(func(ctx context.Context, op string) error {
				if _, ok := ctx.Deadline(); !ok {
					t.Errorf("a %s without a deadline gets the short one of the transport", op)
				}
				return delayOp(op, 40*time.Second)(ctx, op)
			})
		}

		pieces, err := fx.Write(t.Context(), randomBlocks(2048, 1), blockstore.ExtentOwner{},
			placement.Layout{Copies: 3})
		if err != nil || pieces[0].Degraded {
			t.Fatalf("%+v, %v", pieces, err)
		}
		if err := errors.Join(fx.SyncEach(t.Context(), fx.ids)...); err != nil {
			t.Error(err)
		}
	})
}

// A get that hangs may last for minutes while its peer answers pings. So if the read has no room for a second buffer
// at first, it must ask the next replica as soon as there is room.
func TestHedgeStartsOnceMemoryIsAvailable(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(3, 1)
		fx.opts.Answers = func(cluster.PeerID) bool { return true }
		piece, _ := putExtentOn(t, fx, 1, 2)
		fx.stores[1].setHook(hangOp("get"))
		if !fx.memoryBudget.TryAcquire(fx.opts.Bytes) {
			t.Fatal("the pool is not idle")
		}
		time.AfterFunc(time.Second/2, func() { fx.memoryBudget.Release(fx.opts.Bytes) })

		start := time.Now()
		err := fx.Read(t.Context(), piece.Span, piece.Location, make([]byte, 4096))
		if took := time.Since(start); err != nil || took < time.Second/2 || took > time.Second {
			t.Errorf("%v after %v", err, took)
		}
	})
}
