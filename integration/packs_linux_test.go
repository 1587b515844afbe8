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

// extentsOf returns how many different extents the files of a tree have.
func (x *coded) extentsOf(peer int) int {
	x.t.Helper()
	ids := map[string]bool{}
	for name := range x.plain {
		w, err := x.c.Peer(peer).Admin.Where(x.t.Context(), "/tree/"+name)
		must(x.t, err)
		for _, e := range w.Extents {
			ids[e.ID] = true
		}
	}
	return len(ids)
}

// change creates, overwrites, truncates, copies or removes a small file.
func (x *coded) change(peer int, r *rand.Rand) {
	x.t.Helper()
	name := fmt.Sprint("f", r.IntN(400))
	path := x.c.Peer(peer).Path("tree", name)
	old := x.plain[name]
	switch how := r.IntN(6); {
	case len(old) == 0 || how == 0:
		x.put(peer, name, content(r.Uint64(), 300+r.IntN(3800)))
	case how == 1:
		at := r.IntN(len(old))
		b := content(r.Uint64(), 1+r.IntN(600))
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(x.t, err)
		_, err = f.WriteAt(b, int64(at))
		must(x.t, err)
		must(x.t, f.Close())
		x.plain[name] = slices.Concat(old[:at], b, old[min(len(old), at+len(b)):])
	case how == 2:
		size := r.IntN(4096)
		must(x.t, os.Truncate(path, int64(size)))
		x.plain[name] = slices.Concat(old, make([]byte, size))[:size]
	case how == 3:
		x.copy(path, name)
	default:
		must(x.t, os.Remove(path))
		delete(x.plain, name)
	}
}

// Small files change in every way while the leader packs those that have been unchanged for a second. Peers are killed,
// also the leader, and all at once. Then packs rot, and peers that hold them are drained and lost.
func TestSmallFilesArePackedWhilePeersDie(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 4, harness.Options{Env: []string{"DFS_STRIPE_AFTER=1s"}})
	x := &coded{t: t, c: c, plain: map[string][]byte{}}
	r := testenv.PCG(t, 1, 2)

	for round := range harness.Size(4, 16) {
		writer := 1 + round%4
		for range 150 {
			x.change(writer, r)
		}
		x.same(1 + (round+1)%4) // that ends the delegations, so nothing is left in a journal
		if round%2 == 0 {       // the kill comes during a conversion; otherwise during the leader's walk
			x.must(writer, "layout", "convert", c.Peer(writer).Path("tree"))
		}
		if round%8 == harness.Size(2, 6) {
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
	few := func() bool { return x.extentsOf(1) < len(x.plain)/2 }
	until(t, "the leader has packed most files", few)
	t.Logf("%d files have %d extents", len(x.plain), x.extentsOf(1))
	x.same(1, 2, 3, 4)

	for _, s := range segments(t, c.Peer(2)) {
		info, err := os.Stat(s)
		must(t, err)
		for range 300 {
			flipAt(t, s, r.Int64N(info.Size()), uint(r.IntN(8)))
		}
	}
	if h := total(scrub(t, c.Peer(2))); h.Healed == 0 || h.Waiting+h.Damaged != 0 {
		t.Errorf("the scrub: %+v", h)
	}
	harness.CheckCopies(t, c.Peer(1), "tree", 2)

	c.Peer(4).Leave()
	c.WaitHealthy()
	until(t, "the files are packed again", few)

	lost := c.Peer(3)
	lost.Kill()
	lost.Forget()
	remove(t, c.Peer(1), lost.Name())
	c.WaitHealthy()
	harness.CheckCopies(t, c.Peer(1), "tree", 2)

	for _, p := range []*harness.Peer{c.Peer(1), c.Peer(2)} {
		p.Kill() // kernels forget their pages
		p.Restart()
	}
	x.same(1, 2)
}

// TestRoomOfSmallFiles measures what small files take over three peers, before and after they are packed.
// bench/DESIGN.md has its figures.
func TestRoomOfSmallFiles(t *testing.T) {
	harness.Together(t)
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
				must(t, os.WriteFile(filepath.Join(dir, fmt.Sprint("file-", i)), content(uint64(i), size), 0o644))
			}
			_, err := os.ReadDir(c.Peer(2).Path("d")) // that ends the delegation
			must(t, err)

			each := func() (bytes int64) {
				for _, p := range c.Peers() {
					for _, s := range segments(t, p) {
						bytes += taken(t, s)
					}
				}
				return bytes / files
			}

			before := each()
			var doc admin.Conversion
			if code := c.Peer(1).CtlJSON(&doc, "layout", "convert", "--wait", dir); code != 0 || doc.Packed < files-3 {
				t.Fatalf("exit code %d: %+v", code, doc)
			}

			// A store looks for dead bytes once it has been at rest for a minute or two.
			for end := time.Now().Add(5 * time.Minute); each() > most; <-time.After(time.Second) {
				if time.Now().After(end) {
					t.Fatalf("a file takes %d bytes, and took %d before", each(), before)
				}
			}
			t.Logf("a file of %d bytes takes %d bytes in segments before, and %d after", size, before, each())
		})
	}
}
