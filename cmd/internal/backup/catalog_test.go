package backup

import (
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestARestoreDoesNotGuessItsSnapshot(t *testing.T) {
	var all []saved
	add := func(id, path string, tags ...string) {
		all = append(all, saved{ID: id, Time: time.Unix(int64(len(all)), 0), Paths: []string{path}, Tags: tags})
	}
	expect := func(id, want string) {
		t.Helper()
		if got, err := choose(all, id); got.ID != want || (err == nil) != (want != "") {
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

func TestSettingsStayWithinTheBackup(t *testing.T) {
	for path, ok := range map[admin.Path]bool{".": true, "a/..b": true, "..": false, "a/../..": false, "/a": false} {
		s := settings{Schema: settingsSchema, Snapshot: "a", Directories: []admin.DirSettings{{Path: path}}}
		if err := s.check(); (err == nil) != ok {
			t.Errorf("%q: %v", path, err)
		}
	}
}
