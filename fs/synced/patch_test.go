package synced

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/net/testenv"
)

var large = strings.Repeat("0123456789", 9) // two buffers of a patcher

// upload saves a file on a laptop, and returns the bytes that were written on the drive.
func (l *laptop) upload(name, data string) int {
	l.w.t.Helper()
	l.write(name, data)
	l.w.sentBytes = 0
	l.w.must(l.round())
	l.w.require(l.w.drive.find(name).data == data, "%s should be %q", name, data)
	return l.w.sentBytes
}

func worldWithLarge(t *testing.T, name string) *world {
	w := newWorld(t, 1)
	w.a.upload(name, large)
	w.settle()
	return w
}

func TestUploadsWriteOnlyChangedChunks(t *testing.T) {
	for _, x := range []struct {
		name, data string
		sent       int
	}{
		{"the first chunk", overwritten(large, 0, "x"), 4},
		{"two places", overwritten(overwritten(large, 9, "x"), 70, "x"), 8},
		{"across two buffers", overwritten(large, 63, "xx"), 8},
		{"the short last chunk", overwritten(large, 89, "x"), 2},
		{"longer", large + "xxx", 5},
		{"longer by zeros", large + "\x00\x00", 4},
		{"shorter by whole chunks", large[:64], 0},
		{"shorter", large[:41], 1},
		{"too short", large[:11], 11},
		{"too little is left to clone", strings.Repeat("x", 80) + large[80:], 90},
		{"all is shifted", "x" + large, 91},
		{"larger chunks", large + large, 180},
	} {
		for _, laptop := range []int{0, 1} { // one has uploaded the file, the other has downloaded it
			w := worldWithLarge(t, "f")
			sent := w.laptops()[laptop].upload("f", x.data)
			w.require(sent == x.sent, "%s: %d bytes were sent, want %d", x.name, sent, x.sent)
			w.expect("f", x.data)
		}
	}
}

func TestHashesFollowTheirFile(t *testing.T) {
	w := worldWithLarge(t, "f")
	data := large

	for i, between := range []func(){
		func() {},
		w.a.start,
		func() { w.drive.move("f", "g"); w.settle(); w.a.move("g", "f") },
		func() { w.drive.setAttrs("f", 0o644, 5) },
		func() { data = overwritten(data, 80, "b"); w.b.upload("f", data) },
	} {
		w.settle()
		between()
		w.settle()
		data = overwritten(data, 4*i, "a")
		w.require(w.a.upload("f", data) == 4, "step %d has cost the hashes", i)
		w.require(len(w.a.find(chunksDir).kids) == 1, "step %d has left hashes", i)
	}

	w.a.remove("f")
	w.settle()
	w.require(len(w.a.find(chunksDir).kids)+len(w.b.find(chunksDir).kids) == 0, "a removed file has hashes")

	w.a.upload("f", large)
	w.must(w.a.disk.Create(chunksPath(999), FileInfo{Kind: File}, "", strings.NewReader("")))
	w.a.start()
	w.settle()
	w.require(len(w.a.find(chunksDir).kids) == 1, "a full scan has not removed just the unused hashes")
	w.must(w.a.pair.Detach(context.Background()))
	w.require(w.a.find(chunksDir) == nil, "the hashes have outlasted the pair")
}

