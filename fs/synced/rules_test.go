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

// worldWith returns a world in which all sides have the files, given as pairs of paths and bytes.
func worldWith(t *testing.T, pairs ...string) *world {
	w := newWorld(t, 1)
	w.begin(pairs...)
	return w
}

func (w *world) begin(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		w.a.write(pair[0], pair[1])
	}
	w.settle()
}

func manyFiles(dir string, n int) (pairs []string) {
	for i := range n {
		pairs = append(pairs, fmt.Sprint(dir, "/", i), fmt.Sprint(dir, i))
	}
	return pairs
}

// before runs act before the first call that passes the test.
func (w *world) before(test func(*call) bool, act func(*call)) {
	w.hook = func(c *call) {
		if test(c) {
			w.hook = nil
			act(c)
		}
	}
}

func renames(name string) func(*call) bool {
	return func(c *call) bool { return c.op == "rename" && (c.path == name || c.to == name) }
}

func (l *laptop) isStuck(name, cure string) {
	l.w.t.Helper()
	l.w.require(slices.ContainsFunc(l.pair.Report().Stuck, func(s StuckPath) bool {
		return s.Path == name && strings.Contains(s.Cure, cure)
	}), "%s should be stuck, with the cure %q", name, cure)
}

func (l *laptop) pauses(cause PauseCause) {
	l.w.t.Helper()
	for range 2 {
		l.round()
		l.w.require(l.pair.Report().Cause == cause, "%s should pause with %s", l.name, cause)
		l.start()
	}
	l.round()
}

func TestChangesOnBothSides(t *testing.T) {
	w := worldWith(t, "same", "1", "both.txt", "2", "d/kept", "3", "d/gone", "4")

	for _, p := range []*place{w.a.place, w.drive} {
		p.write("same", "equal")
		p.write("both.txt", "of "+p.name)
	}
	w.a.write("kind/file", "5")
	w.drive.write("kind", "6")
	w.a.write("d/kept", "7")
	w.drive.remove("d")

	w.expect("same", "equal", "both.txt", "of drive", "both.conflict-1.txt", "of a", "kind", "6",
		"kind.conflict-1/file", "5", "d/kept", "7")

	w.a.remove("kind.conflict-1")
	w.settle()
	w.require(slices.Equal(w.b.pair.Report().Conflicts, []string{"both.conflict-1.txt"}), "one conflict is left")
}

func TestPreviewChangesNothing(t *testing.T) {
	w := worldWith(t, "same", "1", "both", "2")
	w.a.write("both", "3")
	w.a.write("up", "44")
	w.drive.write("down", "555")
	w.hook = func(c *call) { w.require(!c.changes(), "it calls %s", c.op) }
	v, err := w.a.pair.Preview(t.Context())
	w.require(err == nil && fmt.Sprint(v) == "{{1 2} {1 3} 1 [both] [] [] [] []}", "%v, %v", v, err)
}

func TestDetachLeavesTheFiles(t *testing.T) {
	w := worldWith(t, "f", "1")
	w.a.write("g", "2")
	w.before(renames("g"), func(c *call) { faults[0].strike(w, c) })
	w.a.round()
	w.must(w.a.pair.Detach(t.Context()))
	w.drive.has("f", "1")
	w.a.has("f", "1", "g", "2")
	w.require(w.drive.find(w.a.pair.markerName()) == nil && len(w.a.find(StateDir).kids) == 0, "its own files are left")
}

// A mount that was cut off saves its late bytes in conflict copies, also those of a draft.
func TestConflictCopyOfADraftIsRemoved(t *testing.T) {
	w := worldWith(t, "d/f", "1")
	w.drive.write(w.a.pair.draftPath("d/g")+".conflict-1", "half")
	w.settle()
	w.drive.has("d/f", "1")
}

func TestRenamedFolderMovesNoBytes(t *testing.T) {
	w := worldWith(t, append(manyFiles("d/e", 30), "d/f", "1")...)
	w.a.make("new", Dir)
	w.a.move("d", "new/name")
	w.a.move("new/name/e", "e")
	w.hook = func(c *call) { w.require(c.op != "read" || c.path == c.by.pair.markerName(), "it reads %s", c.path) }
	w.settle()
	w.require(len(w.converge()) == 31, "files are missing")
}

func TestRenameAcrossQuotasCopies(t *testing.T) {
	w := worldWith(t, "d/f", "1")
	w.a.move("d", "e")
	w.hook = func(c *call) {
		if c.op == "rename" && c.path[0] != c.to[0] {
			c.err = syscall.EXDEV
		}
	}
	w.a.round()
	w.drive.has("e/f", "1")
}

