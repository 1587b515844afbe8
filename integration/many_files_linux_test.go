package integration

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// One machine creates five million files. Then two more join, all are killed, and the first one stays away. Every
// file is still counted, and a sample of them is read. DFS_FILES sets another number.
func TestManyFilesSurviveJoinsKillsAndPeerLoss(t *testing.T) {
	if !harness.Soak() { // long runs report their times
		harness.Parallel(t)
	}
	const perDir, writers = 1000, 2
	files := harness.SizeByTier(4000, 5_000_000)
	if text := os.Getenv("DFS_FILES"); text != "" {
		var err error
		files, err = strconv.Atoi(text)
		must(t, err)
	}

	dirs := files / perDir
	fileName := func(i int) string { return fmt.Sprintf("d%d/d%d/file-%d", i/perDir%writers, i/perDir, i) }
	fileContent := func(i int) []byte {
		if i%100 == 0 {
			return seededBytes(uint64(i), 1000) // too large for the metadata
		}
		return seededBytes(uint64(i), 100)
	}

	c := harness.Start(t, 1, harness.Options{})
	timeStep := func(label string, run func()) {
		start := time.Now()
		run()
		if t.Failed() {
			t.FailNow()
		}
		t.Logf("%s: %v", label, time.Since(start).Round(time.Second))
	}

	verifyFiles := func(p *harness.Peer) {
		var got admin.Sizes
		if code := p.CtlJSON(&got, "du", p.Path()); code != 0 || got.Files != int64(dirs*perDir) {
			t.Fatalf("du ends with %d and counts %d files, want %d", code, got.Files, dirs*perDir)
		}
		rng := rand.New(rand.NewPCG(1, 2))
		for range harness.SizeByTier(1000, 20_000) {
			i := rng.IntN(dirs * perDir)
			if got, err := os.ReadFile(p.Path(fileName(i))); err != nil || !bytes.Equal(got, fileContent(i)) {
				t.Fatalf("%s has other bytes (%v)", fileName(i), err)
			}
		}
	}

	timeStep("create", func() {
		var wg sync.WaitGroup
		for w := range writers {
			wg.Go(func() {
				var err error
				for d := w; d < dirs && err == nil; d += writers {
					err = os.MkdirAll(filepath.Dir(c.Peer(1).Path(fileName(d*perDir))), 0o755)
					for i := d * perDir; i < (d+1)*perDir && err == nil; i++ {
						err = os.WriteFile(c.Peer(1).Path(fileName(i)), fileContent(i), 0o644)
					}
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	})
	timeStep("two peers join", func() { c.Add(); c.Add(); c.WaitHealthy() })
	timeStep("check on a new peer", func() { verifyFiles(c.Peer(3)) })
	timeStep("restart after kill -9", func() { c.KillAll(); c.RestartAll(); c.WaitHealthy() })
	timeStep("check without the first peer", func() { c.Peer(1).Kill(); verifyFiles(c.Peer(2)) })
}
