package pool

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/fault"
)

// Large puts to the only peers with room succeed however thin the link is, also behind each other. If nothing moves,
// they end.
func TestPutsOverThinLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(3, 1)
		r.stores[0].set(fails("put", fault.NoSpace))
		const each = 40 * time.Second // 4 MiB at 100 KiB/s
		for _, s := range r.stores[1:] {
			line := make(chan struct{}, 1)
			s.set(func(ctx context.Context, _ string) error {
				select {
				case line <- struct{}{}:
					defer func() { <-line }()
				case <-ctx.Done():
					return ctx.Err()
				}
				return takes("put", each)(ctx, "put")
			})
		}
		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() {
				data := blocks(blockstore.MaxBlocks, uint64(i))
				if _, err := r.Write(t.Context(), data, blockstore.Note{}, placement.Layout{}); err != nil {
					t.Errorf("write %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		for _, s := range r.stores[1:] {
			s.set(hangs("put"))
		}
		began := time.Now()
		_, err := r.Write(t.Context(), blocks(blockstore.MaxBlocks, 9), blockstore.Note{}, placement.Layout{})
		if took := time.Since(began); fault.KindOf(err) != fault.Unreachable || took > 3*time.Minute {
			t.Errorf("%v after %v", err, took)
		}
	})
}
