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
		w, err := tree.c.Peer(peer).Admin.Where(tree.t.Context(), "/tree/"+name)
		must(tree.t, err)
		for _, e := range w.Extents {
			ids[e.ID] = true
		}
	}
	return len(ids)
}

// changeRandomFile creates, overwrites, truncates, copies or removes a small file.
func (tree *modelTree) changeRandomFile(peer int, r *rand.Rand) {
	tree.t.Helper()
	name := fmt.Sprint("f", r.IntN(400))
	path := tree.c.Peer(peer).Path("tree", name)
	old := tree.want[name]
	switch how := r.IntN(6); {
	case len(old) == 0 || how == 0:
		tree.writeFile(peer, name, seededBytes(r.Uint64(), 300+r.IntN(3800)))
	case how == 1:
		at := r.IntN(len(old))
		b := seededBytes(r.Uint64(), 1+r.IntN(600))
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(tree.t, err)
		_, err = f.WriteAt(b, int64(at))
		must(tree.t, err)
		must(tree.t, f.Close())
		tree.want[name] = slices.Concat(old[:at], b, old[min(len(old), at+len(b)):])
	case how == 2:
		size := r.IntN(4096)
		must(tree.t, os.Truncate(path, int64(size)))
		tree.want[name] = slices.Concat(old, make([]byte, size))[:size]
	case how == 3:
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
	tree := &modelTree{t: t, c: c, want: map[string][]byte{}}
	r := testenv.PCG(t, 1, 2)

	for round := range harness.SizeByTier(4, 16) {
		writer := 1 + round%4
		for range 150 {
			tree.changeRandomFile(writer, r)
		}
		tree.verifyOn(1 + (round+1)%4) // that ends the delegations, so nothing is left in a journal
		if round%2 == 0 {              // the kill comes during a conversion; otherwise during the leader's walk
			tree.mustCtl(writer, "layout", "convert", c.Peer(writer).Path("tree"))
		}

		if round%8 == harness.SizeByTier(2, 6) {
			c.KillAll()
			c.RestartAll()
		} else {
			victim := c.Peer(1 + r.IntN(4))
			if round%4 == 0 {
				victim = c.Peer(writer)
			}
			victim.Kill()
			victim.Restart()
		}
	}

	c.WaitHealthy()
	few := func() bool { return tree.countExtents(1) < len(tree.want)/2 }
	waitUntil(t, "the leader has packed most files", few)
	t.Logf("%d files have %d extents", len(tree.want), tree.countExtents(1))
	tree.verifyOn(1, 2, 3, 4)

	for _, s := range segmentPaths(t, c.Peer(2)) {
		info, err := os.Stat(s)
		must(t, err)
		for range 300 {
			flipBit(t, s, r.Int64N(info.Size()), uint(r.IntN(8)))
		}
	}

	if h := sumScrubHealth(runScrub(t, c.Peer(2))); h.Healed == 0 || h.Waiting+h.Damaged != 0 {
		t.Errorf("the scrub: %+v", h)
	}
	harness.CheckCopies(t, c.Peer(1), "tree", 2)

	c.Peer(4).Leave()
	c.WaitHealthy()
	waitUntil(t, "the files are packed again", few)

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
	for size, most := range map[int]int64{300: 1200, 1024: 2350, 4096: 9250} {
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
					for _, s := range segmentPaths(t, p) {
						bytes += allocatedBytes(t, s)
					}
				}
				return bytes / files
			}

			before := bytesPerFile()
			var doc admin.Conversion
			if code := c.Peer(1).CtlJSON(&doc, "layout", "convert", "--wait", dir); code != 0 || doc.Packed < files-3 {
				t.Fatalf("exit code %d: %+v", code, doc)
			}

			// A store looks for dead bytes once it has been at rest for a minute or two.
			for end := time.Now().Add(5 * time.Minute); bytesPerFile() > most; <-time.After(time.Second) {
				if time.Now().After(end) {
					t.Fatalf("a file takes %d bytes, and took %d before", bytesPerFile(), before)
				}
			}
			t.Logf("a file of %d bytes takes %d bytes in segments before, and %d after", size, before, bytesPerFile())
		})
	}
}
