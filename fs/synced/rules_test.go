package synced

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// newSimWithFiles returns a simulation in which all sides have the files, given as pairs of paths and bytes.
func newSimWithFiles(t *testing.T, pairs ...string) *simulation {
	sim := newSimulation(t, 1)
	sim.writeAndSync(pairs...)
	return sim
}

func (sim *simulation) writeAndSync(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		sim.a.write(pair[0], pair[1])
	}
	sim.syncUntilIdle()
}

func manyFiles(dir string, n int) (pairs []string) {
	for i := range n {
		pairs = append(pairs, fmt.Sprint(dir, "/", i), fmt.Sprint(dir, i))
	}
	return pairs
}

// onceBefore runs action before the first call that matches.
func (sim *simulation) onceBefore(matches func(*treeCall) bool, action func(*treeCall)) {
	sim.hook = func(c *treeCall) {
		if matches(c) {
			sim.hook = nil
			action(c)
		}
	}
}

func isRenameOf(name string) func(*treeCall) bool {
	return func(c *treeCall) bool { return c.op == "rename" && (c.path == name || c.to == name) }
}

func (l *laptop) requireStuck(name, cure string) {
	l.sim.t.Helper()
	l.sim.require(slices.ContainsFunc(l.pair.Report().Stuck, func(s StuckPath) bool {
		return s.Path == name && strings.Contains(s.Cure, cure)
	}), "%s should be stuck, with the cure %q", name, cure)
}

func (l *laptop) requirePause(cause PauseCause) {
	l.sim.t.Helper()
	for range 2 {
		l.runRound()
		l.sim.require(l.pair.Report().Cause == cause, "%s should pause with %s", l.name, cause)
		l.restart()
	}
	l.runRound()
}

func TestChangesOnBothSidesMergeOrConflict(t *testing.T) {
	sim := newSimWithFiles(t, "same", "1", "both.txt", "2", "d/kept", "3", "d/gone", "4")

	for _, s := range []*site{sim.a.site, sim.drive} {
		s.write("same", "equal")
		s.write("both.txt", "of "+s.name)
	}
	sim.a.write("kind/file", "5")
	sim.drive.write("kind", "6")
	sim.a.write("d/kept", "7")
	sim.drive.remove("d")

	sim.requireConvergesTo("same", "equal", "both.txt", "of drive", "both.conflict-1.txt", "of a", "kind", "6",
		"kind.conflict-1/file", "5", "d/kept", "7")

	sim.a.remove("kind.conflict-1")
	sim.syncUntilIdle()
	sim.require(slices.Equal(sim.b.pair.Report().Conflicts, []string{"both.conflict-1.txt"}), "one conflict is left")
}

func TestPreviewChangesNothing(t *testing.T) {
	sim := newSimWithFiles(t, "same", "1", "both", "2")
	sim.a.write("both", "3")
	sim.a.write("up", "44")
	sim.drive.write("down", "555")

	sim.hook = func(c *treeCall) { sim.require(!c.isMutation(), "it calls %s", c.op) }
	preview, err := sim.a.pair.Preview(t.Context())
	sim.require(err == nil && fmt.Sprint(preview) == "{{1 2} {1 3} 1 [both] [] [] [] []}", "%v, %v", preview, err)
}

func TestDetachLeavesTheFiles(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	sim.a.write("g", "2")
	sim.onceBefore(isRenameOf("g"), func(c *treeCall) { injectedFaults[0].inject(sim, c) })
	sim.a.runRound()

	sim.must(sim.a.pair.Detach(t.Context()))
	sim.drive.requireFiles("f", "1")
	sim.a.requireFiles("f", "1", "g", "2")
	sim.require(sim.drive.find(sim.a.pair.markerDir()) == nil && len(sim.a.find(StateDir).children) == 0,
		"its own files are left")
}

// A mount that was cut off saves its late bytes in conflict copies, also those of a draft.
func TestConflictCopyOfADraftIsRemoved(t *testing.T) {
	sim := newSimWithFiles(t, "d/f", "1")
	sim.drive.write(sim.a.pair.draftPath("d/g")+".conflict-1", "half")
	sim.syncUntilIdle()
	sim.drive.requireFiles("d/f", "1")
}

