package segment

import (
	"os"
	"testing"

	"dfs/blockstore/storetest"
)

// A killed process loses no changes, synced or not, because the page cache has them. The test copies the directory of
// an open store, which is what a killed process leaves.
func TestKillLosesNoUnsyncedChange(t *testing.T) {
	rng := storetest.Rand(t)
	dir, killedDir := t.TempDir(), t.TempDir()
	opts := Options{SegmentBytes: 1 << 17}
	s := openStore(t, dir, opts)
	model := storetest.NewModel()
	for range 200 {
		model.Step(t, rng, s, 20)
	}

	must(t, os.CopyFS(killedDir, os.DirFS(dir)))
	reopened := openStore(t, killedDir, opts)
	model.Check(t, reopened)
	if reopened.Usage().Live != s.Usage().Live {
		t.Fatalf("usage %+v, was %+v", reopened.Usage(), s.Usage())
	}

	for range 50 {
		model.Step(t, rng, reopened, 20)
	}
	model.Check(t, reopened)
}
