package node

import (
	"path/filepath"
	"testing"

	"dfs/fs/meta"
)

func TestAPeerThatFillsCausesAnEvent(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		a := up(t, filepath.Join(t.TempDir(), "a"), func(c *Config) { c.Capacity = 8 << 20 })
		a.write("f", content(10<<10))
		a.until("it says that it is full", func() bool { return a.told("disk", "is full") == 1 })
		_, err := a.store.Apply(t.Context(), meta.Unlink{Dir: meta.Root, Name: "f"})
		must(t, err)
		a.until("it says that it has room", func() bool { return a.told("disk", "has room again") == 1 })
	})
}
