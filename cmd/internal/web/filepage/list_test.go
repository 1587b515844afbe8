package filepage

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
)

// pageFixture is a handler with one scope, at first that of the dashboard.
type pageFixture struct {
	*testing.T
	handler *Handler
	scope   RequestAccessScope
	drive   string
}

func newPageFixture(t *testing.T) pageFixture {
	drive := t.TempDir()
	root, err := os.OpenRoot(drive)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { root.Close() })
	return pageFixture{t, New(), RequestAccessScope{Root: root, Prefix: "/", History: true, Dashboard: true}, drive}
}

func (p pageFixture) send(method, address string, head http.Header) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, p.scope.routeBase()+address[1:], nil)
	r.Header = head
	p.handler.Serve(w, r, p.scope)
	return w
}

func (p pageFixture) request(method, address string) (int, string) {
	w := p.send(method, address, nil)
	return w.Code, w.Body.String()
}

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

// fetchListing returns a list, and the paths in it.
func (p pageFixture) fetchListing(address string) (l dirListing, paths []string) {
	p.Helper()
	code, text := p.request(http.MethodGet, address)
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		p.Fatalf("%s: %d %s", address, code, text)
	}
	for _, e := range l.Entries {
		name, _ := url.PathUnescape(e.Path)
		paths = append(paths, name)
	}
	return l, paths
}

func TestNamesSortNaturallyWithFoldersFirst(t *testing.T) {
	want := []string{"a/", "Z/", "0", "00", "9", "10", "99999999999999999999", "100000000000000000000", "a",
		"ä1", "Ä2", "A\u03083", "B", "b", "IMG_02.jpg", "IMG_2.jpg", "img_3.jpg", "IMG_10.jpg", "IMG_10a.jpg", "Łódź",
		"Maße", "Mast", "v1.9", "v1.10", "ёж", "иск", "йод", "\xfe", "\xff", "._a"}
	var last naturalNameSortKey
	for _, text := range want {
		name, dir := strings.CutSuffix(text, "/")
		r := nameKey(name, dir)
		if r <= last || r.name() != name {
			t.Errorf("%q does not follow %q", r.name(), last.name())
		}
		last = r
	}
}

func TestLargeDirectoryIsSortedAcrossPages(t *testing.T) {
	p := newPageFixture(t)
	p.handler.sortLimit = pageSize + 20
	p.createFiles("z/")
	want := []string{"z"}
	for i := range 2*pageSize + 100 {
		want = append(want, fmt.Sprint("IMG_", i))
	}
	p.createFiles(want[1:]...)

	var got []string
	for more := ""; ; {
		l, paths := p.fetchListing("/list/?" + more)
		got = append(got, paths...)
		more = l.More
		if l.Total != len(want) {
			t.Errorf("%d names in all", l.Total)
		}
		if more == "" {
			break
		}
	}

	if !slices.Equal(got, want) {
		t.Errorf("%d names: %q", len(got), got)
	}

	p.createFiles("a/")
	if err := os.Chtimes(p.drive, time.Unix(1, 0), time.Unix(1, 0)); err != nil { // whatever the clock's tick
		t.Fatal(err)
	}
	if _, paths := p.fetchListing("/list/"); paths[0] != "a" {
		t.Errorf("after a change the list begins with %q", paths[0])
	}
}

func TestSearchMatchesWordsAndGlobsWithinLimits(t *testing.T) {
	p := newPageFixture(t)
	p.createFiles("Tax 2024.pdf", "b/deep/tax [old].PDF", "a/taxes/x", "a/other.pdf")
	p.createSymlink("..", "a/loop")

	for query, want := range map[string][]string{
		"/?find=tax":        {"Tax 2024.pdf", "a/taxes", "b/deep/tax [old].PDF"},
		"/b?find=tax":       {"b/deep/tax [old].PDF"},
		"/?find=2024+TAX":   {"Tax 2024.pdf"},
		"/?find=t*.pdf":     {"Tax 2024.pdf", "b/deep/tax [old].PDF"},
		"/?find=%5Bold":     {"b/deep/tax [old].PDF"},
		"/?find=not-a-name": nil,
	} {
		if l, got := p.fetchListing("/search" + query); !slices.Equal(got, want) || l.Stopped {
			t.Errorf("%s: %q, stopped: %v", query, got, l.Stopped)
		}
	}

	p.handler.searchLimit = 3
	if l, got := p.fetchListing("/search/?find=tax"); len(got) != 1 || !l.Stopped {
		t.Errorf("with a limit: %q, stopped: %v", got, l.Stopped)
	}

	p.handler.searchLimit = searchNamesMax
	for i := range pageSize + 1 {
		p.createFiles(fmt.Sprint("many/n", i))
	}
	if l, got := p.fetchListing("/search/many?find=n"); len(got) != pageSize || !l.Stopped {
		t.Errorf("%d of too many names, stopped: %v", len(got), l.Stopped)
	}
}

