package webdav

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/cmd/internal/web/webdav/access"
)

const acceptsHTML, navigationHeader = "Accept: text/html", "Sec-Fetch-Dest: document"

func TestHTMLListingLinksToEveryNameOnce(t *testing.T) {
	f := newFixture(t)
	f.writeFile("zoo/a", "text")
	f.must(os.Symlink("../secret", f.path("out")))
	want := []string{"/zoo/"}
	for i := range 2001 {
		name := fmt.Sprintf("%d a&b+c;#?%%\xff", i)
		f.must(os.Link(f.path("zoo/a"), f.path(name)))
		want = append(want, href(name, false))
	}

	var got []string
	pages := []string{""}
	links := regexp.MustCompile(`(?:href|src)="([^"]*)"`)
	for i := 0; i < min(len(pages), 3); i++ {
		for _, m := range links.FindAllStringSubmatch(f.request(200, "GET /"+pages[i], "").Body.String(), -1) {
			if strings.HasPrefix(m[1], "?") {
				pages = append(pages, m[1])
			} else {
				got = append(got, m[1])
			}
		}
	}

	if !slices.Equal(got, want) {
		t.Errorf("%d links on the pages %q, first %q", len(got), pages, got[:min(3, len(got))])
	}

	f.expectBody(f.request(200, "GET /zoo", "", acceptsHTML, navigationHeader), "webdav.js", "url=?after=", "!/zoo/a")
	f.expectBody(f.request(200, "GET /zoo?after=", "", acceptsHTML, navigationHeader), `"/zoo/a"`, "!refresh")
}

func TestLinkPagesListOnlySharedNames(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"a#", "sibling", ".snapshots/old"} {
		f.writeFile(name, "text")
	}
	f.must(os.Symlink(".snapshots/old", f.path("past")))
	f.must(os.Symlink("sibling", f.path("alias")))

	folder, file := f.addLink(access.Folder, ".", 0), f.addLink(access.File, "a#", 0)
	f.expectBody(f.request(200, "GET "+folder, ""), folder+"sibling", ">alias</a><td>4 B", "!snapshots", "!/past")
	f.expectBody(f.request(200, "GET "+file+"?after=", "", acceptsHTML), file+"a%23", "!sibling")
	f.expectBody(f.request(200, "GET "+f.addLink(access.Upload, ".", 1<<20)+"?after=", ""), "!sibling")
}

func TestReadOnlyServerHidesHistory(t *testing.T) {
	f := newFixture(t)
	f.writeFile(".snapshots/s/a", "old")
	f.opts.ReadOnly = true
	f.request(404, "GET /.snapshots/s/", "")
	f.request(404, "GET /.dfs-page/file/.snapshots/s/a", "")
	for _, route := range []string{"trash/", "trash/?rules", "versions/", "earlier/a?snapshot=s", "saves/a",
		"save/a?id=1.0"} {
		f.request(403, "GET /.dfs-page/"+route, "")
	}

	// The snapshots above the served directory stay closed.
	f.writeFile("../.snapshots/s/a", "outside")
	f.must(os.Symlink("../.snapshots", f.path("above")))
	f.request(400, "GET /../.snapshots/s/a", "")
	f.request(403, "GET /above/s/a", "")
}

func TestLinksDoNotReachRescuedFiles(t *testing.T) {
	f := newFixture(t)
	f.writeFile("lost+found-1000/letter", "text")
	folder := f.addLink(access.Folder, ".", 0)
	f.expectBody(f.request(200, "GET "+folder, ""), "!found")
	f.request(404, "GET "+folder+"lost+found-1000/letter", "")
	f.request(404, "GET "+folder+".dfs-page/file/lost+found-1000/letter", "")
	f.request(200, "GET /lost+found-1000/letter", "")
}

func TestNameOfPageRoutesCannotBeCreated(t *testing.T) {
	f := newFixture(t)
	f.writeFile("a", "text")

	f.request(403, "MKCOL /.dfs-page", "")
	f.request(403, "PUT /.dfs-page", "text")
	f.request(403, "MOVE /a", "", "Destination: /.dfs-page")
	f.expectTree("a")
}
