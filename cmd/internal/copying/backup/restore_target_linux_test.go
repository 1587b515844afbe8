package backup

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
)

func TestOnlyEmptyFoldersAreReplaced(t *testing.T) {
	for name, create := range map[string]func(path, outside string) error{
		"folder": func(path, _ string) error { return os.Mkdir(path, 0o700) },
		"file":   func(path, _ string) error { return os.WriteFile(path, nil, 0o600) },
		"link":   func(path, outside string) error { return os.Symlink(filepath.Dir(outside), path) },
	} {
		top := t.TempDir()
		outside := filepath.Join(t.TempDir(), "empty")
		path := filepath.Join(top, "ann", name)
		dir, err := os.Open(top)
		err = errors.Join(err, os.Mkdir(outside, 0o700), os.Mkdir(filepath.Dir(path), 0o700), create(path, outside))
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()

		state := TargetStateOf(top)
		err = removeEmptyFolders(dir, emptyDepth)
		_, lstatErr := os.Lstat(path)
		_, outsideErr := os.Stat(outside)
		wantRemoved := name == "folder"
		if (state == NoFiles) != wantRemoved || (err == nil) != wantRemoved || (lstatErr != nil) != wantRemoved ||
			outsideErr != nil {
			t.Errorf("%s: %v, %v, %v, %v", name, state, err, lstatErr, outsideErr)
		}
	}
}

func TestRemoteRepositoryIsDetectedWithoutPassword(t *testing.T) {
	dir := t.TempDir()
	restic, err := newRestic(Repository(dir+"/old"), admin.BackupAccess{Password: []byte("a")}, t.TempDir(), false, nil)
	if err != nil {
		t.Skip("restic is missing: install restic")
	}
	if err := restic.create(t.Context()); err != nil {
		t.Fatal(err)
	}

	keys, _ := os.ReadDir(dir + "/old/keys")
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(dir)))
	mux.HandleFunc("/old/keys/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Write([]byte(`["` + keys[0].Name() + `"]`))
	})
	server := httptest.NewServer(mux)
	defer server.Close()

	for name, want := range map[string]bool{"/old": true, "/new": false} {
		if inUse, err := Repository("rest:" + server.URL + name).InUse(t.Context()); inUse != want || err != nil {
			t.Errorf("%s: %v, %v", name, inUse, err)
		}
	}
}
