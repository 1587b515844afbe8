package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
)

// repeatInBackground calls step in the background until it fails, or until stop is called.
func repeatInBackground(t *testing.T, step func() error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := step(); err != nil {
				t.Error(err)
				return
			}
			sleep(2 * time.Millisecond)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// A mount keeps showing a file that it has synced while another mount recalls the file. Both also change names in one
// directory, so the log entry of a commit often waits for a notify.
func TestSyncedFileStaysWholeDuringItsRecall(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	var workers sync.WaitGroup
	defer workers.Wait()
	for worker := range 4 {
		workers.Go(func() {
			for round := 0; round < harness.SizeByTier(8, 200) && !t.Failed(); round++ {
				syncAndReadTogether(t, c.Peers(), fmt.Sprint(worker, "-", round))
			}
		})
	}
}

// syncAndReadTogether makes two peers sync new files in a new directory, and read them on both mounts.
func syncAndReadTogether(t *testing.T, peers []*harness.Peer, dir string) {
	if err := os.Mkdir(peers[0].Path(dir), 0o755); err != nil {
		t.Error(err)
		return
	}
	want := seededBytes(1, 300)
	checkContent := func(path string) {
		for range 5 {
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s has %d of %d bytes: %v", path, len(got), len(want), err)
			}
			sleep(2 * time.Millisecond)
		}
	}

	var wg sync.WaitGroup
	for k, p := range peers {
		defer repeatInBackground(t, func() error { _, err := os.ReadDir(p.Path(dir)); return err })()
		wg.Go(func() {
			for i := range 4 {
				name := fmt.Sprint(k, "-", i)
				f, err := os.Create(p.Path(dir, name))
				if err == nil {
					_, err = f.Write(want)
					err = errors.Join(err, f.Sync(), f.Close())
				}
				if err != nil {
					t.Error(err)
					return
				}
				for _, q := range peers {
					wg.Go(func() { checkContent(q.Path(dir, name)) })
				}
			}
		})
	}
	wg.Wait()
}
