package versions

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/extent"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// editorScenario is a scenario with a faster clock, in which programs save /p/x.
type editorScenario struct {
	*scenario
	savedFiles []meta.Ino  // one for each save
	saveTimes  []meta.Time // one after each save
}

func newEditorScenario(t *testing.T, format uint32) *editorScenario {
	s := &editorScenario{scenario: newScenarioAtLevel(t, format)}
	s.createTree("/p/ /p/x")
	s.recordSaveAndWait(time.Hour)
	return s
}

func (s *editorScenario) tickMillisecond() meta.Time {
	s.now += meta.Time(time.Millisecond)
	return s.now
}

// recordSaveAndWait notes the current file and a time at which it is current, and advances the clock by d.
func (s *editorScenario) recordSaveAndWait(d time.Duration) {
	s.savedFiles = append(s.savedFiles, s.stat("/p/x").Ino)
	s.saveTimes = append(s.saveTimes, s.now+meta.Time(d/2))
	s.now += meta.Time(d)
}

func (s *editorScenario) write(name, text string) {
	file := s.stat(name)
	now := s.tickMillisecond()
	s.mustApply(meta.Commit{
		Ino:      file.Ino,
		TruncGen: file.TruncGen,
		End:      int64(len(text)),
		Mtime:    now,
		Time:     now,
		Extents:  []extent.Extent{extent.NewInline(1, text)},
	})
}

func (s *editorScenario) writeNew(name string) {
	s.mustApply(meta.Create{
		Dir:  s.stat(path.Dir(name)).Ino,
		Name: path.Base(name),
		Type: meta.File,
		Mode: 0o644,
		UID:  teacher,
		GID:  teacher,
		Time: s.tickMillisecond(),
	})
	s.write(name, fmt.Sprint("save ", len(s.savedFiles)))
}

// rename ignores a missing file, as does unlink.
func (s *editorScenario) rename(from, to string) {
	if s.stat(from).Ino != 0 {
		s.mustApply(meta.Rename{
			OldDir:  s.stat(path.Dir(from)).Ino,
			OldName: path.Base(from),
			UID:     teacher,
			NewDir:  s.stat(path.Dir(to)).Ino,
			NewName: path.Base(to),
			Time:    s.tickMillisecond(),
		})
	}
}

func (s *editorScenario) unlink(name string) {
	if s.stat(name).Ino != 0 {
		s.mustApply(meta.Unlink{
			Dir:    s.stat(path.Dir(name)).Ino,
			Name:   path.Base(name),
			Time:   s.tickMillisecond(),
			Origin: meta.RemovalOrigin{Kind: meta.Deliberate},
		})
	}
}

func (s *editorScenario) saveWithBackup(backup string) {
	s.writeNew("/p/new")
	s.rename("/p/x", backup)
	s.rename("/p/new", "/p/x")
}

func (s *editorScenario) versionsOf(uid uint32, name string) (files []meta.Ino) {
	_, earlier, err := s.historyFor(uid).List(s.t.Context(), name)
	s.must(err)
	for _, v := range slices.Backward(earlier) {
		files = append(files, v.Ino)
	}
	return files
}

// restoredInode returns the file whose contents /p/x gets by a restore of a path, or 0.
func (s *editorScenario) restoredInode(top string, at meta.Time) meta.Ino {
	plan, err := s.historyFor(teacher).PlanRestore(s.t.Context(), RestoreRequest{Path: top, At: at})
	s.must(err)
	for _, step := range plan.Steps {
		if step.Path == "/p/x" {
			return meta.LiveIno(step.From.Ino)
		}
	}
	return 0
}

