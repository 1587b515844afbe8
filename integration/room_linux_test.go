package integration

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

// TestRoomOfTinyFiles measures what a file of 100 bytes takes over three peers, with all its copies and metadata.
// docs/performance.md has its figures.
func TestRoomOfTinyFiles(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 3, harness.Options{})
	made := 0
	// measure creates n files. It returns the bytes of some directories when all daemons have ended, which writes the
	// tables of the state.
	measure := func(n int) map[string]int64 {
		dir := fmt.Sprint(made)
		must(t, os.Mkdir(c.Peer(1).Path(dir), 0o755))
		for range n {
			made++
			path := c.Peer(1).Path(dir, fmt.Sprintf("file-%d", made))
			must(t, os.WriteFile(path, content(uint64(made), 100), 0o644))
		}
		sizes := map[string]int64{}
		for _, p := range c.Peers() {
			p.Terminate()
			for _, part := range []string{"blocks", "state", "log"} {
				sizes[part] += taken(t, filepath.Join(p.Data, part))
			}
		}
		c.RestartAll()
		return sizes
	}
	const files = 20_000
	before, after := measure(1000), measure(files)
	t.Logf("before: %v; after: %v", before, after)
	blocks, state := (after["blocks"]-before["blocks"])/files, (after["state"]-before["state"])/files
	t.Logf("a file of 100 bytes takes %d bytes in blocks and %d in the state", blocks, state)
	if blocks+state > 600 {
		t.Error("that is more than 600 bytes")
	}
}

// taken returns the disk space of all files below dir.
func taken(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if os.IsNotExist(err) {
			return nil // compacted meanwhile
		}
		if err == nil {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}
