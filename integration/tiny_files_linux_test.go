package integration

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/badger"
	"dfs/cluster/identity"
	"dfs/integration/harness"
)

// TestTinyFilesStayWithinSpaceLimit measures what a file of 100 bytes takes over three peers, with all its copies and
// metadata. bench/DESIGN.md has its figures.
func TestTinyFilesStayWithinSpaceLimit(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	fileCount := 0

	// measure creates n files. It returns the bytes of some directories when all daemons have ended, which writes the
	// tables of the state.
	measure := func(n int) map[string]int64 {
		dir := fmt.Sprint(fileCount)
		must(t, os.Mkdir(c.Peer(1).Path(dir), 0o755))
		for range n {
			fileCount++
			path := c.Peer(1).Path(dir, fmt.Sprintf("file-%d", fileCount))
			must(t, os.WriteFile(path, seededBytes(uint64(fileCount), 100), 0o644))
		}

		sizes := map[string]int64{}
		for _, p := range c.Peers() {
			p.Terminate()
			sizes["blocks"] += allocatedBytes(t, filepath.Join(p.Data, "blocks"))
			sizes["state"] += compactedStateSize(t, p)
		}
		c.RestartAll()
		return sizes
	}

	const files = 20_000
	before, after := measure(1000), measure(files)
	t.Logf("before: %v; after: %v", before, after)
	blocks := (after["blocks"] - before["blocks"]) / files
	state := (after["state"] - before["state"]) / files
	t.Logf("a file of 100 bytes takes %d bytes in blocks and %d in the state", blocks, state)
	if blocks+state > 540 {
		t.Error("that is more than 540 bytes")
	}
}

// compactedStateSize returns the disk space that the state of a stopped peer takes after a compaction. Before that, its
// tables also hold old values. Their number depends on how the ops were batched, and so on the load of the machine.
func compactedStateSize(t *testing.T, p *harness.Peer) int64 {
	t.Helper()
	id, err := identity.Load(filepath.Join(p.Data, "identity"), time.Now)
	must(t, err)
	opts := badger.Options{Key: new([32]byte(crypt.DatabaseKey(id.LocalKey()))), Encrypt: id.Encrypts.Load}
	source, err := badger.Open(filepath.Join(p.Data, "state"), opts)
	must(t, err)
	defer source.Close()

	dir := t.TempDir()
	compacted, err := badger.Open(dir, opts)
	must(t, err)

	reader := source.At(source.Newest())
	defer reader.Close()
	tx := compacted.Begin(1)
	keys := 0
	commit := func() {
		must(t, tx.Commit())
		tx.Close()
	}

	must(t, reader.Scan(nil, nil, func(key, value []byte) bool {
		must(t, tx.Set(bytes.Clone(key), bytes.Clone(value)))
		keys++
		if keys%1000 == 0 {
			commit()
			tx = compacted.Begin(compacted.Newest() + 1)
		}
		return true
	}))
	commit()
	must(t, compacted.Close())
	return allocatedBytes(t, dir)
}

// allocatedBytes returns the disk space of all files below dir.
func allocatedBytes(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if os.IsNotExist(err) && filepath.Ext(path) == ".seg" {
			return nil // compacted since the caller has listed it
		}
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