func TestRenamedFolderMovesNoBytes(t *testing.T) {
	sim := newSimWithFiles(t, append(manyFiles("d/e", 30), "d/f", "1")...)
	sim.a.ensureInode("new", Dir)
	sim.a.move("d", "new/name")
	sim.a.move("new/name/e", "e")

	sim.hook = func(c *treeCall) {
		sim.require(c.op != "read" || c.path == c.caller.pair.markerPath(), "it reads %s", c.path)
	}
	sim.syncUntilIdle()
	sim.require(len(sim.converge()) == 31, "files are missing")
}

func TestRenameAcrossQuotasCopies(t *testing.T) {
	sim := newSimWithFiles(t, "d/f", "1")
	sim.a.move("d", "e")

	sim.hook = func(c *treeCall) {
		if c.op == "rename" && c.path[0] != c.to[0] {
			c.err = syscall.EXDEV
		}
	}
	sim.a.runRound()
	sim.drive.requireFiles("e/f", "1")
}

func TestModeAndMtimeAreSynced(t *testing.T) {
	sim := newSimWithFiles(t, "script", "1", "secret", "2")
	want := map[string]uint16{"script": 0o755, "secret": 0o600}
	for name, perm := range want {
		sim.a.setAttrs(name, perm, 42)
	}

	sim.converge()
	for name, perm := range want {
		sim.require(sim.b.find(name).Perm == perm && sim.b.find(name).Mtime == 42,
			"%s is %+v", name, sim.b.find(name).FileInfo)
	}
}

func TestCostDoesNotGrowWithTheTree(t *testing.T) {
	measureCost := func(files int) (calls int, written int64) {
		sim := newSimWithFiles(t, manyFiles("d", files)...)

		sim.hook = func(c *treeCall) {
			sim.require(c.op != "list", "it lists %s", c.path)
			calls++
		}
		sim.a.runRound()
		sim.require(calls == 0 && sim.a.pair.Due().Sub(sim.now) > 20*time.Hour, "an idle pair works")

		size := sim.a.find(basePath).Size
		sim.a.write("d/1", "changed")
		sim.a.runRound()
		sim.a.runRound() // for its own events
		sim.require(sim.drive.find("d/1").data == "changed", "the change is missing")
		return calls, sim.a.find(basePath).Size - size
	}

	calls, written := measureCost(10)
	if moreCalls, moreWritten := measureCost(2 * batchFiles); moreCalls != calls || moreWritten > written+32 {
		t.Errorf("%d calls and %d bytes became %d and %d", calls, written, moreCalls, moreWritten)
	}
}

func TestDailyScanFindsChangesWithoutEvents(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	sim.drive.watchers = nil
	sim.drive.write("f", "2")
	sim.now = sim.a.pair.Due()
	sim.a.runRound()
	sim.a.requireFiles("f", "2")
}

func TestUnscannedPathsAreNotTreatedAsRemoved(t *testing.T) {
	sim := newSimWithFiles(t, "unreadable/f", "1", "mount/f", "2", "ignored/f", "3", "d/f", "4")
	sim.a.ignore = []string{"ignored/"}
	sim.a.restart()
	sim.a.remove("ignored")
	sim.a.ensureInode("mount", Mount)
	sim.a.remove("d")
	sim.drive.write("d/.f.swp", "5")

	sim.hook = func(c *treeCall) {
		if c.side == local && c.path == "unreadable" {
			c.err = fs.ErrPermission
		}
	}
	sim.a.runRound()

	sim.drive.requireFiles("unreadable/f", "1", "mount/f", "2", "ignored/f", "3", "d/.f.swp", "5")
	sim.a.requireStuck("unreadable", "chmod")
	sim.a.requireStuck("mount", "move its files")
	sim.a.requireStuck("d", "ls -A")

	sim.drive.remove("d/.f.swp")
	sim.a.runRound()
	sim.require(sim.drive.find("d") == nil && sim.a.pair.Report().StuckCount == 1, "the empty folder stays")
}