func TestOnlyLinksToFilesOfTheDriveCanBeDownloaded(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the links of this test are those of Unix")
	}

	p := newPageFixture(t)
	p.createFiles("file", "dir/")
	for target, want := range map[string]bool{"file": true, "dir": false, "none": false, p.drive + "/file": false} {
		name := "to" + strings.ReplaceAll(target, "/", "-")
		p.createSymlink(target, name)
		l, _ := p.fetchListing("/entry/" + name)
		code, _ := p.request(http.MethodGet, "/file/"+name)
		if e := l.Entries[0]; e.File != want || e.Target != target || (code == http.StatusOK) != want {
			t.Errorf("%s: %+v, and the download ends with %d", target, e, code)
		}
	}
}

func TestPaginationListsEveryNameOnce(t *testing.T) {
	p := newPageFixture(t)
	const n = 2*pageSize + 100
	for i := range n {
		if err := os.WriteFile(filepath.Join(p.drive, fmt.Sprintf("f%04d+&\xff", i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	ask := func(query string) (l dirListing) {
		_, text := p.request(http.MethodGet, "/list/?"+query)
		if err := json.Unmarshal([]byte(text), &l); err != nil || len(l.Entries) > pageSize {
			t.Fatalf("%s: %d entries, %v", query, len(l.Entries), err)
		}
		return l
	}

	for _, most := range []int{sortedMax, pageSize} { // the second is too small for the whole directory
		p.handler.sortLimit = most
		var names []string
		for more := ""; ; {
			l := ask(more)
			for _, e := range l.Entries {
				names = append(names, e.Name)
			}
			if more = l.More; more == "" {
				break
			}
		}

		if !slices.IsSorted(names) {
			t.Error("the names are not sorted")
		}
		slices.Sort(names)
		if len(names) != n || len(slices.Compact(names)) != n {
			t.Errorf("%d names of %d", len(names), n)
		}
		if found := ask("find=F000"); len(found.Entries) != 10 || found.More != "" {
			t.Errorf("found %d names, more %q", len(found.Entries), found.More)
		}
	}
}

func TestHugeDirectoryIsListedCompletely(t *testing.T) {
	testenv.NeedAll(t, "makes many files")
	p := newPageFixture(t)
	n := testenv.ByTier(20_000, 20_000, 1_000_000)

	if err := os.WriteFile(filepath.Join(p.drive, "0"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for i := 1; i < n; i++ {
		first := strconv.Itoa(i / 50_000 * 50_000) // a file has 65,000 names at most
		name := filepath.Join(p.drive, strconv.Itoa(i))
		var err error
		if i%50_000 == 0 {
			err = os.WriteFile(name, nil, 0o600)
		} else {
			err = os.Link(filepath.Join(p.drive, first), name)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	seen := make(map[string]bool, n)
	began := time.Now()
	for more := ""; ; {
		var l dirListing
		_, text := p.request(http.MethodGet, "/list/?"+more)
		if err := json.Unmarshal([]byte(text), &l); err != nil || len(l.Entries) > pageSize {
			t.Fatalf("%s: %d entries, %v", more, len(l.Entries), err)
		}
		if more == "" {
			t.Logf("the first page after %v", time.Since(began))
		}
		for _, e := range l.Entries {
			seen[e.Name] = true
		}
		if more = l.More; more == "" {
			break
		}
	}

	if len(seen) != n {
		t.Errorf("%d names of %d", len(seen), n)
	}
	t.Logf("all after %v", time.Since(began))
}
