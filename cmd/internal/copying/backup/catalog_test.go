package backup

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestRestoreRefusesAmbiguousSnapshot(t *testing.T) {
	var snapshots []resticSnapshot
	addSnapshot := func(id, path string, tags ...string) {
		snapshots = append(snapshots, resticSnapshot{
			ID:    id,
			Time:  time.Unix(int64(len(snapshots)), 0),
			Paths: []string{path},
			Tags:  tags,
		})
	}

	expectChosen := func(id, want string) {
		t.Helper()
		run := restoreRun{RestoreJob: RestoreJob{Snapshot: id, Note: func(string) {}}}
		if got, err := run.chooseRun(t.Context(), snapshots, func(*resticSnapshot) {}); got.ID != want ||
			(err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", id, got.ID, err, want)
		}
	}

	expectChosen("", "")
	addSnapshot("a1", "/dfs/photos/.snapshots/backup-11", "dfs")
	addSnapshot("a2", "/dfs/.snapshots/backup-11/photos", "dfs")
	addSnapshot("b", "/dfs/.snapshots/backup-11/photos", "dfs", incompleteTag)
	addSnapshot("c", "/backup-11.json", settingsTag)
	addSnapshot("d", "/home")
	for id, want := range map[string]string{"": "a2", "a": "", "b": "b", "c": ""} {
		expectChosen(id, want)
	}

	addSnapshot("e", "/dfs/.snapshots/backup-22", "dfs")
	expectChosen("", "")
}

func TestRestoreOffersLastRunBeforeFileLoss(t *testing.T) {
	for _, emptied := range []int{0, 1, 3, 9, 77, 299} {
		runs := make([]resticSnapshot, 300)
		measurements := 0
		for i := range runs {
			runs[i] = resticSnapshot{
				ID:   fmt.Sprintf("%04d", i),
				Time: time.Unix(int64(1000-i), 0),
				Tags: []string{"dfs"},
			}
		}
		want := runs[emptied].ID

		screen := ""
		answers := []string{"", "1", "none", want}
		run := restoreRun{RestoreJob: RestoreJob{
			Note: func(text string) { screen += text },
			Ask: func(context.Context, string) (text string, _ error) {
				text, answers = answers[0], answers[1:]
				return text, nil
			},
		}}

		got, err := run.chooseRun(t.Context(), runs, func(s *resticSnapshot) {
			measurements++
			s.Size = (&fileTotals{Files: 20})
			if s.ID < want {
				s.Size.Files = 10
			}
		})
		if err != nil || got.ID != want || strings.Contains(screen, want+" (") != (emptied > 0) || measurements > 25 {
			t.Errorf("%d emptied runs: got %q, %v after %d counts and %s", emptied, got.ID, err, measurements, screen)
		}
	}
}

func TestRunFromFutureIsFlagged(t *testing.T) {
	now := time.Now()
	for ahead, want := range map[time.Duration]bool{time.Minute: false, time.Hour: true} {
		_, warning := compareRuns([]resticSnapshot{{Time: now.Add(ahead)}, {Time: now}}, now, func(*resticSnapshot) {})
		if (warning != "") != want {
			t.Errorf("%v ahead: %q", ahead, warning)
		}
	}
}

func TestSettingsPathsMustStayInsideBackup(t *testing.T) {
	for path, ok := range map[admin.Path]bool{".": true, "a/..b": true, "..": false, "a/../..": false, "/a": false} {
		s := backedUpDriveSettings{
			Schema:      settingsSchema,
			Snapshot:    "a",
			Directories: []admin.DirSettings{{Path: path}},
		}
		if err := s.check(); (err == nil) != ok {
			t.Errorf("%q: %v", path, err)
		}
	}
}

func TestInterleavedBackupsOfOneDriveAreFlagged(t *testing.T) {
	for ids, want := range map[string]bool{"new new old": false, "old new old": true} {
		var runs []resticSnapshot
		for id := range strings.FieldsSeq(ids) {
			runs = append(runs, resticSnapshot{Paths: []string{"/dfs/.snapshots/backup-" + id}, source: "drive"})
		}
		if _, warning := compareRuns(runs, time.Now(), func(*resticSnapshot) {}); (warning != "") != want {
			t.Errorf("%s: %q", ids, warning)
		}
	}
}
