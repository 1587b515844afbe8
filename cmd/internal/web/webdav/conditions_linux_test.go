package webdav

import (
	"net/http"
	"os"
	"testing"
	"time"

	"dfs/cmd/internal/web/webdav/access"
)

func TestEndedLockTokenIsIgnoredWithPresentTag(t *testing.T) {
	f := newFixture(t)
	bob := f.addLogin(access.Writer, "bob", ".", "")
	f.writeFile("a", "old")
	f.writeFile("b", "other")
	token := f.request(200, "LOCK /a", writeLock).Header().Get("Lock-Token")
	ended := "If: (" + token + ")"
	presentTag := func() string { return "If-Match: " + f.request(200, "HEAD /a", "").Header().Get("ETag") }
	firstTag := presentTag()

	f.Server = New(f.opts)
	f.request(412, "PUT /a", "x", ended)
	f.request(412, "PUT /a", "x", ended, "If-Match: *")
	f.request(412, "PUT /a", "x", "If: ("+token+` ["other"])`, firstTag)
	f.request(412, "PUT /a", "x", "If: (<DAV:no-lock>)", firstTag)
	f.request(412, "MOVE /a", "", ended, firstTag, "Destination: /b")
	f.request(204, "PUT /a", "saved", ended, firstTag)
	f.request(412, "PUT /a", "x", ended, firstTag)
	f.request(204, "PUT /a", "saved again", "If: <http://example.com/a> ("+token+")", presentTag())

	// A lock that another client has taken since then still binds, until it expires.
	bobsToken := "If: (" + f.request(200, "LOCK /a", writeLock, bob).Header().Get("Lock-Token") + ")"
	f.request(423, "PUT /a", "x", ended, presentTag())
	f.request(412, "PUT /b", "x", bobsToken, "If-Match: "+f.request(200, "HEAD /b", "").Header().Get("ETag"))
	f.expectFile("a", "saved again")

	f.now = f.now.Add(lockDurationMax)
	f.request(204, "PUT /a", "late", bob, bobsToken, presentTag())
	f.expectFile("b", "other")
}

func TestNotModifiedNeedsExactDate(t *testing.T) {
	f := newFixture(t)
	f.writeFile("a", "restored")
	modified := time.Unix(1e9, 5e8)
	f.must(os.Chtimes(f.path("a"), modified, modified))

	for _, line := range []string{"GET /a", "HEAD /a", "GET /.dfs-page/file/a"} {
		for offset, want := range map[time.Duration]int{-time.Second: 200, 0: 304, time.Second: 200} {
			f.request(want, line, "", "If-Modified-Since: "+modified.Add(offset).UTC().Format(http.TimeFormat))
		}
	}
}
