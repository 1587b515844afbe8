package synced

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/net/testenv"
)

var largeData = strings.Repeat("0123456789", 9) // two buffers of a patcher

// upload saves a file on a laptop, and returns the bytes that were written on the drive.
func (l *laptop) upload(name, data string) int {
	l.sim.t.Helper()
	l.write(name, data)
	l.sim.sentBytes = 0
	l.sim.must(l.runRound())
	l.sim.require(l.sim.drive.find(name).data == data, "%s should be %q", name, data)
	return l.sim.sentBytes
}

func newSimWithLargeFile(t *testing.T, name string) *simulation {
	sim := newSimulation(t, 1)
	sim.a.upload(name, largeData)
	sim.settle()
	return sim
}

func TestUploadsWriteOnlyChangedChunks(t *testing.T) {
	for _, x := range []struct {
		name, data string
		sent       int
	}{
		{"the first chunk", overwritten(largeData, 0, "x"), 4},
		{"two places", overwritten(overwritten(largeData, 9, "x"), 70, "x"), 8},
		{"across two buffers", overwritten(largeData, 63, "xx"), 8},
		{"the short last chunk", overwritten(largeData, 89, "x"), 2},
		{"longer", largeData + "xxx", 5},
		{"longer by zeros", largeData + "\x00\x00", 4},
		{"shorter by whole chunks", largeData[:64], 0},
		{"shorter", largeData[:41], 1},
		{"too short", largeData[:11], 11},
		{"too little is left to clone", strings.Repeat("x", 80) + largeData[80:], 90},
		{"all is shifted", "x" + largeData, 91},
		{"larger chunks", largeData + largeData, 180},
	} {
		for _, laptop := range []int{0, 1} { // one has uploaded the file, the other has downloaded it
			sim := newSimWithLargeFile(t, "f")
			sent := sim.laptops()[laptop].upload("f", x.data)
			sim.require(sent == x.sent, "%s: %d bytes were sent, want %d", x.name, sent, x.sent)
			sim.requireConvergesTo("f", x.data)
		}
	}
}

func TestChunkHashesFollowTheirFile(t *testing.T) {
	sim := newSimWithLargeFile(t, "f")
	data := largeData

	for i, between := range []func(){
		func() {},
		sim.a.start,
		func() { sim.drive.move("f", "g"); sim.settle(); sim.a.move("g", "f") },
		func() { sim.drive.setAttrs("f", 0o644, 5) },
		func() { data = overwritten(data, 80, "b"); sim.b.upload("f", data) },
	} {
		sim.settle()
		between()
		sim.settle()
		data = overwritten(data, 4*i, "a")
		sim.require(sim.a.upload("f", data) == 4, "step %d has cost the hashes", i)
		sim.require(len(sim.a.find(chunksDir).children) == 1, "step %d has left hashes", i)
	}

	sim.a.remove("f")
	sim.settle()
	sim.require(len(sim.a.find(chunksDir).children)+len(sim.b.find(chunksDir).children) == 0,
		"a removed file has hashes")

	sim.a.upload("f", largeData)
	sim.must(sim.a.memDisk.Create(chunksPath(999), FileInfo{Kind: File}, "", strings.NewReader("")))
	sim.a.start()
	sim.settle()
	sim.require(len(sim.a.find(chunksDir).children) == 1, "a full scan has not removed just the unused hashes")

	sim.must(sim.a.pair.Detach(context.Background()))
	sim.require(sim.a.find(chunksDir) == nil, "the hashes have outlasted the pair")
}

