package segment

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

// The store takes as much as Room has promised: when it is empty, after deletes, and with a larger capacity.
func TestRoomCanBeFilled(t *testing.T) {
	const blocks, bytes = 100, 100 * blockstore.Size
	s := open(t, "", Options{Disk: disktest.NewMemory(), KV: mem.New(), Capacity: 4 << 20})
	var n uint64
	fill := func(when string, least int64) {
		t.Helper()
		room, err := s.Room()
		if ok(t, err); room < least {
			t.Fatalf("%s: there is room for %d bytes", when, room)
		}
		for room >= bytes {
			err := s.Put(ctx, storetest.Extent(n, blocks))
			if fault.KindOf(err) == fault.NoSpace {
				if did, _ := s.Compact(ctx); did {
					continue
				}
			}
			if err != nil {
				t.Fatalf("%s: %d promised bytes do not fit: %v", when, room, err)
			}
			room, n = room-bytes, n+1
		}
	}
	fill("empty", 3<<20)
	for i := uint64(0); i < n; i += 3 {
		ok(t, s.Delete(ctx, blockstore.Span{Extent: storetest.Extent(i, blocks).ID, Count: blocks}))
	}
	fill("after deletes", 1<<20)
	s.SetCapacity(8 << 20)
	fill("with a larger capacity", 3<<20)
}