func TestIgnorePatternsMatchOrAreRefused(t *testing.T) {
	patterns, _ := parsePatterns([]string{"*.o", "logs/", "/top", "./photos/raw", "**/.env", "a/**/z", "all/**",
		"/home/[a]/own", "x/[^/]y"}, "/home/[a]")
	for name, want := range map[string]bool{
		"d/a.o":            true,
		"d/logs/x":         true,
		"top":              true,
		"photos/raw/1":     true,
		"d/.dfs-sync-1":    true,
		"d/top":            false,
		"d/photos/raw":     false,
		"d/.git/logs/HEAD": false,
		".":                false,
		".env":             true,
		"d/e/.env":         true,
		"a/z":              true,
		"a/b/c/z":          true,
		"d/a/z":            false,
		"all":              false,
		"all/d/f":          true,
		"own/f":            true,
		"d/own":            false,
		"home/a/own":       true,
		"x/yy":             true,
	} {
		if patterns.covers(name) != want {
			t.Errorf("%s: ignored is not %v", name, want)
		}
	}

	for _, invalid := range []string{"", "[", "/", "../x"} {
		if _, err := parsePatterns([]string{invalid}); err == nil {
			t.Errorf("%q is accepted", invalid)
		}
	}
}

func TestStuckFileStopsNoOther(t *testing.T) {
	for errno, cure := range map[syscall.Errno]string{
		syscall.ENOSPC:       "add a disk",
		syscall.EDQUOT:       "quota",
		syscall.ENAMETOOLONG: "shorter",
		syscall.EIO:          "tried again",
	} {
		sim := newSimWithFiles(t)
		sim.a.write("bad", "1")
		sim.a.write("good", "2")

		sim.onceBefore(func(c *treeCall) bool { return c.op == "create" }, func(c *treeCall) {
			c.err = errno
			c.takesEffect = true
		})

		sim.must(sim.a.runRound())
		sim.drive.requireFiles("good", "2")
		sim.a.requireStuck("bad", cure)

		sim.requireConvergesTo("bad", "1", "good", "2")
	}
}

func TestOnlyClosedAndQuietFilesAreSynced(t *testing.T) {
	sim := newSimWithFiles(t, "open here", "1", "open there", "2", "busy", "3")

	for name := range sim.a.files() {
		sim.a.write(name, "new "+name)
	}
	sim.a.find("open here").writers++
	sim.drive.find("open there").writers++

	start := sim.now
	sim.onSleep = func() { sim.a.write("busy", "newer") }
	sim.a.runRound()
	sim.require(sim.now.Sub(start) == quietTime, "it waited for %v", sim.now.Sub(start))

	sim.onSleep = nil
	sim.onceBefore(func(c *treeCall) bool { return c.op == "create" }, func(*treeCall) { sim.a.write("busy", "again") })
	sim.a.runRound()
	sim.drive.requireFiles("open here", "1", "open there", "2", "busy", "3")
	sim.a.requireStuck("open here", "close it")
	sim.a.requireStuck("open there", "lsof")

	sim.a.find("open here").writers--
	sim.drive.find("open there").writers--
	sim.requireConvergesTo("open here", "new open here", "open there", "new open there", "busy", "again")
}

func TestFirstCopyDraftsEarlyAndPublishesQuietFiles(t *testing.T) {
	sim := newSimWithFiles(t)
	sim.a.write("calm", "1")
	sim.a.write("busy", "2")

	start := sim.now
	drafted := false
	sim.onceBefore(func(c *treeCall) bool { return c.op == "create" }, func(*treeCall) { drafted = true })
	sim.onSleep = func() {
		if sim.now.Sub(start) >= quietTime {
			sim.require(drafted, "no draft was written during the wait")
			sim.a.write("busy", "newer")
		}
	}

	sim.a.runRound()
	sim.drive.requireFiles("calm", "1")

	sim.onSleep = nil
	sim.requireConvergesTo("calm", "1", "busy", "newer")
}

func TestRenameIntoPathRenamedByOtherSideConverges(t *testing.T) {
	sim := newSimWithFiles(t, "d/f", "1", "e", "2")
	sim.drive.move("e", "x")
	sim.a.remove("e")
	sim.a.write("e/g", "3")
	sim.a.move("d", "e/d")
	sim.requireConvergesTo("e/d/f", "1", "e/g", "3", "x", "2")
}

func TestWriteToDisplacedFileBecomesAConflictCopy(t *testing.T) {
	for name, isRaceCall := range map[string]func(*simulation, *treeCall) bool{
		"after the check": func(_ *simulation, c *treeCall) bool { return isRenameOf("f")(c) },
		"after the first look": func(sim *simulation, c *treeCall) bool {
			return c.path == basePath && sim.drive.find("f").data == "mine"
		},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimWithFiles(t, "f", "1")
			file := sim.drive.find("f")
			sim.a.write("f", "mine")
			sim.onceBefore(func(c *treeCall) bool { return isRaceCall(sim, c) },
				func(*treeCall) { sim.drive.writeTo(file, "f", "2") })
			sim.a.runRound()
			sim.requireConvergesTo("f", "mine", "f.conflict-1", "2")
		})
	}
}