func TestDoubtMeansAWholeCopy(t *testing.T) {
	other := overwritten(large, 40, "other")
	// rewrite changes the drive's bytes and leaves the times, as a write through a map may.
	rewrite := func(w *world, version uint64) {
		n := w.drive.find("f")
		n.data = other
		n.version += version
	}
	before := func(op string, act func(*world, *call)) func(*world) {
		return func(w *world) {
			w.hook = func(c *call) {
				if c.op == op {
					w.hook = nil
					act(w, c)
				}
			}
		}
	}

	hashes := func(w *world) *inode { return w.a.find(chunksPath(w.drive.find("f").Ino)) }

	for name, doubt := range map[string]func(*world){
		"an older daemon":          func(w *world) { w.oldDaemon = true },
		"no hashes":                func(w *world) { clear(w.a.find(chunksDir).kids) },
		"cut hashes":               func(w *world) { hashes(w).data = hashes(w).data[:100] },
		"damaged hashes":           func(w *world) { hashes(w).data = overwritten(hashes(w).data, 70, "??") },
		"a write before the check": before("source", func(w *world, _ *call) { rewrite(w, 1) }),
		"a write before the clone": before("clone", func(w *world, _ *call) { rewrite(w, 1) }),
		"a recovery before the clone": before("clone", func(w *world, _ *call) {
			rewrite(w, 0)
			w.drive.era = "recovered"
		}),
		"a clone that fails, and happens later": before("clone", func(_ *world, c *call) { c.err = syscall.EIO }),
		"no version": func(w *world) {
			w.drive.find("f").version = 0
			w.drive.setAttrs("f", 0o644, 5)
			w.settle()
		},
		"a restored drive that repeats inode and version": func(w *world) {
			rewrite(w, 0)
			w.a.write("f", other)
			w.a.unite()
			stale := hashes(w)
			w.must(w.a.round())
			w.a.find(chunksDir).kids[chunksPath(w.drive.find("f").Ino)[len(chunksDir)+1:]] = stale
		},
	} {
		w := worldWithLarge(t, "f")
		w.tell(name)
		doubt(w)

		data := overwritten(large, 20, "x")
		sent := w.a.upload("f", data)
		w.require(sent == len(data) && w.patched == 0, "%s: only %d bytes were sent", name, sent)
		r := w.a.pair.Report()
		w.require(r.Done == r.Total, "%s: the progress is %v of %v", name, r.Done, r.Total)
	}
}

func TestGitsIndexAndConflictsAreCopiedWhole(t *testing.T) {
	w := newWorld(t, 1)
	w.a.write(".git/HEAD", "h")
	w.a.upload(".git/index", large)
	w.a.upload(".git/index", overwritten(large, 20, "x"))
	w.require(w.patched == 0, "the index was cloned")

	w = worldWithLarge(t, "f")
	here, there := overwritten(large, 20, "a"), overwritten(large, 40, "d")
	w.a.write("f", here)
	w.drive.write("f", there)
	w.expect("f", there, "f.conflict-1", here)
	w.require(w.patched == 0, "a conflict was cloned")
}

func TestPatchWithAnAccidentAtEveryCall(t *testing.T) {
	t.Parallel()
	edit := func(name string, at func(*world) *place, change func(*world, string) string) accident {
		return accident{name, func(w *world, _ *call) {
			if n := at(w).find("f"); n != nil {
				at(w).write("f", change(w, n.data))
			}
		}}
	}
	laptop := func(w *world) *place { return w.a.place }
	accidents := slices.Concat(faults, cloneAccidents, []accident{
		edit("a write on the drive", func(w *world) *place { return w.drive }, (*world).edited),
		edit("a local write", laptop, func(_ *world, old string) string { return "L" + old[1:80] + "L" + old[81:] }),
		edit("a local cut", laptop, func(_ *world, old string) string { return old[:72] }),
		edit("a local append", laptop, func(_ *world, old string) string { return old + "more" }),
	})

	atEveryCall(t, 1, accidents, func(w *world) {
		w.a.upload("f", large)
		w.a.write("f", overwritten(overwritten(large, 9, "x"), 70, "x"))
	}, func(w *world) {
		w.settle()
		w.a.write("f", w.edited(large))
		w.converge()
	})
}

// The other histories have large files too, but seldom edit one twice.
func TestHistoriesOfLargeFiles(t *testing.T) {
	t.Parallel()
	seeds, patched := 0, 0
	for seed := range testenv.Seeds(t, testenv.ByTier(20, 2000, 100_000)) {
		h := newHistory(newWorld(t, seed))
		h.large = true
		rival := accident{"a rival", h.rival}
		accidents := slices.Concat([]accident{rival, rival, {"another round", otherRound}}, faults, cloneAccidents)

		for range 12 {
			l := pick(h.world, h.laptops())
			h.checkLone()
			p := pick(h.world, []*place{l.place, l.place, l.place, h.drive})
			if h.lone != nil {
				p = h.lone
			}
			p.write("big", h.nextBytes(p.find("big")))
			h.noteLone()
			h.roundWith(l, accidents)
			h.play(3, accidents)
		}
		h.end()
		seeds++
		patched += h.patched
	}

	t.Logf("%d clones in %d histories", patched, seeds)
	if seeds >= 20 && patched < seeds/2 {
		t.Error("these are too few")
	}
}
