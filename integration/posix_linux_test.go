package integration

import (
	"os"
	"testing"

	"dfs/fs/fstest"
	"dfs/integration/harness"
)

// On a cluster's mount, system calls behave as POSIX and the Linux manual say. Random operations, alternating between
// two mounts, have the same effect as on byte arrays.
func TestClusterMountsFollowPosix(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	mkdir := func(dir string) {
		if err := os.Mkdir(c.Peer(1).Path(dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Run("cases", func(t *testing.T) {
		mkdir("cases")
		fstest.RunDir(t, "mount", c.Peer(2).Path("cases"))
	})
	t.Run("random operations on two mounts", func(t *testing.T) {
		ops := 20_000
		if harness.Soak() {
			ops = 1_000_000
		}
		mkdir("random")
		fstest.RunRandom(t, ops, c.Peer(1).Path("random"), c.Peer(2).Path("random"))
	})
}