func TestBackupsAreVersionsUntilTheirSuccessorsArrive(t *testing.T) {
	programs := map[string]func(*editorScenario){
		"Blender": func(s *editorScenario) {
			s.unlink("/p/x1")
			s.saveWithBackup("/p/x1")
		},
		"Blender with two backups": func(s *editorScenario) {
			s.unlink("/p/x2")
			s.rename("/p/x1", "/p/x2")
			s.saveWithBackup("/p/x1")
		},
		"sed -i.bak": func(s *editorScenario) { s.saveWithBackup("/p/x.bak") },
		"Emacs": func(s *editorScenario) {
			s.rename("/p/x", "/p/x~")
			s.writeNew("/p/x")
		},
	}

	for name, save := range programs {
		for _, pause := range []time.Duration{2 * time.Second, 62 * time.Second} {
			t.Run(fmt.Sprint(name, " ", pause), func(t *testing.T) {
				const saves = 4
				s := newEditorScenario(t, level.Newest)
				for range saves {
					save(s)
					s.recordSaveAndWait(pause)
				}
				for _, backup := range []string{"/p/x1", "/p/x2", "/p/x.bak", "/p/x~"} {
					s.unlink(backup)
				}

				if got := s.versionsOf(teacher, "/p/x"); !slices.Equal(got, s.savedFiles[:saves]) {
					t.Errorf("the versions are %v, want %v", got, s.savedFiles[:saves])
				}
				for i, want := range s.savedFiles[:saves] {
					for _, top := range []string{"/p/x", "/p"} {
						if got := s.restoredInode(top, s.saveTimes[i]); got != want {
							t.Errorf("%s after save %d: file %d, want %d", top, i, got, want)
						}
					}
				}
			})
		}
	}
}

func TestRemovedBackupKeepsItsOwnTrashEntry(t *testing.T) {
	s := newEditorScenario(t, level.Newest)
	s.saveWithBackup("/p/x.bak")
	s.recordSaveAndWait(time.Hour)
	s.unlink("/p/x.bak")

	sources, err := s.historyFor(teacher).Sources(t.Context(), "/p/x.bak")
	s.must(err)
	entry := sources.InTrash.Entry
	removedAt := sources.InTrash.Replaced
	if entry == nil || entry.Name != "x.bak" || entry.IsVersion() || removedAt != s.now ||
		entry.Key.Keep != trash.DefaultRetention {
		t.Fatalf("the trash has %+v", entry)
	}

	s.requirePlan(teacher, RestoreRequest{Path: "/p", At: s.saveTimes[0]}, "/p/x")
	s.requirePlan(teacher, RestoreRequest{Path: "/p", At: s.saveTimes[1]}, "/p/x.bak")
	s.requirePlan(teacher, RestoreRequest{Path: "/p/x", ID: trash.ID(entry.Key)}, "/p/x")

	s.chmod("/p", 0o777)
	s.chmod("/p/x", 0o600)
	if got := s.versionsOf(pupil, "/p/x"); len(got) > 0 {
		t.Errorf("a pupil gets the versions %v of a private file", got)
	}
}

func TestQuickSaveIsListedAtItsOwnTime(t *testing.T) {
	s := newEditorScenario(t, level.Newest)
	s.saveWithBackup("/p/x1")
	s.recordSaveAndWait(30 * time.Second)
	s.unlink("/p/x1")

	sources, err := s.historyFor(teacher).Sources(t.Context(), "/p")
	s.must(err)
	if got := s.restoredInode("/p", sources.Changes[0].Began-1); got != s.savedFiles[0] {
		t.Errorf("undoing %+v gives file %d, want %d", sources.Changes[0], got, s.savedFiles[0])
	}
}

func TestOnlyUnchangedBackupInSameFolderIsVersion(t *testing.T) {
	for name, c := range map[string]struct {
		backup       string
		changeBackup func(*editorScenario)
		format       uint32
		wantVersion  bool
	}{
		"chmod":               {"/p/x1", func(s *editorScenario) { s.chmod("/p/x1", 0o600) }, level.Newest, true},
		"written":             {"/p/x1", func(s *editorScenario) { s.write("/p/x1", "other") }, level.Newest, false},
		"written, with tilde": {"/p/x~", func(s *editorScenario) { s.write("/p/x~", "other") }, level.Newest, false},
		"other folder":        {"/out/x1", func(*editorScenario) {}, level.SafeDefaults, false},
		"no move records":     {"/p/x1", func(*editorScenario) {}, level.SafeDefaults, true},
		"old level":           {"/p/x1", func(*editorScenario) {}, level.WayBack - 1, false},
		"old level, tilde":    {"/p/x~", func(*editorScenario) {}, level.WayBack - 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newEditorScenario(t, c.format)
			s.saveWithBackup(c.backup)
			s.recordSaveAndWait(time.Hour)
			c.changeBackup(s)
			s.unlink(c.backup)

			listed := len(s.versionsOf(teacher, "/p/x")) > 0
			restored := s.restoredInode("/p/x", s.saveTimes[0]) != 0
			if listed != c.wantVersion || restored != c.wantVersion {
				t.Errorf("listed: %v, restored: %v", listed, restored)
			}
		})
	}
}

