package dashboard

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// createFiles makes files that contain their names, and directories for names that end in a slash.
func (p pageFixture) createFiles(names ...string) {
	p.Helper()
	for _, name := range names {
		dir, file := filepath.Split(p.drive + "/" + name)
		err := os.MkdirAll(dir, 0o700)
		if err == nil && file != "" {
			err = os.WriteFile(dir+file, []byte(name), 0o600)
		}
		if err != nil {
			p.Fatal(err)
		}
	}
}

func (p pageFixture) createSymlink(target, name string) {
	if err := os.Symlink(target, filepath.Join(p.drive, name)); err != nil {
		p.Skip("no symlinks here: ", err)
	}
}

// listPaths returns the paths in a list.
func (p pageFixture) listPaths(address string) (paths []string) {
	p.Helper()
	var listing struct{ Entries []struct{ Path string } }
	code, text := p.request(http.MethodGet, address, "")
	if err := json.Unmarshal([]byte(text), &listing); err != nil {
		p.Fatalf("%s: %d %s", address, code, text)
	}
	for _, e := range listing.Entries {
		name, _ := url.PathUnescape(e.Path)
		paths = append(paths, name)
	}
	return paths
}

func TestMoveAndDeleteCheckTargetsAndStayInDrive(t *testing.T) {
	p := startDashboard(t, Options{})
	p.createFiles("a", "b", "dir/inner", "empty/")
	outside := pageFixture{T: t, drive: t.TempDir()}
	outside.createFiles("kept")
	p.createSymlink(outside.drive, "out")
	p.createSymlink(outside.drive, "dir/out")
	p.createSymlink(filepath.Join("..", "a"), "dir/relative")
	p.createSymlink(filepath.Join(p.drive, "a"), "dir/absolute")

	const post, del = http.MethodPost, http.MethodDelete
	for _, c := range []struct {
		method, address string
		want            int
	}{
		{post, "/move/a?to=b", http.StatusConflict},
		{post, "/move/a?to=a", http.StatusNoContent},
		{post, "/move/a", http.StatusBadRequest},
		{post, "/move/?to=x", http.StatusBadRequest},
		{post, "/move/none?to=x", http.StatusNotFound},
		{post, "/move/a?to=none/x", http.StatusNotFound},
		{post, "/move/dir?to=dir/x", http.StatusBadRequest},
		{post, "/move/dir?to=empty&replace", http.StatusBadRequest},
		{post, "/move/a?to=empty&replace", http.StatusBadRequest},
		{post, "/move/dir/relative?to=a&replace", http.StatusBadRequest},
		{post, "/move/dir/absolute?to=a&replace", http.StatusBadRequest},
		{post, "/move/a?to=out/a", http.StatusInternalServerError},
		{post, "/move/out/kept?to=x", http.StatusInternalServerError},
		{del, "/file/out/kept?all", http.StatusInternalServerError},
		{del, "/file/?all", http.StatusBadRequest},
		{del, "/file/none?all", http.StatusNotFound},
		{del, "/file/dir", http.StatusConflict},
		{post, "/move/a?to=b&replace", http.StatusNoContent},
		{post, "/move/b?to=empty/c%2B", http.StatusNoContent},
		{del, "/file/dir?all", http.StatusNoContent},
		{del, "/file/out?all", http.StatusNoContent},
	} {
		if code, text := p.request(c.method, c.address, ""); code != c.want {
			t.Errorf("%s %s: %d %s, want %d", c.method, c.address, code, text, c.want)
		}
	}

	if remaining := p.listPaths("/search/"); !slices.Equal(remaining, []string{"empty", "empty/c+"}) {
		t.Errorf("left: %q", remaining)
	}
	if _, text := p.request(http.MethodGet, "/file/empty/c+", ""); text != "a" {
		t.Errorf("the moved file has %q", text)
	}
	if names, err := os.ReadDir(outside.drive); err != nil || len(names) != 1 || names[0].Name() != "kept" {
		t.Errorf("outside of the drive: %v %v", names, err)
	}
}
