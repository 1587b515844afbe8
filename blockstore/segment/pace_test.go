package segment

import (
	"bytes"
	"cmp"
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/storetest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// writebackDisk writes the ranges of StartWriteback in order, on a fake clock.
type writebackDisk struct {
	disk.Disk
	rate            time.Duration // bytes a second
	contentionDelay time.Duration // each range first waits so long for other programs
	writebackErr    error         // of AwaitWriteback
	dirErr          error         // of a sync of the directory

	busyUntil    time.Time
	doneAt       map[int64]time.Time // by offset
	longestQueue time.Duration       // the longest wait of a range
	head         int64
	seeks        int
	syncCount    atomic.Int32
}

type writebackFile struct {
	disk.File
	owner *writebackDisk
}

func openOnWritebackDisk(t *testing.T, d *writebackDisk, opts Options) *Store {
	d.Disk = disktest.NewMemory()
	d.doneAt = map[int64]time.Time{}
	opts.Disk = d
	opts.KV = mem.New()
	return openStore(t, "", opts)
}

func (d *writebackDisk) Open(name string, create bool) (disk.File, error) {
	f, err := d.Disk.Open(name, create)
	return writebackFile{f, d}, err
}

func (d *writebackDisk) Sync() error { return cmp.Or(d.dirErr, d.Disk.Sync()) }

func (writebackFile) ReadAhead(_, _ int64) {}
func (writebackFile) DropPages(_, _ int64) {}

func (f writebackFile) StartWriteback(off, n int64) {
	d := f.owner
	wait := max(time.Until(d.busyUntil), d.contentionDelay) + time.Duration(n)*time.Second/d.rate
	d.busyUntil = time.Now().Add(wait)
	d.longestQueue = max(d.longestQueue, wait)
	if off != d.head {
		d.seeks++
	}
	d.doneAt[off] = d.busyUntil
	d.head = off + n
}

func (f writebackFile) AwaitWriteback(off, _ int64) error {
	<-time.After(time.Until(f.owner.doneAt[off]))
	return f.owner.writebackErr
}

func (f writebackFile) Sync() error {
	f.owner.syncCount.Add(1)
	<-time.After(30 * time.Millisecond)
	return f.File.Sync()
}

// measurePutRate puts and verifies four extents of 4 MiB, and returns the bytes a second.
func measurePutRate(t *testing.T, s *Store) float64 {
	start := time.Now()
	for range 4 {
		extent := storetest.Extent(s.Mark()+1, blockstore.MaxBlocks)
		must(t, s.Put(ctx, extent))
		got := make([]byte, len(extent.Data))
		must(t, s.Get(ctx, blockstore.Span{Extent: extent.ID, Count: blockstore.MaxBlocks}, got))
		if !bytes.Equal(got, extent.Data) {
			t.Fatal("the extent has other bytes")
		}
	}
	return 16 << 20 / time.Since(start).Seconds()
}

func TestBulkPutsKeepTheQueueShortAndTheDiskBusy(t *testing.T) {
	for _, rate := range []time.Duration{12e6, 150e6} {
		clocktest.Run(t, func(t *testing.T) {
			d := &writebackDisk{rate: rate}
			s := openOnWritebackDisk(t, d, Options{})

			measurePutRate(t, s)
			d.longestQueue = 0
			if got := measurePutRate(t, s); got < 0.9*float64(rate) || d.longestQueue > 3*sliceTime || d.seeks > 0 {
				t.Errorf("%.0f of %d bytes a second, a queue of %v, %d seeks", got, rate, d.longestQueue, d.seeks)
			}
		})
	}
}

func TestWritebackSlicesGrowOnContendedDisk(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		s := openOnWritebackDisk(t, &writebackDisk{rate: 150e6, contentionDelay: 200 * time.Millisecond}, Options{})
		measurePutRate(t, s)
		if got := measurePutRate(t, s); s.pacer.sliceBytes < 2*sliceFirst {
			t.Errorf("%.0f bytes a second with slices of %d", got, s.pacer.sliceBytes)
		}
	})
}

func TestWritebackErrorMakesStoreReadOnly(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		s := openOnWritebackDisk(t, &writebackDisk{rate: 150e6, writebackErr: syscall.EIO}, Options{})
		putErr := s.Put(ctx, storetest.Extent(1, blockstore.MaxBlocks))
		if syncErr := s.Sync(ctx); fault.KindOf(putErr) != fault.ReadOnly || fault.KindOf(syncErr) != fault.ReadOnly {
			t.Errorf("put: %v, sync: %v", putErr, syncErr)
		}
	})
}

// Background work adds no syncs to a stream, and still every record is synced after about a second.
func TestBackgroundWorkAddsNoSyncsToPutStream(t *testing.T) {
	for segment, maxSyncs := range map[int64]int32{2 << 20: 7, 64 << 20: 6} {
		clocktest.Run(t, func(t *testing.T) {
			d := &writebackDisk{rate: 150e6}
			s := openOnWritebackDisk(t, d, Options{SegmentBytes: segment})
			d.syncCount.Store(0)
			runCtx, stop := context.WithCancel(ctx)
			defer func() { stop(); <-time.After(time.Second) }()
			go s.Run(runCtx)
			go func() {
				for runCtx.Err() == nil {
					mark := s.Mark()
					if s.SyncDeferred(runCtx) == nil && s.SyncedThrough() < mark {
						t.Error("SyncPatiently returned before the sync")
					}
					<-time.After(250 * time.Millisecond)
				}
			}()

			for n := range uint64(50) {
				must(t, s.Put(ctx, storetest.Extent(n+1, 512)))
				if unsynced := s.Mark() - s.SyncedThrough(); unsynced > 11 {
					t.Errorf("%d records are unsynced", unsynced)
				}
				<-time.After(100 * time.Millisecond)
			}
			if n := d.syncCount.Load(); n > maxSyncs {
				t.Errorf("%d syncs with segments of %d bytes, want %d", n, segment, maxSyncs)
			}
		})
	}
}

// The sync at the end of a segment answers fsyncs. So its extents are safe even if the next segment never begins.
func TestFullSegmentIsDurableBeforeNextBegins(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := &writebackDisk{rate: 150e6}
		s := openOnWritebackDisk(t, d, Options{SegmentBytes: 1 << 20})
		first := storetest.Extent(1, 2048)
		must(t, s.Put(ctx, first))

		d.dirErr = syscall.EIO
		if s.Put(ctx, storetest.Extent(2, 2048)) == nil {
			t.Fatal("the next segment has begun")
		}
		if live, err := s.DurableBlocks(ctx, first.ID); err != nil || len(live) == 0 {
			t.Errorf("the safe blocks are %v (%v)", live, err)
		}
	})
}
