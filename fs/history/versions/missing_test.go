package versions

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// createTree creates some paths. Those of directories end with a slash.
func (s *scenario) createTree(paths string) {
	for name := range strings.FieldsSeq(paths) {
		if dir, isDir := strings.CutSuffix(name, "/"); isDir {
			s.create(dir, meta.Dir, 0o755)
		} else {
			s.save(name, "first")
		}
	}
}

// removeTree undoes createTree in one removal.
func (s *scenario) removeTree(paths string) {
	origin := meta.RemovalOrigin{Removal: 1, Kind: meta.Deliberate}
	for _, entry := range slices.Backward(strings.Fields(paths)) {
		dir := s.stat(path.Dir(path.Clean(entry))).Ino
		name := path.Base(entry)
		if strings.HasSuffix(entry, "/") {
			s.mustApply(meta.Rmdir{Dir: dir, Name: name, Time: s.tick(), Origin: origin})
		} else {
			s.mustApply(meta.Unlink{Dir: dir, Name: name, Time: s.tick(), Origin: origin})
		}
	}
}

func (s *scenario) dropFromTrash(name string) {
	h := s.historyFor(0)
	bin, err := trash.Open(s.t.Context(), h.View, h.Who)
	s.must(err)
	op := meta.DropTrash{Time: s.tick()}
	s.must(bin.Each(s.t.Context(), name, func(entry trash.PathEntry) error {
		op.Keys = append(op.Keys, entry.Key)
		return nil
	}))
	s.mustApply(op)
}

func TestRepositoryOrDatabaseIsRestoredFromOneMoment(t *testing.T) {
	for _, unit := range []struct{ tree, top, part, cause string }{
		{"/p/ /p/.git/ /p/.git/HEAD /p/.git/index", "/p/.git", "/p/.git/index", "git"},
		{"/p/ /p/a.db /p/a.db-wal", "/p/a.db", "/p/a.db-wal", "database"},
	} {
		fromTrash := strings.ReplaceAll(unit.tree, "/ ", " ")
		fromSnapshot := "/p " + strings.Join(strings.Fields(fromTrash)[1:], "@1 ") + "@1"
		otherTime := " " + unit.top + ":other-time"
		skipped := "/p " + unit.top + ":" + unit.cause
		dropped := map[string]string{"database": " /p:dropped"}[unit.cause]

		for script, want := range map[string]string{
			"then rm":                       fromTrash,
			"snapshot write then rm":        fromTrash,
			"then save rm":                  fromTrash,
			"then write rm":                 fromTrash + otherTime,
			"snapshot write then write rm":  fromTrash + otherTime,
			"snapshot then write rm":        fromTrash + otherTime,
			"then snapshot write rm":        strings.Replace(fromTrash, unit.part, unit.part+"@1", 1),
			"snapshot then rm drop":         fromSnapshot + dropped + otherTime,
			"then write snapshot rm drop":   fromSnapshot + otherTime,
			"then rm drop":                  "/p" + dropped + " " + unit.top + ":" + unit.cause,
			"then write-during-the-removal": skipped,
		} {
			t.Run(unit.cause+" "+script, func(t *testing.T) {
				s := newScenario(t)
				request := RestoreRequest{Path: "/p"}
				s.createTree(unit.tree)

				for event := range strings.FieldsSeq(script) {
					switch event {
					case "then":
						request.At = s.tick()
					case "snapshot":
						s.snapshot()
					case "save":
						s.save(unit.part, "later")
					case "write":
						s.edit(unit.part, "later")
					case "rm":
						s.removeTree(unit.tree)
					case "drop":
						s.dropFromTrash(unit.part)
					default:
						rest := strings.TrimSuffix(unit.tree, " "+unit.part)
						s.removeTree(unit.part)
						s.edit(rest[strings.LastIndex(rest, " ")+1:], "later")
						s.removeTree(rest)
					}
				}

				s.requirePlan(teacher, request, want)
			})
		}
	}
}

func TestDroppedNamesAreCountedUnlessASnapshotHasThem(t *testing.T) {
	s := newScenario(t)
	s.createTree("/p/ /p/d/ /p/d/old")
	s.snapshot()
	s.createTree("/p/new")
	request := RestoreRequest{Path: "/p", At: s.tick(), OnlyMissing: true}
	s.removeTree("/p/ /p/d/ /p/d/old /p/new")

	s.dropFromTrash("/p/d")
	s.requirePlan(teacher, request, "/p /p/d@1 /p/d/old@1 /p/new /p/d/old:other-time")

	s.dropFromTrash("/p/new")
	s.requirePlan(teacher, request, "/p /p/d@1 /p/d/old@1 /p:dropped /p/d/old:other-time")
}

func TestDroppedFilesCreatedLaterAreNotReported(t *testing.T) {
	const project, scratch = "/p/ /p/.git/ /p/.git/HEAD /p/a.db /p/f", "/p/tmp /p/.git/tmp"
	s := newScenario(t)
	s.createTree(project)
	request := RestoreRequest{Path: "/p", At: s.tick()}
	s.createTree(scratch)
	s.removeTree(project + " " + scratch)

	s.dropFromTrash("/p/tmp")
	s.dropFromTrash("/p/.git/tmp")
	s.requirePlan(teacher, request, "/p /p/.git /p/.git/HEAD /p/a.db /p/f")

	s.dropFromTrash("/p/.git/HEAD")
	s.requirePlan(teacher, request, "/p /p/a.db /p/f /p/.git:git")
}

