package node

import (
	"path/filepath"
	"testing"

	"dfs/fs/meta"
)

func TestFullAndFreedDiskRaiseEvents(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"), func(c *Config) { c.Capacity = 8 << 20 })
		a.writeFile("f", testBlocks(10<<10))
		a.waitUntil("it says that it is full", func() bool { return a.countEvents("disk", "is full") == 1 })
		_, err := a.store.Apply(t.Context(), meta.Unlink{Dir: meta.Root, Name: "f"})
		must(t, err)
		a.waitUntil("it says that it has room", func() bool { return a.countEvents("disk", "has room again") == 1 })
	})
}