func TestUnverifiableCloneFallsBackToFullCopy(t *testing.T) {
	other := overwritten(largeData, 40, "other")
	// rewrite changes the drive's bytes and leaves the times, as a write through a map may.
	rewrite := func(sim *simulation, version uint64) {
		n := sim.drive.find("f")
		n.data = other
		n.version += version
	}
	before := func(op string, act func(*simulation, *treeCall)) func(*simulation) {
		return func(sim *simulation) {
			sim.hook = func(c *treeCall) {
				if c.op == op {
					sim.hook = nil
					act(sim, c)
				}
			}
		}
	}

	hashes := func(sim *simulation) *memInode { return sim.a.find(chunksPath(sim.drive.find("f").Ino)) }

	for name, doubt := range map[string]func(*simulation){
		"an older daemon": func(sim *simulation) { sim.oldDaemon = true },
		"no hashes":       func(sim *simulation) { clear(sim.a.find(chunksDir).children) },
		"cut hashes":      func(sim *simulation) { hashes(sim).data = hashes(sim).data[:100] },
		"damaged hashes": func(sim *simulation) {
			hashes(sim).data = overwritten(hashes(sim).data, 70, "??")
		},
		"a write before the check": before("source", func(sim *simulation, _ *treeCall) { rewrite(sim, 1) }),
		"a write before the clone": before("clone", func(sim *simulation, _ *treeCall) { rewrite(sim, 1) }),
		"a recovery before the clone": before("clone", func(sim *simulation, _ *treeCall) {
			rewrite(sim, 0)
			sim.drive.era = "recovered"
		}),
		"a clone that fails, and happens later": before("clone", func(_ *simulation, c *treeCall) {
			c.err = syscall.EIO
		}),
		"no version": func(sim *simulation) {
			sim.drive.find("f").version = 0
			sim.drive.setAttrs("f", 0o644, 5)
			sim.settle()
		},
		"a restored drive that repeats inode and version": func(sim *simulation) {
			rewrite(sim, 0)
			sim.a.write("f", other)
			sim.a.unite()
			stale := hashes(sim)
			sim.must(sim.a.runRound())
			sim.a.find(chunksDir).children[chunksPath(sim.drive.find("f").Ino)[len(chunksDir)+1:]] = stale
		},
	} {
		sim := newSimWithLargeFile(t, "f")
		sim.record(name)
		doubt(sim)

		data := overwritten(largeData, 20, "x")
		sent := sim.a.upload("f", data)
		sim.require(sent == len(data) && sim.patched == 0, "%s: only %d bytes were sent", name, sent)
		r := sim.a.pair.Report()
		sim.require(r.Done == r.Total, "%s: the progress is %v of %v", name, r.Done, r.Total)
	}
}

func TestGitsIndexAndConflictsAreCopiedWhole(t *testing.T) {
	sim := newSimulation(t, 1)
	sim.a.write(".git/HEAD", "h")
	sim.a.upload(".git/index", largeData)
	sim.a.upload(".git/index", overwritten(largeData, 20, "x"))
	sim.require(sim.patched == 0, "the index was cloned")

	sim = newSimWithLargeFile(t, "f")
	here, there := overwritten(largeData, 20, "a"), overwritten(largeData, 40, "d")
	sim.a.write("f", here)
	sim.drive.write("f", there)
	sim.requireConvergesTo("f", there, "f.conflict-1", here)
	sim.require(sim.patched == 0, "a conflict was cloned")
}

func TestPatchUploadSurvivesFaultAtEveryCall(t *testing.T) {
	t.Parallel()
	edit := func(name string, at func(*simulation) *site, change func(*simulation, string) string) disruption {
		return disruption{name, func(sim *simulation, _ *treeCall) {
			if n := at(sim).find("f"); n != nil {
				at(sim).write("f", change(sim, n.data))
			}
		}}
	}
	laptop := func(sim *simulation) *site { return sim.a.site }
	disruptions := slices.Concat(injectedFaults, cloneDisruptions, []disruption{
		edit("a write on the drive", func(sim *simulation) *site { return sim.drive }, (*simulation).editedBytes),
		edit("a local write", laptop, func(_ *simulation, old string) string {
			return "L" + old[1:80] + "L" + old[81:]
		}),
		edit("a local cut", laptop, func(_ *simulation, old string) string { return old[:72] }),
		edit("a local append", laptop, func(_ *simulation, old string) string { return old + "more" }),
	})

	injectAtEveryCall(t, 1, disruptions, func(sim *simulation) {
		sim.a.upload("f", largeData)
		sim.a.write("f", overwritten(overwritten(largeData, 9, "x"), 70, "x"))
	}, func(sim *simulation) {
		sim.settle()
		sim.a.write("f", sim.editedBytes(largeData))
		sim.converge()
	})
}

// The other histories have large files too, but seldom edit one twice.
func TestRandomHistoriesOfLargeFilesConverge(t *testing.T) {
	t.Parallel()
	seeds, patched := 0, 0
	for seed := range testenv.Seeds(t, testenv.ByTier(20, 2000, 100_000)) {
		h := newRandomHistory(newSimulation(t, seed))
		h.large = true
		rival := disruption{"a rival", h.raceWithCall}
		disruptions := slices.Concat([]disruption{rival, rival, {"another round", runOtherLaptop}},
			injectedFaults, cloneDisruptions)

		for range 12 {
			l := pick(h.simulation, h.laptops())
			h.checkLoneWriter()
			p := pick(h.simulation, []*site{l.site, l.site, l.site, h.drive})
			if h.loneWriter != nil {
				p = h.loneWriter
			}
			p.write("big", h.nextBytes(p.find("big")))
			h.recordLoneWriter()
			h.runDisruptedRound(l, disruptions)
			h.runEvents(3, disruptions)
		}
		h.finishAndVerify()
		seeds++
		patched += h.patched
	}

	t.Logf("%d clones in %d histories", patched, seeds)
	if seeds >= 20 && patched < seeds/2 {
		t.Error("these are too few")
	}
}
