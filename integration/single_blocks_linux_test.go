package integration

import (
	"bytes"
	"os"
	"testing"

	"dfs/integration/harness"
)

func TestSingleBlocksAreCached(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store", "--cache", "64M")
	mustCtl(t, server, "layout", "set", server.Path(), "unit=512")
	want := seededBytes(1, 64<<10)
	must(t, writeSynced(server.Path("f"), want))

	for range 2 {
		dropPages(t, laptop.Path("f"))
		if got, err := os.ReadFile(laptop.Path("f")); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("other bytes, or %v", err)
		}
	}

	if missed := laptop.Metric("dfs_cache_missed_bytes_total"); int(missed) != len(want) {
		t.Errorf("%v bytes came from the server, want %d", missed, len(want))
	}
}

// The test spoils some replicas of a file's blocks on each peer, and reads the file everywhere. Then it
// reads another file after the loss of a peer.
func TestSingleBlocksAreReadDespiteRotAndLoss(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	writer := c.Peer(2)
	must(t, os.Mkdir(writer.Path("blocks"), 0o755))
	mustCtl(t, writer, "layout", "set", writer.Path("blocks"), "unit=512")
	want := seededBytes(1, 600<<10+77)
	must(t, writeSynced(writer.Path("blocks/rotten"), want))
	must(t, writeSynced(writer.Path("blocks/sound"), want))

	wantFile := func(p *harness.Peer, name string) {
		t.Helper()
		dropPages(t, p.Path(name))
		if got, err := os.ReadFile(p.Path(name)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s reads other bytes from %s, or fails: %v", p.Name(), name, err)
		}
	}

	where, err := writer.Admin.Where(t.Context(), "/blocks/rotten")
	must(t, err)
	for i := 0; i < len(where.Extents); i += 25 {
		for k := range 3 {
			path, header, block := findExtentRecord(t, c.Peer(1+(i+k)%3), where.Extents[i].ID)
			if path != "" {
				flipBit(t, path, []int64{header, block}[i%2]+9, 1)
				break
			}
		}
	}
	for _, p := range c.Peers() {
		wantFile(p, "blocks/rotten")
	}

	c.Peer(3).Kill()
	wantFile(c.Peer(1), "blocks/sound")
	wantFile(writer, "blocks/sound")
}