func TestOldVersionsStayForSevenDays(t *testing.T) {
	longName := strings.Repeat("ä", 125) + ".txt"
	sim := newSimWithFiles(t, longName, "1", "d/removed", "2", "late", "3")
	lateFile := sim.a.find("late")

	sim.drive.write(longName, "4")
	sim.drive.write("late", "5")
	sim.drive.remove("d")
	sim.syncUntilIdle()

	requireKeptAfter := func(elapsed time.Duration, want string) {
		sim.now = sim.now.Add(elapsed)
		sim.syncUntilIdle()
		got := ""
		sim.a.find(oldDir).walk(".", func(_ string, n *memInode) { got += n.data })
		sim.require(string(slices.Sorted(slices.Values([]byte(got)))) == want, "it keeps %q, not %q", got, want)
	}

	requireKeptAfter(oldVersionRetention-time.Hour, "123")
	sim.a.writeTo(lateFile, "", "6")
	requireKeptAfter(26*time.Hour, "")
	sim.requireConvergesTo(longName, "4", "late", "5", "late.conflict-1", "6")
}

func TestPowerCutAfterARoundUndoesNothing(t *testing.T) {
	sim := newSimWithFiles(t, "changed", "1", "d/removed", "2", "same", "3")

	for _, d := range []*memDisk{sim.a.memDisk, sim.drive.memDisk} { // this program does not sync
		d.WriteAt("same", []byte("4"), 0)
		d.SetAttrs("same", 0o644, 42)
	}
	sim.a.WriteAt("changed", []byte("5"), 0)
	sim.a.Unlink("d/removed")
	clear(sim.mustSurvive)
	sim.drive.notify(".")

	sim.a.runRound()
	sim.a.cutPower(nil)
	sim.drive.cutPower(nil)
	sim.a.restart()

	sim.requireConvergesTo("changed", "5", "d", "/", "same", "4")
}

func TestMassRemovalPausesUntilKeptOrAllowed(t *testing.T) {
	newPausedSim := func() *simulation {
		sim := newSimWithFiles(t, append(manyFiles("d", 10), manyFiles("e", 10)...)...)
		sim.a.remove("d")
		sim.a.write("e/0", "")
		sim.a.requirePause(TooManyRemovals)
		sim.require(len(sim.drive.files()) == 20, "files are gone")
		return sim
	}

	sim := newPausedSim()
	sim.a.chooseKeep()
	delete(sim.mustSurvive, "")
	sim.require(len(sim.converge()) == 20, "the files are not back")

	sim = newPausedSim()
	sim.must(sim.a.pair.AllowRemovals())
	sim.must(sim.a.runRound())
	sim.require(len(sim.drive.files()) == 10, "the files stay")
}

func TestReplacedOrRestoredSidePausesSync(t *testing.T) {
	for name, c := range map[string]struct {
		cause  PauseCause
		change func(sim *simulation, backups [2]*memInode)
	}{
		"local disk absent": {RootReplaced, func(sim *simulation, _ [2]*memInode) { sim.a.memDisk = newMemDisk(0) }},
		"drive emptied": {RootReplaced, func(sim *simulation, _ [2]*memInode) {
			sim.drive.memDisk = newMemDisk(0)
		}},
		"partial copy": {RootReplaced, func(sim *simulation, _ [2]*memInode) {
			sim.a.root.Ino = 99
			sim.a.remove("f")
		}},
		"other epoch": {WentBack, func(sim *simulation, _ [2]*memInode) {
			sim.drive.era = "2"
			sim.drive.remove("f")
		}},
		"drive restored":  {WentBack, func(sim *simulation, b [2]*memInode) { sim.drive.restore(b[drive]) }},
		"laptop restored": {WentBack, func(sim *simulation, b [2]*memInode) { sim.a.restore(b[local]) }},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimWithFiles(t)
			backups := [2]*memInode{sim.a.root.clone(), sim.drive.root.clone()}
			sim.writeAndSync("f", "1", "d/g", "2")

			c.change(sim, backups)
			sim.a.notify(".")
			sim.a.requirePause(c.cause)
			sim.require(sim.a.pair.AllowRemovals() != nil, "that may count as a removal")

			sim.a.chooseKeep()
			sim.must(sim.a.runRound())
			sim.a.requireFiles("f", "1", "d/g", "2")
			sim.drive.requireFiles("f", "1", "d/g", "2")
		})
	}
}