func TestAttributesTravel(t *testing.T) {
	w := worldWith(t, "script", "1", "secret", "2")
	want := map[string]uint16{"script": 0o755, "secret": 0o600}
	for name, perm := range want {
		w.a.setAttrs(name, perm, 42)
	}
	w.converge()
	for name, perm := range want {
		w.require(w.b.find(name).Perm == perm && w.b.find(name).Mtime == 42, "%s is %+v", name, w.b.find(name).FileInfo)
	}
}

func TestCostDoesNotGrowWithTheTree(t *testing.T) {
	cost := func(files int) (calls int, written int64) {
		w := worldWith(t, manyFiles("d", files)...)

		w.hook = func(c *call) {
			w.require(c.op != "list", "it lists %s", c.path)
			calls++
		}
		w.a.round()
		w.require(calls == 0 && w.a.pair.Due().Sub(w.now) > 20*time.Hour, "an idle pair works")

		size := w.a.find(basePath).Size
		w.a.write("d/1", "changed")
		w.a.round()
		w.a.round() // for its own events
		w.require(w.drive.find("d/1").data == "changed", "the change is missing")
		return calls, w.a.find(basePath).Size - size
	}

	calls, written := cost(10)
	if moreCalls, moreWritten := cost(2 * batchFiles); moreCalls != calls || moreWritten > written+32 {
		t.Errorf("%d calls and %d bytes became %d and %d", calls, written, moreCalls, moreWritten)
	}
}

func TestDailyScanFindsChangesWithoutEvents(t *testing.T) {
	w := worldWith(t, "f", "1")
	w.drive.watchers = nil
	w.drive.write("f", "2")
	w.now = w.a.pair.Due()
	w.a.round()
	w.a.has("f", "2")
}

func TestUnknownIsNotAbsent(t *testing.T) {
	w := worldWith(t, "unreadable/f", "1", "mount/f", "2", "ignored/f", "3", "d/f", "4")
	w.a.ignore = []string{"ignored/"}
	w.a.start()
	w.a.remove("ignored")
	w.a.make("mount", Mount)
	w.a.remove("d")
	w.drive.write("d/.f.swp", "5")

	w.hook = func(c *call) {
		if c.side == local && c.path == "unreadable" {
			c.err = fs.ErrPermission
		}
	}
	w.a.round()

	w.drive.has("unreadable/f", "1", "mount/f", "2", "ignored/f", "3", "d/.f.swp", "5")
	w.a.isStuck("unreadable", "chmod")
	w.a.isStuck("mount", "move its files")
	w.a.isStuck("d", "ls -A")

	w.drive.remove("d/.f.swp")
	w.a.round()
	w.require(w.drive.find("d") == nil && w.a.pair.Report().StuckCount == 1, "the empty folder stays")
}

