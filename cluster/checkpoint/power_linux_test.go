package checkpoint

import (
	"path/filepath"
	"testing"

	"dfs/blockstore/disk/disktest"
)

func TestPowerCutLeavesAWholeCheckpoint(t *testing.T) {
	m := disktest.Attach(t, t.TempDir())
	write := func(index uint64) {
		dir := filepath.Join(m.Root(), "checkpoint")
		must(t, writeTemp(dir, Header{Owner: "peer", Index: index}, nil, chunkSource("a name"), unlimitedRoom))
		must(t, commitTemp(dir))
	}

	write(1)
	m.CutEverywhere(func() { write(2) }, func(left string, done bool) {
		if head, err := Verify(Path(filepath.Join(left, "checkpoint")), nil); err != nil || (done && head.Index != 2) {
			t.Fatalf("%+v, %v; done: %v", head, err, done)
		}
	})
}
