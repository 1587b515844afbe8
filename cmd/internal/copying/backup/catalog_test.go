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
	var all []resticSnapshot
	add := func(id, path string, tags ...string) {
		all = append(all, resticSnapshot{
			ID:    id,
			Time:  time.Unix(int64(len(all)), 0),
			Paths: []string{path},
			Tags:  tags,
		})
	}

	expect := func(id, want string) {
		t.Helper()
		r := restoreRun{RestoreJob: RestoreJob{Snapshot: id, Note: func(string) {}}}
		if got, err := r.chooseRun(t.Context(), all, func(*resticSnapshot) {}); got.ID != want ||
			(err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", id, got.ID, err, want)
		}
	}

	expect("", "")
	add("a1", "/dfs/photos/.snapshots/backup-11", "dfs")
	add("a2", "/dfs/.snapshots/backup-11/photos", "dfs")
	add("b", "/dfs/.snapshots/backup-11/photos", "dfs", incompleteTag)
	add("c", "/backup-11.json", settingsTag)
	add("d", "/home")
	for id, want := range map[string]string{"": "a2", "a": "", "b": "b", "c": ""} {
		expect(id, want)
	}

	add("e", "/dfs/.snapshots/backup-22", "dfs")
	expect("", "")
}

func TestRestoreOffersLastRunBeforeFileLoss(t *testing.T) {
	for _, emptied := range []int{0, 1, 3, 9, 77, 299} {
		runs := make([]resticSnapshot, 300)
		measured := 0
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
		r := restoreRun{RestoreJob: RestoreJob{
			Note: func(text string) { screen += text },
			Ask: func(context.Context, string) (text string, _ error) {
				text, answers = answers[0], answers[1:]
				return text, nil
			},
		}}

		got, err := r.chooseRun(t.Context(), runs, func(s *resticSnapshot) {
			measured++
			s.Size = (&fileTotals{Files: 20})
			if s.ID < want {
				s.Size.Files = 10
			}
		})
		if err != nil || got.ID != want || strings.Contains(screen, want+" (") != (emptied > 0) || measured > 25 {
			t.Errorf("%d emptied runs: got %q, %v after %d counts and %s", emptied, got.ID, err, measured, screen)
		}
	}
}

func TestRunFromFutureIsFlagged(t *testing.T) {
	now := time.Now()
	for ahead, want := range map[time.Duration]bool{time.Minute: false, time.Hour: true} {
		_, doubt := compareRuns([]resticSnapshot{{Time: now.Add(ahead)}, {Time: now}}, now, func(*resticSnapshot) {})
		if (doubt != "") != want {
			t.Errorf("%v ahead: %q", ahead, doubt)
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
		if _, doubt := compareRuns(runs, time.Now(), func(*resticSnapshot) {}); (doubt != "") != want {
			t.Errorf("%s: %q", ids, doubt)
		}
	}
}