func TestPatterns(t *testing.T) {
	ps, _ := parsePatterns([]string{"*.o", "logs/", "/top", "./photos/raw", "**/.env", "a/**/z", "all/**",
		"/home/[a]/own", "x/[^/]y"}, "/home/[a]")
	for name, want := range map[string]bool{"d/a.o": true, "d/logs/x": true, "top": true, "photos/raw/1": true,
		"d/.dfs-sync-1": true, "d/top": false, "d/photos/raw": false, "d/.git/logs/HEAD": false, ".": false,
		".env": true, "d/e/.env": true, "a/z": true, "a/b/c/z": true, "d/a/z": false, "all": false, "all/d/f": true,
		"own/f": true, "d/own": false, "home/a/own": true, "x/yy": true} {
		if ps.covers(name) != want {
			t.Errorf("%s: ignored is not %v", name, want)
		}
	}

	for _, bad := range []string{"", "[", "/", "../x"} {
		if _, err := parsePatterns([]string{bad}); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestStuckFileStopsNoOther(t *testing.T) {
	for errno, cure := range map[syscall.Errno]string{syscall.ENOSPC: "add a disk", syscall.EDQUOT: "quota",
		syscall.ENAMETOOLONG: "shorter", syscall.EIO: "tried again"} {
		w := worldWith(t)
		w.a.write("bad", "1")
		w.a.write("good", "2")

		w.before(func(c *call) bool { return c.op == "create" }, func(c *call) {
			c.err = errno
			c.happens = true
		})

		w.must(w.a.round())
		w.drive.has("good", "2")
		w.a.isStuck("bad", cure)

		w.expect("bad", "1", "good", "2")
	}
}

func TestOnlyQuietFilesTravel(t *testing.T) {
	w := worldWith(t, "open here", "1", "open there", "2", "busy", "3")

	for name := range w.a.files() {
		w.a.write(name, "new "+name)
	}
	w.a.find("open here").writers++
	w.drive.find("open there").writers++

	began := w.now
	w.onSleep = func() { w.a.write("busy", "newer") }
	w.a.round()
	w.require(w.now.Sub(began) == quietTime, "it waited for %v", w.now.Sub(began))

	w.onSleep = nil
	w.before(func(c *call) bool { return c.op == "create" }, func(*call) { w.a.write("busy", "again") })
	w.a.round()
	w.drive.has("open here", "1", "open there", "2", "busy", "3")
	w.a.isStuck("open here", "close it")
	w.a.isStuck("open there", "lsof")

	w.a.find("open here").writers--
	w.drive.find("open there").writers--
	w.expect("open here", "new open here", "open there", "new open there", "busy", "again")
}

func TestAFirstCopyDraftsEarlyAndNamesOnlyQuietFiles(t *testing.T) {
	w := worldWith(t)
	w.a.write("calm", "1")
	w.a.write("busy", "2")

	began := w.now
	drafted := false
	w.before(func(c *call) bool { return c.op == "create" }, func(*call) { drafted = true })
	w.onSleep = func() {
		if w.now.Sub(began) >= quietTime {
			w.require(drafted, "no draft was written during the wait")
			w.a.write("busy", "newer")
		}
	}

	w.a.round()
	w.drive.has("calm", "1")

	w.onSleep = nil
	w.expect("calm", "1", "busy", "newer")
}

func TestRenameIntoANameThatTheOtherSideHasRenamed(t *testing.T) {
	w := worldWith(t, "d/f", "1", "e", "2")
	w.drive.move("e", "x")
	w.a.remove("e")
	w.a.write("e/g", "3")
	w.a.move("d", "e/d")
	w.expect("e/d/f", "1", "e/g", "3", "x", "2")
}

func TestWriteToDisplacedFileBecomesAConflictCopy(t *testing.T) {
	for name, moment := range map[string]func(*world, *call) bool{
		"after the check": func(_ *world, c *call) bool { return renames("f")(c) },
		"after the first look": func(w *world, c *call) bool {
			return c.path == basePath && w.drive.find("f").data == "mine"
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(t, "f", "1")
			file := w.drive.find("f")
			w.a.write("f", "mine")
			w.before(func(c *call) bool { return moment(w, c) }, func(*call) { w.drive.writeTo(file, "f", "2") })
			w.a.round()
			w.expect("f", "mine", "f.conflict-1", "2")
		})
	}
}

func TestOldVersionsStayForSevenDays(t *testing.T) {
	long := strings.Repeat("ä", 125) + ".txt"
	w := worldWith(t, long, "1", "d/removed", "2", "late", "3")
	late := w.a.find("late")

	w.drive.write(long, "4")
	w.drive.write("late", "5")
	w.drive.remove("d")
	w.settle()

	keeps := func(after time.Duration, want string) {
		w.now = w.now.Add(after)
		w.settle()
		got := ""
		w.a.find(oldDir).walk(".", func(_ string, n *inode) { got += n.data })
		w.require(string(slices.Sorted(slices.Values([]byte(got)))) == want, "it keeps %q, not %q", got, want)
	}

	keeps(oldVersionRetention-time.Hour, "123")
	w.a.writeTo(late, "", "6")
	keeps(26*time.Hour, "")
	w.expect(long, "4", "late", "5", "late.conflict-1", "6")
}

func TestPowerCutAfterARoundUndoesNothing(t *testing.T) {
	w := worldWith(t, "changed", "1", "d/removed", "2", "same", "3")

	for _, d := range []*disk{w.a.disk, w.drive.disk} { // this program does not sync
		d.WriteAt("same", []byte("4"), 0)
		d.SetAttrs("same", 0o644, 42)
	}
	w.a.WriteAt("changed", []byte("5"), 0)
	w.a.Unlink("d/removed")
	clear(w.saved)
	w.drive.notify(".")

	w.a.round()
	w.a.cutPower(nil)
	w.drive.cutPower(nil)
	w.a.start()

	w.expect("changed", "5", "d", "/", "same", "4")
}

func TestPauseBeforeMostFilesGo(t *testing.T) {
	paused := func() *world {
		w := worldWith(t, append(manyFiles("d", 10), manyFiles("e", 10)...)...)
		w.a.remove("d")
		w.a.write("e/0", "")
		w.a.pauses(TooManyRemovals)
		w.require(len(w.drive.files()) == 20, "files are gone")
		return w
	}

	w := paused()
	w.a.keep()
	delete(w.saved, "")
	w.require(len(w.converge()) == 20, "the files are not back")

	w = paused()
	w.must(w.a.pair.AllowRemovals())
	w.must(w.a.round())
	w.require(len(w.drive.files()) == 10, "the files stay")
}

func TestPauseIfASideIsNotTheSame(t *testing.T) {
	for name, c := range map[string]struct {
		cause  PauseCause
		change func(w *world, backups [2]*inode)
	}{
		"local disk absent": {RootReplaced, func(w *world, _ [2]*inode) { w.a.disk = newDisk(0) }},
		"drive emptied":     {RootReplaced, func(w *world, _ [2]*inode) { w.drive.disk = newDisk(0) }},
		"partial copy":      {RootReplaced, func(w *world, _ [2]*inode) { w.a.root.Ino = 99; w.a.remove("f") }},
		"other epoch":       {WentBack, func(w *world, _ [2]*inode) { w.drive.era = "2"; w.drive.remove("f") }},
		"drive restored":    {WentBack, func(w *world, b [2]*inode) { w.drive.restore(b[drive]) }},
		"laptop restored":   {WentBack, func(w *world, b [2]*inode) { w.a.restore(b[local]) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(t)
			backups := [2]*inode{w.a.root.clone(), w.drive.root.clone()}
			w.begin("f", "1", "d/g", "2")

			c.change(w, backups)
			w.a.notify(".")
			w.a.pauses(c.cause)
			w.require(w.a.pair.AllowRemovals() != nil, "that may count as a removal")

			w.a.keep()
			w.must(w.a.round())
			w.a.has("f", "1", "d/g", "2")
			w.drive.has("f", "1", "d/g", "2")
		})
	}
}

func TestHintsOutlastAnAbsentDrive(t *testing.T) {
	for err, state := range map[error]PairState{fs.ErrNotExist: Paused, context.DeadlineExceeded: Offline} {
		w := worldWith(t, "f", "1")
		w.a.write("f", "2")
		w.a.failure[drive] = err
		w.a.round()
		w.require(w.a.pair.Report().State == state && w.a.pair.Due().After(w.now), "it should be %s", state)
		w.expect("f", "2")
	}
}

func TestFileThatIsOpenedDuringItsCopyWaits(t *testing.T) {
	w := worldWith(t, "f", "1")
	w.a.write("f", "2")
	w.before(func(c *call) bool { return c.op == "create" }, func(*call) { w.drive.find("f").writers++ })
	w.a.round()
	w.drive.has("f", "1")
}

func TestLoneWriterAfterAFaultInNewDirectories(t *testing.T) {
	atEveryCall(t, 1, faults, func(w *world) { w.a.make("d/e", Dir) }, func(w *world) {
		w.a.write("d/e", "1")
		w.expect("d/e", "1")
	})
}

func TestPowerCutAfterACrashUndoesNothing(t *testing.T) {
	atEveryCall(t, 1, faults[:1], func(w *world) { w.a.make("d", Dir) }, func(w *world) {
		w.a.round()
		w.drive.cutPower(nil)
		w.drive.notify(".")
		w.expect("d", "/")
	})
}

func TestNameOfAConflictIsNeverMissing(t *testing.T) {
	atEveryCall(t, 1, faults, func(w *world) {
		w.a.write("db", sqliteMagic+"1")
		w.drive.write("db", sqliteMagic+"2")
	}, func(w *world) {
		w.require(w.a.find("db") != nil, "the name is missing")
		w.expect("db", sqliteMagic+"2", "db.conflict-1", sqliteMagic+"1")
	})
}

func TestRenameWaitsForASilentPeer(t *testing.T) {
	w := worldWith(t, "d/f", "1", "g", "2")
	w.a.move("d", "e")
	w.a.move("g", "h")

	w.hook = func(c *call) {
		w.require(c.op != "create", "it copies")
		if c.op == "writers" && c.side == drive {
			c.err = ErrMaybeWriter
		}
	}

	w.settle()
	w.expect("e/f", "1", "h", "2")
}

func TestRenameOfALargeFolderNeedsFewItems(t *testing.T) {
	w := worldWith(t, manyFiles("d", 30)...)
	w.b.move("d", "e")
	w.must(w.b.pair.withTrees(t.Context(), func(r *syncRound) error {
		s := r.newDiffScanner(r.base)
		s.mayUseOutline = true
		top := s.scan(nil)
		p, err := makePlan(top, nil)
		items := len(slices.Collect(top.subtree()))
		w.require(items == 5 && len(p.renamesOfDirs()[stageMove]) == 1, "%d items, and the plan %v", items, p)
		return err
	}))
}

func TestDirectoryBecomesPrivateBeforeItsNewFilesTravel(t *testing.T) {
	atEveryCall(t, 1, faults, func(w *world) {
		w.begin("d/f", "1")
		w.a.setAttrs("d", 0o700, 0)
		w.a.write("d/secret", "2")
	}, func(w *world) {
		w.require(w.drive.find("d/secret") == nil || w.drive.find("d").private(), "others can read it")
		w.expect("d/f", "1", "d/secret", "2")
		w.require(w.b.find("d").private(), "it is not private")
	})
}
