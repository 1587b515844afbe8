package dashboard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// create makes files that contain their names, and directories for names that end in a slash.
func (p page) create(names ...string) {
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

func (p page) link(target, name string) {
	if err := os.Symlink(target, filepath.Join(p.drive, name)); err != nil {
		p.Skip("no symlinks here: ", err)
	}
}

// listed returns a list, and the paths in it.
func (p page) listed(address string) (l listing, paths []string) {
	p.Helper()
	code, text := p.ask(http.MethodGet, address, "")
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		p.Fatalf("%s: %d %s", address, code, text)
	}
	for _, e := range l.Entries {
		name, _ := url.PathUnescape(e.Path)
		paths = append(paths, name)
	}
	return l, paths
}

func TestOrderOfNames(t *testing.T) {
	want := []string{"a/", "Z/", "0", "00", "9", "10", "99999999999999999999", "100000000000000000000", "a", "B", "b",
		"IMG_02.jpg", "IMG_2.jpg", "img_3.jpg", "IMG_10.jpg", "IMG_10a.jpg", "v1.9", "v1.10",
		"ä1", "Ä2", "\xfe", "\xff"}
	var last rank
	for _, text := range want {
		name, dir := strings.CutSuffix(text, "/")
		r := rankOf(name, dir)
		if r <= last || r.name() != name {
			t.Errorf("%q does not follow %q", r.name(), last.name())
		}
		last = r
	}
}

func TestALargeDirectoryIsSortedAcrossItsPages(t *testing.T) {
	p := serve(t, Options{})
	p.s.sorted = onePage + 20
	p.create("z/")
	want := []string{"z"}
	for i := range 2*onePage + 100 {
		want = append(want, fmt.Sprint("IMG_", i))
	}
	p.create(want[1:]...)
	var got []string
	for more := ""; ; {
		l, paths := p.listed("/list/?" + more)
		if got, more = append(got, paths...), l.More; l.Total != len(want) {
			t.Errorf("%d names in all", l.Total)
		}
		if more == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%d names: %q", len(got), got)
	}
	p.create("a/")
	if err := os.Chtimes(p.drive, time.Unix(1, 0), time.Unix(1, 0)); err != nil { // whatever the clock's tick
		t.Fatal(err)
	}
	if _, paths := p.listed("/list/"); paths[0] != "a" {
		t.Errorf("after a change the list begins with %q", paths[0])
	}
}

func TestSearch(t *testing.T) {
	p := serve(t, Options{})
	p.create("Tax 2024.pdf", "b/deep/tax [old].PDF", "a/taxes/x", "a/other.pdf")
	p.link("..", "a/loop")
	for query, want := range map[string][]string{
		"/?find=tax":        {"Tax 2024.pdf", "a/taxes", "b/deep/tax [old].PDF"},
		"/b?find=tax":       {"b/deep/tax [old].PDF"},
		"/?find=2024+TAX":   {"Tax 2024.pdf"},
		"/?find=t*.pdf":     {"Tax 2024.pdf", "b/deep/tax [old].PDF"},
		"/?find=%5Bold":     {"b/deep/tax [old].PDF"},
		"/?find=not-a-name": nil,
	} {
		if l, got := p.listed("/search" + query); !slices.Equal(got, want) || l.Stopped {
			t.Errorf("%s: %q, stopped: %v", query, got, l.Stopped)
		}
	}
	p.s.looked = 3
	if l, got := p.listed("/search/?find=tax"); len(got) != 1 || !l.Stopped {
		t.Errorf("with a limit: %q, stopped: %v", got, l.Stopped)
	}
	p.s.looked = mostLooked
	for i := range onePage + 1 {
		p.create(fmt.Sprint("many/n", i))
	}
	if l, got := p.listed("/search/many?find=n"); len(got) != onePage || !l.Stopped {
		t.Errorf("%d of too many names, stopped: %v", len(got), l.Stopped)
	}
}

func TestMoveAndDelete(t *testing.T) {
	p := serve(t, Options{})
	p.create("a", "b", "dir/inner", "empty/")
	outside := page{T: t, drive: t.TempDir()}
	outside.create("kept")
	p.link(outside.drive, "out")
	p.link(outside.drive, "dir/out")
	p.link(filepath.Join("..", "a"), "dir/relative")
	p.link(filepath.Join(p.drive, "a"), "dir/absolute")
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
		if code, text := p.ask(c.method, c.address, ""); code != c.want {
			t.Errorf("%s %s: %d %s, want %d", c.method, c.address, code, text, c.want)
		}
	}
	if _, left := p.listed("/search/"); !slices.Equal(left, []string{"empty", "empty/c+"}) {
		t.Errorf("left: %q", left)
	}
	if _, text := p.ask(http.MethodGet, "/file/empty/c+", ""); text != "a" {
		t.Errorf("the moved file has %q", text)
	}
	if names, err := os.ReadDir(outside.drive); err != nil || len(names) != 1 || names[0].Name() != "kept" {
		t.Errorf("outside of the drive: %v %v", names, err)
	}
}

func TestOnlyLinksToFilesOfTheDriveCanBeDownloaded(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the links of this test are those of Unix")
	}
	p := serve(t, Options{})
	p.create("file", "dir/")
	for target, want := range map[string]bool{"file": true, "dir": false, "none": false, p.drive + "/file": false} {
		name := "to" + strings.ReplaceAll(target, "/", "-")
		p.link(target, name)
		l, _ := p.listed("/entry/" + name)
		code, _ := p.ask(http.MethodGet, "/file/"+name, "")
		if e := l.Entries[0]; e.File != want || e.Target != target || (code == http.StatusOK) != want {
			t.Errorf("%s: %+v, and the download ends with %d", target, e, code)
		}
	}
}
