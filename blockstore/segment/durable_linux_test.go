package segment

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
)

func TestOpenAndCompactionSurvivePowerCut(t *testing.T) {
	machine := disktest.Attach(t, t.TempDir())
	s := openStore(t, machine.Root(), Options{KV: mem.New()})
	machine.MustBeDurable()
	old := storetest.Extent(1, 100)
	must(t, s.Put(ctx, old))
	must(t, s.Close())

	machine.RewriteUnsynced()
	s = openStore(t, machine.Root(), Options{KV: mem.New(), SegmentBytes: 64 << 10})
	machine.MustBeDurable()
	for i := range uint64(2) {
		must(t, s.Put(ctx, storetest.Extent(2+i, 40)))
	}

	must(t, s.Delete(ctx, blockstore.Span{Extent: old.ID, Count: 100}))
	if compacted, err := s.Compact(ctx); !compacted || err != nil {
		t.Fatalf("no compaction: %v", err)
	}
	machine.MustBeDurable()
}