func TestHintsOutlastAnAbsentDrive(t *testing.T) {
	for err, state := range map[error]PairState{fs.ErrNotExist: Paused, context.DeadlineExceeded: Offline} {
		sim := newSimWithFiles(t, "f", "1")
		sim.a.write("f", "2")
		sim.a.failure[drive] = err
		sim.a.runRound()
		sim.require(sim.a.pair.Report().State == state && sim.a.pair.Due().After(sim.now), "it should be %s", state)
		sim.requireConvergesTo("f", "2")
	}
}

func TestFileThatIsOpenedDuringItsCopyWaits(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	sim.a.write("f", "2")
	sim.onceBefore(func(c *treeCall) bool { return c.op == "create" },
		func(*treeCall) { sim.drive.find("f").writers++ })
	sim.a.runRound()
	sim.drive.requireFiles("f", "1")
}

func TestFileReplacesNewDirectoryAfterFault(t *testing.T) {
	injectAtEveryCall(t, 1, injectedFaults, func(sim *simulation) {
		sim.a.ensureInode("d/e", Dir)
	}, func(sim *simulation) {
		sim.a.write("d/e", "1")
		sim.requireConvergesTo("d/e", "1")
	})
}

func TestPowerCutAfterACrashUndoesNothing(t *testing.T) {
	injectAtEveryCall(t, 1, injectedFaults[:1], func(sim *simulation) {
		sim.a.ensureInode("d", Dir)
	}, func(sim *simulation) {
		sim.a.runRound()
		sim.drive.cutPower(nil)
		sim.drive.notify(".")
		sim.requireConvergesTo("d", "/")
	})
}

func TestNameOfAConflictIsNeverMissing(t *testing.T) {
	injectAtEveryCall(t, 1, injectedFaults, func(sim *simulation) {
		sim.a.write("db", sqliteMagic+"1")
		sim.drive.write("db", sqliteMagic+"2")
	}, func(sim *simulation) {
		sim.require(sim.a.find("db") != nil, "the name is missing")
		sim.requireConvergesTo("db", sqliteMagic+"2", "db.conflict-1", sqliteMagic+"1")
	})
}

func TestRenameWaitsForASilentPeer(t *testing.T) {
	sim := newSimWithFiles(t, "d/f", "1", "g", "2")
	sim.a.move("d", "e")
	sim.a.move("g", "h")

	sim.hook = func(c *treeCall) {
		sim.require(c.op != "create", "it copies")
		if c.op == "writers" && c.side == drive {
			c.err = ErrMaybeWriter
		}
	}

	sim.syncUntilIdle()
	sim.requireConvergesTo("e/f", "1", "h", "2")
}

func TestRenameOfALargeFolderNeedsFewItems(t *testing.T) {
	sim := newSimWithFiles(t, manyFiles("d", 30)...)
	sim.b.move("d", "e")

	sim.must(sim.b.pair.withTrees(t.Context(), func(r *syncRound) error {
		scanner := r.newDiffScanner(r.base)
		scanner.mayUseOutline = true
		top := scanner.scan(nil)
		plan, err := makePlan(top, nil)
		items := len(slices.Collect(top.subtree()))
		sim.require(items == 5 && len(plan.renamesOfDirs()[stageMove]) == 1, "%d items, and the plan %v", items, plan)
		return err
	}))
}

func TestDirectoryBecomesPrivateBeforeNewFilesSync(t *testing.T) {
	injectAtEveryCall(t, 1, injectedFaults, func(sim *simulation) {
		sim.writeAndSync("d/f", "1")
		sim.a.setAttrs("d", 0o700, 0)
		sim.a.write("d/secret", "2")
	}, func(sim *simulation) {
		sim.require(sim.drive.find("d/secret") == nil || sim.drive.find("d").private(), "others can read it")
		sim.requireConvergesTo("d/f", "1", "d/secret", "2")
		sim.require(sim.b.find("d").private(), "it is not private")
	})
}
