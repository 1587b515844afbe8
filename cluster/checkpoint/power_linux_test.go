package checkpoint

import (
	"path/filepath"
	"testing"

	"dfs/blockstore/disk/disktest"
)

func TestPowerCutLeavesAWholeCheckpoint(t *testing.T) {
	model := disktest.Attach(t, t.TempDir())
	writeCheckpoint := func(index uint64) {
		dir := filepath.Join(model.Root(), "checkpoint")
		must(t, writeTemp(dir, Header{Owner: "peer", Index: index}, nil, chunkSource("a name"), unlimitedRoom))
		must(t, commitTemp(dir))
	}

	writeCheckpoint(1)
	model.CutPowerAtEachSync(func() { writeCheckpoint(2) }, func(crashDir string, done bool) {
		if head, err := Verify(Path(filepath.Join(crashDir, "checkpoint")), nil); err != nil ||
			(done && head.Index != 2) {
			t.Fatalf("%+v, %v; done: %v", head, err, done)
		}
	})
}
