package pool

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Each letter is a peer: it has room (r), reports that it is full (f), refuses although it reports room (x), is away
// (a), does not answer (s), or has a failed disk (d). Capitals are in a second zone.
func TestStrictWriteFailsIfFullPeersPreventCopies(t *testing.T) {
	for _, c := range []struct {
		peers  string
		layout placement.Layout
		copies int // 0: the drive is full
	}{
		{"rrf", placement.Layout{}, 2},
		{"rff", placement.Layout{}, 0},
		{"rxx", placement.Layout{}, 0},
		{"xxxxxxxrr", placement.Layout{}, 2},
		{"rff", placement.Layout{Copies: 1}, 1},
		{"rfa", placement.Layout{}, 1},
		{"rxs", placement.Layout{}, 1},
		{"xxa", placement.Layout{Copies: 1}, 0},
		{"rd", placement.Layout{}, 1},
		{"rr", placement.Layout{Copies: 3}, 2},
		{"rf", placement.Layout{Copies: 3}, 0},
		{"rfa", placement.Layout{Copies: 3}, 0},
		{"rrf", placement.Layout{Data: 2, Parity: 2}, 0},
		{"rrF", placement.Layout{}, 2},
		{"rrF", placement.Layout{Zones: 2}, 0},
		{"rrX", placement.Layout{Zones: 2}, 0},
		{"rrA", placement.Layout{Zones: 2}, 2},
	} {
		clocktest.Run(t, func(t *testing.T) {
			fx := newFixture(len(c.peers), 1)
			for i, letter := range c.peers {
				p := &fx.peers[i]
				if letter < 'a' {
					p.Zone = "second"
					letter = letter - 'A' + 'a'
				}
				switch letter {
				case 'f':
					p.Stored = p.Capacity
				case 'x':
					fx.stores[i].setHook(failOp("put", fault.NoSpace))
				case 'a':
					p.Seen = cluster.Dead
				case 's':
					fx.stores[i].setHook(hangOp("put"))
				case 'd':
					p.Stored = p.Capacity
					p.Trouble = "its block store has stopped"
				}
			}

			pieces, err := fx.WriteStrict(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, c.layout)
			if (c.copies == 0 && !errors.Is(err, fault.NoSpace)) ||
				(c.copies > 0 && (err != nil || len(pieces[0].Location.Peers) != c.copies)) {
				t.Errorf("%s with %v: %v, %v; want %d copies", c.peers, c.layout, pieces, err, c.copies)
			}
		})
	}
}

// Bytes that a report already contains still count as in flight for a moment. That does not make the drive full.
func TestDoubleCountedBytesDoNotRefuseWrite(t *testing.T) {
	fx := newFixture(2, 1)
	fx.peers[1].Capacity = 20 * blockstore.Size
	for range 2 {
		pieces, err := fx.WriteStrict(t.Context(), randomBlocks(10, 1), blockstore.ExtentOwner{}, placement.Layout{})
		if err != nil || pieces[0].Degraded {
			t.Fatal(pieces, err)
		}
		fx.peers[1].Stored += 10 * blockstore.Size
	}
}

func TestStrictWriteWaitsForCompaction(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		fx := newFixture(2, 1)
		compactedAt := time.Now().Add(3 * time.Second)
		fx.stores[1].setHook(func(context.Context, string) error {
			if time.Now().Before(compactedAt) {
				return fault.NoSpace
			}
			return nil
		})

		pieces, err := fx.WriteStrict(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{})
		if err != nil || pieces[0].Degraded || fx.stores[0].callCount("put") != 1 || fx.pendingDeleteCount() != 0 {
			t.Error(pieces, err, fx.stores[0].callCount("put"), fx.pendingDeleteCount())
		}
	})
}

// Until its first report, a peer seems to have only the capacity of its data directory. The report may arrive between
// any two calls of View.
func TestWriteAwaitsTheFirstReportOfASmallPeer(t *testing.T) {
	for unreportedViews := range int32(12) {
		clocktest.Run(t, func(t *testing.T) {
			fx := newFixture(2, 1)
			var viewCalls atomic.Int32
			realView := fx.opts.View
			fx.opts.View = func() cluster.View {
				v := realView()
				if viewCalls.Add(1) <= unreportedViews {
					p := v.Find(fx.ids[1])
					p.Capacity = 100
					p.Surveying = true
				}
				return v
			}

			pieces, err := fx.WriteStrict(t.Context(), randomBlocks(1, 1), blockstore.ExtentOwner{}, placement.Layout{})
			if err != nil || len(pieces[0].Location.Peers) != 2 {
				t.Errorf("with a report after %d looks: %v, %v", unreportedViews, pieces, err)
			}
		})
	}
}
