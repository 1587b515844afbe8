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
	dir, left := t.TempDir(), t.TempDir()
	opts := Options{SegmentBytes: 1 << 17}
	s := openStore(t, dir, opts)
	m := storetest.NewModel()
	for range 200 {
		m.Step(t, rng, s, 20)
	}

	must(t, os.CopyFS(left, os.DirFS(dir)))
	found := openStore(t, left, opts)
	m.Check(t, found)
	if found.Usage().Live != s.Usage().Live {
		t.Fatalf("usage %+v, was %+v", found.Usage(), s.Usage())
	}

	for range 50 {
		m.Step(t, rng, found, 20)
	}
	m.Check(t, found)
}
