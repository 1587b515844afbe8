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
	sim.syncUntilIdle()
	return sim
}

func TestUploadsWriteOnlyChangedChunks(t *testing.T) {
	for _, tc := range []struct {
		name, data string
		wantSent   int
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
		for _, laptopIndex := range []int{0, 1} { // one has uploaded the file, the other has downloaded it
			sim := newSimWithLargeFile(t, "f")
			sent := sim.laptops()[laptopIndex].upload("f", tc.data)
			sim.require(sent == tc.wantSent, "%s: %d bytes were sent, want %d", tc.name, sent, tc.wantSent)
			sim.requireConvergesTo("f", tc.data)
		}
	}
}

func TestChunkHashesFollowTheirFile(t *testing.T) {
	sim := newSimWithLargeFile(t, "f")
	data := largeData

	for i, runStep := range []func(){
		func() {},
		sim.a.restart,
		func() { sim.drive.move("f", "g"); sim.syncUntilIdle(); sim.a.move("g", "f") },
		func() { sim.drive.setAttrs("f", 0o644, 5) },
		func() { data = overwritten(data, 80, "b"); sim.b.upload("f", data) },
	} {
		sim.syncUntilIdle()
		runStep()
		sim.syncUntilIdle()
		data = overwritten(data, 4*i, "a")
		sim.require(sim.a.upload("f", data) == 4, "step %d has cost the hashes", i)
		sim.require(len(sim.a.find(chunksDir).children) == 1, "step %d has left hashes", i)
	}

	sim.a.remove("f")
	sim.syncUntilIdle()
	sim.require(len(sim.a.find(chunksDir).children)+len(sim.b.find(chunksDir).children) == 0,
		"a removed file has hashes")

	sim.a.upload("f", largeData)
	sim.must(sim.a.memDisk.Create(chunksPath(999), FileInfo{Kind: File}, "", strings.NewReader("")))
	sim.a.restart()
	sim.syncUntilIdle()
	sim.require(len(sim.a.find(chunksDir).children) == 1, "a full scan has not removed just the unused hashes")

	sim.must(sim.a.pair.Detach(context.Background()))
	sim.require(sim.a.find(chunksDir) == nil, "the hashes have outlasted the pair")
}

func TestUnverifiableCloneFallsBackToFullCopy(t *testing.T) {
	otherData := overwritten(largeData, 40, "other")
	// rewriteOnDrive changes the drive's bytes and leaves the times, as a write through a map may.
	rewriteOnDrive := func(sim *simulation, version uint64) {
		n := sim.drive.find("f")
		n.data = otherData
		n.version += version
	}
	injectBefore := func(op string, act func(*simulation, *treeCall)) func(*simulation) {
		return func(sim *simulation) {
			sim.hook = func(c *treeCall) {
				if c.op == op {
					sim.hook = nil
					act(sim, c)
				}
			}
		}
	}

	hashFile := func(sim *simulation) *memInode { return sim.a.find(chunksPath(sim.drive.find("f").Ino)) }

	for name, breakClone := range map[string]func(*simulation){
		"an older daemon": func(sim *simulation) { sim.oldDaemon = true },
		"no hashes":       func(sim *simulation) { clear(sim.a.find(chunksDir).children) },
		"cut hashes":      func(sim *simulation) { hashFile(sim).data = hashFile(sim).data[:100] },
		"damaged hashes": func(sim *simulation) {
			hashFile(sim).data = overwritten(hashFile(sim).data, 70, "??")
		},
		"a write before the check": injectBefore("source", func(sim *simulation, _ *treeCall) {
			rewriteOnDrive(sim, 1)
		}),
		"a write before the clone": injectBefore("clone", func(sim *simulation, _ *treeCall) {
			rewriteOnDrive(sim, 1)
		}),
		"a recovery before the clone": injectBefore("clone", func(sim *simulation, _ *treeCall) {
			rewriteOnDrive(sim, 0)
			sim.drive.era = "recovered"
		}),
		"a clone that fails, and happens later": injectBefore("clone", func(_ *simulation, c *treeCall) {
			c.err = syscall.EIO
		}),
		"no version": func(sim *simulation) {
			sim.drive.find("f").version = 0
			sim.drive.setAttrs("f", 0o644, 5)
			sim.syncUntilIdle()
		},
		"a restored drive that repeats inode and version": func(sim *simulation) {
			rewriteOnDrive(sim, 0)
			sim.a.write("f", otherData)
			sim.a.unite()
			stale := hashFile(sim)
			sim.must(sim.a.runRound())
			sim.a.find(chunksDir).children[chunksPath(sim.drive.find("f").Ino)[len(chunksDir)+1:]] = stale
		},
	} {
		sim := newSimWithLargeFile(t, "f")
		sim.record(name)
		breakClone(sim)

		data := overwritten(largeData, 20, "x")
		sent := sim.a.upload("f", data)
		sim.require(sent == len(data) && sim.publishedClones == 0, "%s: only %d bytes were sent", name, sent)
		report := sim.a.pair.Report()
		sim.require(report.Done == report.Total, "%s: the progress is %v of %v", name, report.Done, report.Total)
	}
}

