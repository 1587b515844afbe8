package pool

import (
	"bytes"
	"sync/atomic"
	"syscall"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/blockstore/segment"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// TestWritesSurviveDiskFaultsOnOneOfThreePeers fails each disk call of one peer's store in turn, once or from then on:
// with I/O errors, a full disk, short writes and syncs that lose bytes. Writes and syncs must succeed through the other
// peers. Synced extents must be readable, even after that peer's process was killed too. In the short tier, the kinds
// of faults take turns.
func TestWritesSurviveDiskFaultsOnOneOfThreePeers(t *testing.T) {
	first := int64(0)
	stride := testenv.ByTier[int64](4, 1, 1)
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
		for _, permanent := range []bool{false, true} {
			calls := runWithDiskFault(t, 1<<30, errno, false) // without any fault
			if calls < 40 {
				t.Errorf("only %d calls", calls)
			}
			first = (first + 1) % stride
			for n := first; n < calls; n += stride {
				runWithDiskFault(t, n+1, errno, permanent)
				if t.Failed() {
					t.Fatalf("%v at call %d, for good: %v", errno, n+1, permanent)
				}
			}
		}
	}
}

// runWithDiskFault fails disk call number failAt and returns how many calls were made.
func runWithDiskFault(t *testing.T, failAt int64, errno error, permanent bool) int64 {
	t.Helper()
	var calls atomic.Int64
	var armed atomic.Bool
	memory := disktest.NewMemory()
	faultyDisk := disktest.Faulty(memory, func(disktest.Op, string) error {
		if !armed.Load() {
			return nil
		}
		if n := calls.Add(1); n == failAt || (permanent && n > failAt) {
			return errno
		}
		return nil
	})

	stores := map[cluster.PeerID]blockstore.Store{}
	fx := newFixture(3, 1, func(opts *Options) {
		opts.Store = func(id cluster.PeerID) blockstore.Store { return stores[id] }
	})
	openStore := func(d disk.Disk, index *mem.Store) *segment.Store {
		s, err := segment.Open("", segment.Options{Disk: d, KV: index, SegmentBytes: 32 << 10})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}

	index := mem.New()
	stores[fx.ids[0]] = openStore(faultyDisk, index)
	stores[fx.ids[1]] = openStore(disktest.NewMemory(), mem.New())
	stores[fx.ids[2]] = openStore(disktest.NewMemory(), mem.New())
	armed.Store(true)

	type writtenData struct {
		data   []byte
		pieces []WrittenExtent
	}
	var writes []writtenData
	for i := range 25 {
		data := randomBlocks(1+i%20, uint64(i))
		pieces, err := fx.Write(t.Context(), data, blockstore.ExtentOwner{}, placement.Layout{Copies: 3})
		if err != nil {
			t.Errorf("write %d: %v", i, err)
			return 0
		}

		var locations []placement.ExtentLocation
		for _, p := range pieces {
			locations = append(locations, p.Location)
		}
		if _, err := fx.SyncLocations(t.Context(), locations); err != nil {
			t.Errorf("sync %d: %v", i, err)
			return 0
		}
		writes = append(writes, writtenData{data, pieces})
	}

	callsMade := calls.Load()
	armed.Store(false)
	memory.Crash(nil)
	stores[fx.ids[0]] = openStore(faultyDisk, index)
	for i, w := range writes {
		if got := fx.readAll(t, w.pieces); !bytes.Equal(got, w.data) {
			t.Errorf("write %d has other bytes", i)
		}
	}
	return callsMade
}
