package integration

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// countExtents returns how many different extents the files of a tree have.
func (tree *modelTree) countExtents(peer int) int {
	tree.t.Helper()
	ids := map[string]bool{}
	for name := range tree.want {
		w, err := tree.cluster.Peer(peer).Admin.Where(tree.t.Context(), "/tree/"+name)
		must(tree.t, err)
		for _, e := range w.Extents {
			ids[e.ID] = true
		}
	}
	return len(ids)
}

// changeRandomFile creates, overwrites, truncates, copies or removes a small file.
func (tree *modelTree) changeRandomFile(peer int, rng *rand.Rand) {
	tree.t.Helper()
	name := fmt.Sprint("f", rng.IntN(400))
	path := tree.cluster.Peer(peer).Path("tree", name)
	old := tree.want[name]
	switch kind := rng.IntN(6); {
	case len(old) == 0 || kind == 0:
		tree.writeFile(peer, name, seededBytes(rng.Uint64(), 300+rng.IntN(3800)))
	case kind == 1:
		offset := rng.IntN(len(old))
		patch := seededBytes(rng.Uint64(), 1+rng.IntN(600))
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(tree.t, err)
		_, err = f.WriteAt(patch, int64(offset))
		must(tree.t, err)
		must(tree.t, f.Close())
		tree.want[name] = slices.Concat(old[:offset], patch, old[min(len(old), offset+len(patch)):])
	case kind == 2:
		size := rng.IntN(4096)
		must(tree.t, os.Truncate(path, int64(size)))
		tree.want[name] = slices.Concat(old, make([]byte, size))[:size]
	case kind == 3:
		tree.copyFile(path, name)
	default:
		must(tree.t, os.Remove(path))
		delete(tree.want, name)
	}
}

// Small files change in every way while the leader packs those that have been unchanged for a second. Peers are killed,
// also the leader, and all at once. Then packs rot, and peers that hold them are drained and lost.
func TestSmallFilesArePackedWhilePeersDie(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 4, harness.Options{Env: []string{"DFS_STRIPE_AFTER=1s"}})
	tree := &modelTree{t: t, cluster: c, want: map[string][]byte{}}
	rng := testenv.PCG(t, 1, 2)

	for round := range harness.SizeByTier(4, 16) {
		writer := 1 + round%4
		for range 150 {
			tree.changeRandomFile(writer, rng)
		}
		tree.verifyOn(1 + (round+1)%4) // that ends the delegations, so nothing is left in a journal
		if round%2 == 0 {              // the kill comes during a conversion; otherwise during the leader's walk
			tree.mustCtl(writer, "layout", "convert", c.Peer(writer).Path("tree"))
		}

		if round%8 == harness.SizeByTier(2, 6) {
			c.KillAll()
			c.RestartAll()
		} else {
			victim := c.Peer(1 + rng.IntN(4))
			if round%4 == 0 {
				victim = c.Peer(writer)
			}
			victim.Kill()
			victim.Restart()
		}
	}

	c.WaitHealthy()
	isPacked := func() bool { return tree.countExtents(1) < len(tree.want)/2 }
	waitUntil(t, "the leader has packed most files", isPacked)
	t.Logf("%d files have %d extents", len(tree.want), tree.countExtents(1))
	tree.verifyOn(1, 2, 3, 4)

	for _, segment := range segmentPaths(t, c.Peer(2)) {
		info, err := os.Stat(segment)
		must(t, err)
		for range 300 {
			flipBit(t, segment, rng.Int64N(info.Size()), uint(rng.IntN(8)))
		}
	}

	if health := sumScrubHealth(runScrub(t, c.Peer(2))); health.Healed == 0 || health.Waiting+health.Damaged != 0 {
		t.Errorf("the scrub: %+v", health)
	}
	harness.CheckCopies(t, c.Peer(1), "tree", 2)

	c.Peer(4).Leave()
	c.WaitHealthy()
	waitUntil(t, "the files are packed again", isPacked)

	lost := c.Peer(3)
	lost.Kill()
	lost.MarkRemoved()
	removeDeadPeer(t, c.Peer(1), lost.Name())
	c.WaitHealthy()
	harness.CheckCopies(t, c.Peer(1), "tree", 2)

	for _, p := range []*harness.Peer{c.Peer(1), c.Peer(2)} {
		p.Kill() // kernels forget their pages
		p.Restart()
	}
	tree.verifyOn(1, 2)
}

// TestPackedSmallFilesStayWithinSpaceLimit measures what small files take over three peers, before and after they are
// packed. bench/DESIGN.md has its figures.
func TestPackedSmallFilesStayWithinSpaceLimit(t *testing.T) {
	harness.Parallel(t)
	const files = 10_000
	// The limits allow for the tenth of dead bytes that a store at rest may keep.
	for size, maxBytes := range map[int]int64{300: 1200, 1024: 2350, 4096: 9250} {
		if size != 300 && !harness.Soak() {
			continue
		}
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			c := harness.Start(t, 3, harness.Options{})
			dir := c.Peer(1).Path("d")
			must(t, os.Mkdir(dir, 0o755))
			for i := range files {
				must(t, os.WriteFile(filepath.Join(dir, fmt.Sprint("file-", i)), seededBytes(uint64(i), size), 0o644))
			}
			_, err := os.ReadDir(c.Peer(2).Path("d")) // that ends the delegation
			must(t, err)

			bytesPerFile := func() (bytes int64) {
				for _, p := range c.Peers() {
					for _, segment := range segmentPaths(t, p) {
						bytes += allocatedBytes(t, segment)
					}
				}
				return bytes / files
			}

			before := bytesPerFile()
			var conversion admin.Conversion
			if code := c.Peer(1).CtlJSON(&conversion, "layout", "convert", "--wait", dir); code != 0 ||
				conversion.Packed < files-3 {
				t.Fatalf("exit code %d: %+v", code, conversion)
			}

			// A store looks for dead bytes once it has been at rest for a minute or two.
			for deadline := time.Now().Add(5 * time.Minute); bytesPerFile() > maxBytes; <-time.After(time.Second) {
				if time.Now().After(deadline) {
					t.Fatalf("a file takes %d bytes, and took %d before", bytesPerFile(), before)
				}
			}
			t.Logf("a file of %d bytes takes %d bytes in segments before, and %d after", size, before, bytesPerFile())
		})
	}
}