func TestGitsIndexAndConflictsAreCopiedWhole(t *testing.T) {
	sim := newSimulation(t, 1)
	sim.a.write(".git/HEAD", "h")
	sim.a.upload(".git/index", largeData)
	sim.a.upload(".git/index", overwritten(largeData, 20, "x"))
	sim.require(sim.publishedClones == 0, "the index was cloned")

	sim = newSimWithLargeFile(t, "f")
	localData, driveData := overwritten(largeData, 20, "a"), overwritten(largeData, 40, "d")
	sim.a.write("f", localData)
	sim.drive.write("f", driveData)
	sim.requireConvergesTo("f", driveData, "f.conflict-1", localData)
	sim.require(sim.publishedClones == 0, "a conflict was cloned")
}

func TestPatchUploadSurvivesFaultAtEveryCall(t *testing.T) {
	t.Parallel()
	newEdit := func(name string, siteOf func(*simulation) *site, change func(*simulation, string) string) disruption {
		return disruption{name, func(sim *simulation, _ *treeCall) {
			if n := siteOf(sim).find("f"); n != nil {
				siteOf(sim).write("f", change(sim, n.data))
			}
		}}
	}
	onLaptop := func(sim *simulation) *site { return sim.a.site }
	disruptions := slices.Concat(injectedFaults, cloneDisruptions, []disruption{
		newEdit("a write on the drive", func(sim *simulation) *site { return sim.drive }, (*simulation).editedBytes),
		newEdit("a local write", onLaptop, func(_ *simulation, old string) string {
			return "L" + old[1:80] + "L" + old[81:]
		}),
		newEdit("a local cut", onLaptop, func(_ *simulation, old string) string { return old[:72] }),
		newEdit("a local append", onLaptop, func(_ *simulation, old string) string { return old + "more" }),
	})

	injectAtEveryCall(t, 1, disruptions, func(sim *simulation) {
		sim.a.upload("f", largeData)
		sim.a.write("f", overwritten(overwritten(largeData, 9, "x"), 70, "x"))
	}, func(sim *simulation) {
		sim.syncUntilIdle()
		sim.a.write("f", sim.editedBytes(largeData))
		sim.converge()
	})
}

// The other histories have large files too, but seldom edit one twice.
func TestRandomHistoriesOfLargeFilesConverge(t *testing.T) {
	t.Parallel()
	seeds, clones := 0, 0
	for seed := range testenv.Seeds(t, testenv.ByTier(20, 2000, 100_000)) {
		h := newRandomHistory(newSimulation(t, seed))
		h.largeFiles = true
		racingUser := disruption{"a rival", h.raceWithCall}
		disruptions := slices.Concat([]disruption{racingUser, racingUser, {"another round", runOtherLaptop}},
			injectedFaults, cloneDisruptions)

		for range 12 {
			l := pick(h.simulation, h.laptops())
			h.checkLoneWriter()
			s := pick(h.simulation, []*site{l.site, l.site, l.site, h.drive})
			if h.loneWriter != nil {
				s = h.loneWriter
			}
			s.write("big", h.nextBytes(s.find("big")))
			h.recordLoneWriter()
			h.runDisruptedRound(l, disruptions)
			h.runEvents(3, disruptions)
		}
		h.finishAndVerify()
		seeds++
		clones += h.publishedClones
	}

	t.Logf("%d clones in %d histories", clones, seeds)
	if seeds >= 20 && clones < seeds/2 {
		t.Error("these are too few")
	}
}
