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

func (p pageFixture) send(method, address string, header http.Header) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, p.scope.routeBase()+address[1:], nil)
	r.Header = header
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
func (p pageFixture) fetchListing(address string) (listing dirListing, paths []string) {
	p.Helper()
	code, text := p.request(http.MethodGet, address)
	if err := json.Unmarshal([]byte(text), &listing); err != nil {
		p.Fatalf("%s: %d %s", address, code, text)
	}
	for _, e := range listing.Entries {
		name, _ := url.PathUnescape(e.Path)
		paths = append(paths, name)
	}
	return listing, paths
}

func TestNamesSortNaturallyWithFoldersFirst(t *testing.T) {
	want := []string{"a/", "Z/", "0", "00", "9", "10", "99999999999999999999", "100000000000000000000", "a",
		"ä1", "Ä2", "A\u03083", "B", "b", "IMG_02.jpg", "IMG_2.jpg", "img_3.jpg", "IMG_10.jpg", "IMG_10a.jpg", "Łódź",
		"Maße", "Mast", "v1.9", "v1.10", "ёж", "иск", "йод", "\xfe", "\xff", "._a"}
	var last naturalNameSortKey
	for _, text := range want {
		name, dir := strings.CutSuffix(text, "/")
		key := nameKey(name, dir)
		if key <= last || key.name() != name {
			t.Errorf("%q does not follow %q", key.name(), last.name())
		}
		last = key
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
	for nextPage := ""; ; {
		listing, paths := p.fetchListing("/list/?" + nextPage)
		got = append(got, paths...)
		nextPage = listing.More
		if listing.Total != len(want) {
			t.Errorf("%d names in all", listing.Total)
		}
		if nextPage == "" {
			break
		}
	}

	if !slices.Equal(got, want) {
		t.Errorf("%d names: %q", len(got), got)
	}

	p.createFiles("a/")
	if err := os.Chtimes(p.drive, time.Unix(1, 0), time.Unix(1, 0)); err != nil { // the clock may be coarse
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
		"/?find=tax+2*.pdf": {"Tax 2024.pdf"},
		"/?find=%5Bold":     {"b/deep/tax [old].PDF"},
		"/?find=not-a-name": nil,
	} {
		if listing, got := p.fetchListing("/search" + query); !slices.Equal(got, want) || listing.Stopped {
			t.Errorf("%s: %q, stopped: %v", query, got, listing.Stopped)
		}
	}

	p.handler.searchLimit = 3
	if listing, got := p.fetchListing("/search/?find=tax"); len(got) != 1 || !listing.Stopped {
		t.Errorf("with a limit: %q, stopped: %v", got, listing.Stopped)
	}

	p.handler.searchLimit = searchNamesMax
	for i := range pageSize + 1 {
		p.createFiles(fmt.Sprint("many/n", i))
	}
	if listing, got := p.fetchListing("/search/many?find=n"); len(got) != pageSize || !listing.Stopped {
		t.Errorf("%d of too many names, stopped: %v", len(got), listing.Stopped)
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
		listing, _ := p.fetchListing("/entry/" + name)
		code, _ := p.request(http.MethodGet, "/file/"+name)
		if e := listing.Entries[0]; e.File != want || e.Target != target || (code == http.StatusOK) != want {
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

	fetchPage := func(query string) (listing dirListing) {
		_, text := p.request(http.MethodGet, "/list/?"+query)
		if err := json.Unmarshal([]byte(text), &listing); err != nil || len(listing.Entries) > pageSize {
			t.Fatalf("%s: %d entries, %v", query, len(listing.Entries), err)
		}
		return listing
	}

	for _, sortLimit := range []int{sortedMax, pageSize} { // the second is too small for the whole directory
		p.handler.sortLimit = sortLimit
		var names []string
		for nextPage := ""; ; {
			listing := fetchPage(nextPage)
			for _, e := range listing.Entries {
				names = append(names, e.Name)
			}
			if nextPage = listing.More; nextPage == "" {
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
		if found := fetchPage("find=F000"); len(found.Entries) != 10 || found.More != "" {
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
	start := time.Now()
	for nextPage := ""; ; {
		var listing dirListing
		_, text := p.request(http.MethodGet, "/list/?"+nextPage)
		if err := json.Unmarshal([]byte(text), &listing); err != nil || len(listing.Entries) > pageSize {
			t.Fatalf("%s: %d entries, %v", nextPage, len(listing.Entries), err)
		}
		if nextPage == "" {
			t.Logf("the first page after %v", time.Since(start))
		}
		for _, e := range listing.Entries {
			seen[e.Name] = true
		}
		if nextPage = listing.More; nextPage == "" {
			break
		}
	}

	if len(seen) != n {
		t.Errorf("%d names of %d", len(seen), n)
	}
	t.Logf("all after %v", time.Since(start))
}