func TestDroppedLaterSaveIsReported(t *testing.T) {
	s := newScenario(t)
	s.createTree("/p/ /p/f")
	request := RestoreRequest{Path: "/p", At: s.tick()}
	s.createTree("/p/new")
	s.move("/p/new", "/p/f")
	s.removeTree("/p/ /p/f")

	s.dropFromTrash("/p/f")
	s.requirePlan(teacher, request, "/p /p/f:no-version")
}

func TestDatabaseRestoreIncludesItsJournal(t *testing.T) {
	const files = "/a.db /a.db-wal /travel /travel-journal"
	s := newScenario(t)
	s.createTree(files)
	s.snapshot()
	s.save("/a.db", "later")
	betweenSaves := s.tick()
	s.save("/a.db-wal", "last")
	afterSaves := s.tick()
	s.removeTree(files)

	s.requirePlan(teacher, RestoreRequest{Path: "/a.db", At: afterSaves}, "/a.db /a.db-wal")
	s.requirePlan(teacher, RestoreRequest{Path: "/a.db", At: afterSaves, To: "/b.db"}, "/b.db /b.db-wal")
	s.requirePlan(teacher, RestoreRequest{Path: "/a.db", At: betweenSaves},
		"/a.db /a.db-wal /a.db:other-time /a.db-wal:other-time")
	s.requirePlan(teacher, RestoreRequest{Path: "/a.db", Newest: true}, "/a.db@1 /a.db-wal@1")
	s.requirePlan(teacher, RestoreRequest{Path: "/travel", At: afterSaves}, "/travel")

	s.createTree("/a.db-wal")
	if _, err := s.historyFor(teacher).PlanRestore(t.Context(),
		RestoreRequest{Path: "/a.db", At: afterSaves}); !errors.Is(err, fault.Refused) {
		t.Errorf("beside a newer journal: %v", err)
	}
}

func TestDatabaseNewerThanItsJournalIsRestoredAlone(t *testing.T) {
	s := newScenario(t)
	s.createTree("/a.db /a.db-wal")
	s.removeTree("/a.db-wal")
	s.save("/a.db", "later")
	afterSave := s.tick()
	s.removeTree("/a.db")

	s.requirePlan(teacher, RestoreRequest{Path: "/a.db", At: afterSave}, "/a.db")
}

func TestBackupRemovedLastDoesNotHideItsFile(t *testing.T) {
	s := newScenario(t)
	s.createTree("/p/ /p/f")
	s.move("/p/f", "/p/f~")
	s.save("/p/f", "later")
	restoreTime := s.tick()
	s.removeTree("/p/ /p/f~ /p/f")

	s.requirePlan(teacher, RestoreRequest{Path: "/p", At: restoreTime}, "/p /p/f /p/f~")
	s.requirePlan(teacher, RestoreRequest{Path: "/p", At: restoreTime, OnlyMissing: true}, "/p /p/f")
}

func TestSnapshotRestoreAddsNoPartialRepoOrReaders(t *testing.T) {
	const project = "/home/p/ /home/p/.git/ /home/p/.git/a /home/p/.git/b /home/p/f"
	s := newScenario(t)
	s.mustApply(meta.SetTrashRetention{Dir: meta.Root})
	s.createTree("/home/ " + project)
	s.chmod("/home/p/.git/b", 0o600)
	s.snapshot()

	s.removeTree("/home/p/.git/a")
	s.requirePlan(teacher, RestoreRequest{Path: "/home/p/.git/a", Newest: true}, "/home/p/.git/a:git")
	s.createTree("/home/p/.git/a")
	s.removeTree(project)

	s.requirePlan(pupil, RestoreRequest{Path: "/home/p", Newest: true, To: "/out/p"},
		"/out/p@1 /out/p/f@1 /home/p/.git:denied")

	s = newScenario(t)
	s.mustApply(meta.SetTrashRetention{Dir: meta.Root})
	s.create("/home", meta.Dir, 0o700)
	s.createTree("/home/f")
	s.snapshot()
	s.remove("/home/f")
	s.chmod("/home", 0o755)

	if plan := s.requirePlan(0, RestoreRequest{Path: "/home/f", Newest: true}, "/home/f@1"); !plan.Steps[0].Narrowed {
		t.Error("everybody may read the file")
	}
}

func TestDropsAtOlderFormatLevelAreAlwaysReported(t *testing.T) {
	s := newScenarioAtLevel(t, level.Everyday-1)
	s.createTree("/p/")
	request := RestoreRequest{Path: "/p", At: s.tick(), OnlyMissing: true}
	s.createTree("/p/a /p/b")
	s.removeTree("/p/ /p/a /p/b")

	s.dropFromTrash("/p/a")
	_, err := s.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Everyday}))
	s.must(err)
	s.dropFromTrash("/p/b")

	s.requirePlan(teacher, request, "/p /p:dropped")
}
