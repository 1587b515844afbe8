package segment

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/storetest"
	"dfs/net/clock/clocktest"
)

func TestExamineReadsEachByteOnce(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	bytesReadFromDisk := func() int64 {
		var u unix.Rusage
		must(t, unix.Getrusage(unix.RUSAGE_THREAD, &u))
		return int64(u.Inblock) * 512
	}

	for _, blocks := range []int{400, 6000} {
		s := openStore(t, t.TempDir(), Options{})
		var ids []blockstore.ID
		for n := range 48000 / blocks {
			extent := storetest.Sealed(uint64(n+1), blocks)
			must(t, s.Put(ctx, extent))
			ids = append(ids, extent.ID)
		}
		must(t, s.endActive())

		before := bytesReadFromDisk()
		for _, id := range ids {
			if result, err := s.Examine(ctx, id); err != nil || len(result.Bad) > 0 {
				t.Fatal(result, err)
			}
		}
		share := float64(bytesReadFromDisk()-before) / float64(s.Usage().Live)
		t.Logf("extents of %d blocks: %.3f bytes for each byte", blocks, share)
		if share > 1.05 {
			t.Fail()
		}
	}
}

func TestOpenAfterPowerCutOfIdleStoreReadsLittle(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const extents = 600
		dir := t.TempDir()
		afterCut := t.TempDir()
		memDisk := disktest.NewMemory()
		s := openStore(t, dir, Options{Disk: memDisk})
		runCtx, stop := context.WithCancel(ctx)
		var wg sync.WaitGroup
		wg.Go(func() { s.Run(runCtx) })

		for n := range uint64(extents) {
			must(t, s.Put(ctx, storetest.Extent(n+1, 16)))
		}

		time.Sleep(3 * persistCheckInterval)
		stop()
		wg.Wait()
		must(t, os.CopyFS(afterCut, os.DirFS(dir)))
		must(t, os.WriteFile(filepath.Join(afterCut, "index", "BOOT"), []byte("an earlier boot"), 0o600))
		must(t, s.Close())

		reads := 0
		reopened := openStore(t, afterCut, Options{Disk: disktest.Faulty(memDisk, func(op disktest.Op, _ string) error {
			if op == disktest.Read {
				reads++
			}
			return nil
		})})
		if live := reopened.Usage().Live; reads > extents/50 || live != extents*16*blockstore.Size {
			t.Errorf("%d reads, %d bytes", reads, live)
		}
	})
}