func TestLateRemovedBackupDoesNotHideLaterSave(t *testing.T) {
	s := newEditorScenario(t, level.Newest)
	s.saveWithBackup("/p/x.bak")
	s.recordSaveAndWait(time.Hour)
	s.snapshot()
	s.save("/p/x", "third")
	s.unlink("/p/x.bak")
	restoreTime := s.tick()
	s.write("/p/x", "fourth")

	s.requirePlan(teacher, RestoreRequest{Path: "/p/x", At: restoreTime}, "/p/x:no-version")
}

func TestExistingBackupHasTheContentsOfItsFormerName(t *testing.T) {
	s := newEditorScenario(t, level.Newest)
	s.saveWithBackup("/p/x.bak")
	s.save("/p/x", "third")

	plan := s.requirePlan(teacher, RestoreRequest{Path: "/p", At: s.saveTimes[0]}, "/p/x")
	if got := plan.Steps[0].From.Ino; got != s.savedFiles[0] {
		t.Errorf("got file %d, want %d", got, s.savedFiles[0])
	}
}

func TestBackupMovedBackIsDatedByLastSave(t *testing.T) {
	s := newEditorScenario(t, level.Newest)
	s.saveWithBackup("/p/x1")
	s.recordSaveAndWait(time.Hour)
	s.rename("/p/x1", "/p/x")
	s.recordSaveAndWait(time.Hour)
	s.saveWithBackup("/p/x1")
	s.recordSaveAndWait(time.Hour)
	s.unlink("/p/x1")

	for _, i := range []int{1, 2} {
		if got := s.restoredInode("/p/x", s.saveTimes[i]); got != s.savedFiles[i] {
			t.Errorf("after save %d: file %d, want %d", i, got, s.savedFiles[i])
		}
	}
}

// The next save fills the name of the draft again, as if the document were its backup.
func TestQuickSavesThroughOneDraftNameKeepTheirTimes(t *testing.T) {
	for _, draft := range []string{"/p/x.new", "/p/.x.tmp", "/p/draft"} {
		s := newEditorScenario(t, level.Newest)
		s.unlink("/p/x")
		s.recordSaveAndWait(time.Hour)
		for range 3 {
			s.writeNew(draft)
			s.rename(draft, "/p/x")
			s.recordSaveAndWait(2 * time.Second)
		}

		for i := 1; i < 3; i++ {
			if got := s.restoredInode("/p/x", s.saveTimes[1+i]); got != s.savedFiles[1+i] {
				t.Errorf("through %s, after save %d: file %d, want %d", draft, i, got, s.savedFiles[1+i])
			}
			if draft != "/p/draft" {
				s.requirePlan(teacher, RestoreRequest{Path: "/p", At: s.saveTimes[1+i]}, "/p/x")
			}
		}
	}
}

func TestSnapshotOfFileRenamedToBackupIsNotTrusted(t *testing.T) {
	for name, c := range map[string]struct {
		slow, chmod bool
	}{
		"quick successor":        {false, false},
		"quick successor, chmod": {false, true},
		"slow successor":         {true, false},
		"slow successor, chmod":  {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newEditorScenario(t, level.Newest)
			s.snapshot()
			s.rename("/p/x", "/p/x.bak")
			if c.slow {
				s.tick()
			}
			s.writeNew("/p/x")
			restoreTime := s.tick()
			s.write("/p/x", "in place")
			if c.chmod {
				s.chmod("/p/x.bak", 0o640)
			}

			s.requirePlan(teacher, RestoreRequest{Path: "/p/x", At: restoreTime}, "/p/x:no-version")
		})
	}
}
