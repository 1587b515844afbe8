package filepage

import (
	"archive/zip"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// newGuestFixture serves a read-only link to a folder with symbolic links, a pipe, snapshots and an unfinished upload.
func newGuestFixture(t *testing.T) pageFixture {
	p := newPageFixture(t)
	p.scope = RequestAccessScope{Root: p.scope.Root, Prefix: "/.link/x/", Title: "top", ReadOnly: true}
	p.createFiles("a", "dir/b", `dir/..\c`, "empty/", ".snapshots/old/secret", ".upload-"+strings.Repeat("A", 26),
		"../secret")
	for name, target := range map[string]string{
		"dir/to-a":  "../a",
		"past":      ".snapshots/old",
		"out":       "..",
		"dir/twice": "../past/secret",
		"absolute":  p.drive + "/../secret",
		"loop":      "loop",
	} {
		p.createSymlink(target, name)
	}
	if err := syscall.Mkfifo(p.drive+"/pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestEveryRouteKeepsItsScope(t *testing.T) {
	p := newGuestFixture(t)
	for allowed, scope := range map[string]RequestAccessScope{
		"":                                 {UploadOnly: true, History: true},
		"entry file thumb":                 {File: "a", History: true},
		"entry file thumb list search zip": {},
		"zip search list thumb file entry": {ReadOnly: true, History: true},
	} {
		scope.Root = p.scope.Root
		scope.Prefix = "/"
		p.scope = scope
		for route := range routes {
			method, routeName, _ := strings.Cut(route, " ")
			code, text := p.request(method, "/"+routeName+"/a")
			if (code != http.StatusForbidden) != (method == "GET" && strings.Contains(allowed, routeName)) {
				t.Errorf("%+v: %s: %d %s", scope, route, code, text)
			}
		}

		for _, route := range []string{"POST /run", "GET /live", "GET /follow", "PUT /file/a", "DELETE /file/a"} {
			method, address, _ := strings.Cut(route, " ")
			if code, _ := p.request(method, address); code != http.StatusNotFound {
				t.Errorf("%s: %d", route, code)
			}
		}
	}

	p.scope = RequestAccessScope{Root: p.scope.Root, Prefix: "/", History: true}
	if w := p.send("POST", "/trash/a", http.Header{"Sec-Fetch-Site": {"cross-site"}}); w.Code != http.StatusForbidden {
		t.Errorf("from another site: %d", w.Code)
	}
}

func TestHiddenNamesCannotBeReached(t *testing.T) {
	p := newGuestFixture(t)
	expectRefused := func(names ...string) {
		for _, name := range names {
			for _, route := range []string{"/list/", "/entry/", "/search/", "/file/", "/thumb/", "/zip/"} {
				if code, text := p.request("GET", route+name); code != http.StatusNotFound &&
					code != http.StatusForbidden {
					t.Errorf("%s%s: %d %q", route, name, code, text)
				}
			}
		}
	}

	expectRefused(".snapshots", ".snapshots/old/secret", "past", "past/secret", "dir/twice", "out", "out/secret",
		"absolute", "loop", "a/below", "%00", ".upload-"+strings.Repeat("A", 26))
	for address, want := range map[string]string{
		"/list/":   "dir empty a",
		"/search/": `dir empty a dir/..\c dir/b dir/to-a`,
	} {
		if listing, got := p.fetchListing(address); strings.Join(got, " ") != want || listing.Full != "" {
			t.Errorf("%s: %q in %q", address, got, listing.Full)
		}
	}

	if code, _ := p.request("GET", "/zip/?only=past/secret"); code != http.StatusNotFound {
		t.Errorf("a part of a snapshot as an archive: %d", code)
	}

	p.createSymlink("a", "shared")
	p.scope.File = "shared"
	expectRefused("", "a", "dir/b", "shared")
}

func TestZipHasSelectedFilesAndListsOmittedOnes(t *testing.T) {
	p := newGuestFixture(t)
	p.scope.ReadOnly = false
	for address, want := range map[string]string{
		"/zip/dir": omittedListName + "=dir/twice: a symbolic link or a special file\r\n" +
			` dir/..%5Cc=dir/..\c dir/b=dir/b dir/to-a=a`,
		"/zip/?only=empty&only=../dir/b&only=.snapshots": "top/dir/b=dir/b top/empty/=",
		"/zip/?only=a&only=empty/x&only=./a&only=empty":  "top/a=a top/empty/=",
		"/zip/?only=pipe": omittedListName + "=top/pipe: a symbolic link or a special file\r\n",
	} {
		_, text := p.request("GET", address)
		archive, err := zip.NewReader(strings.NewReader(text), int64(len(text)))
		if err != nil {
			t.Fatal(address, err)
		}

		var got []string
		for _, f := range archive.File {
			r, _ := f.Open()
			content, err := io.ReadAll(r)
			got = append(got, f.Name+"="+string(content))
			if err != nil {
				t.Error(err)
			}
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q", address, got)
		}
	}
}

func TestOnlyHarmlessFilesOpenInPlace(t *testing.T) {
	p := newGuestFixture(t)
	const downloadType = "application/octet-stream"
	for name, want := range map[string]string{
		"a.html":  downloadType,
		"a.SVG":   downloadType,
		"a.xhtml": downloadType,
		"a.pdf":   "application/pdf",
		"a.css":   plainText,
		"a.JPG":   "image/jpeg",
		"a.MOV":   "video/quicktime",
	} {
		p.createFiles(name)
		header := p.send("GET", "/file/"+name+"?show", nil).Header()
		if header.Get("Content-Type") != want || !strings.HasPrefix(header.Get("Content-Security-Policy"), "sandbox;") {
			t.Errorf("%s: %v", name, header)
		}
	}
}

func TestListAndSearchSortByNameTimeOrSize(t *testing.T) {
	p := newPageFixture(t)
	for i, name := range []string{"bbb", "z/", "a", "cc"} {
		p.createFiles(name)
		if err := os.Chtimes(p.drive+"/"+name, time.Time{}, time.Unix(int64(i-1), 0)); err != nil {
			t.Fatal(err)
		}
	}

	p.handler.sortLimit = 2 // so that the list has two pages, and is kept
	for sort, want := range map[string]string{
		"name":    "z a bbb cc",
		"newest":  "z cc a bbb",
		"oldest":  "z bbb a cc",
		"largest": "z bbb cc a",
	} {
		listing, firstPage := p.fetchListing("/list/?sort=" + sort)
		_, secondPage := p.fetchListing("/list/?sort=" + sort + "&" + listing.More)
		_, found := p.fetchListing("/search/?sort=" + sort)
		if got := append(firstPage, secondPage...); strings.Join(got, " ") != want || !slices.Equal(found, got) {
			t.Errorf("%s: %q, and a search has %q", sort, got, found)
		}
	}
}

func TestReadOnlyZipRevealsNoHiddenNames(t *testing.T) {
	p := newGuestFixture(t)
	p.createSymlink("dir", "listed")
	_, text := p.request("GET", "/zip/")
	if strings.Count(text, errSpecial.Error()) != 1 || !strings.Contains(text, "top/listed: ") {
		t.Errorf("%q", text)
	}
}
