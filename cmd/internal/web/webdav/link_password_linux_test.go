package webdav

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/testenv"
)

const (
	linkPassword = "grüne Wiese"
	asForm       = "Content-Type: application/x-www-form-urlencoded"
)

func (f *fixture) protectedLink(kind access.GrantKind, name string) string {
	_, secret, err := f.table().AddLink(access.LoginOrShareLink{Kind: kind, Path: admin.Path(f.path(name)),
		Account: access.CurrentAccount(),
		Until:   f.now.Add(time.Hour), Limit: 1 << 20}, access.LoginOrShareLink{}, linkPassword, f.now)
	f.must(err)
	return access.LinkPath(secret)
}

func TestAPasswordGuardsEveryRouteOfItsLink(t *testing.T) {
	f := newFixture(t)
	f.write("party/a", "cake")
	ticket := "Cookie: " + ticketCookie + "=" // later that of the previous link
	for kind, name := range map[access.GrantKind]string{access.Folder: "party", access.File: "party/a",
		access.Upload: "party"} {
		if kind != access.Folder && !testenv.All() {
			continue // passwords are slow
		}

		link := f.protectedLink(kind, name)
		lines := []string{"OPTIONS " + link, "GET " + link + filepage.Routes + "style.css/../file/a"}
		for method := range writerMethods {
			lines = append(lines, method+" "+link+"a")
		}
		for _, pattern := range filepage.Patterns() {
			lines = append(lines, strings.Replace(pattern, " /", " "+link+filepage.Routes, 1)+"a")
		}

		f.says(f.ask(403, "GET "+link, "", "Accept: text/html"), "<form", "!party", "!alert")
		f.ask(200, "GET "+link+filepage.Routes+"style.css", "")
		f.says(f.ask(403, "POST "+link, "password=", asForm), "<form", "not the password")
		typed := "password=" + url.QueryEscape("gru\u0308ne Wiese ")
		f.ask(403, "POST "+link, typed, asForm, "Sec-Fetch-Site: cross-site")
		w := f.ask(303, "POST "+link+"a?b", typed, asForm)

		for _, line := range lines {
			f.ask(401, line, "", noPassword)
			f.ask(401, line, "", ticket) // and with the server's own password
			f.ask(403, line, "", "Sec-Fetch-Site: same-origin")
		}

		cookie, err := http.ParseSetCookie(w.Header().Get("Set-Cookie"))
		f.must(err)
		if !cookie.HttpOnly || cookie.Path+"/" != link || w.Header().Get("Location") != link+"a?b" {
			t.Error(w.Header())
		}

		ticket = "Cookie: " + ticketCookie + "=" + cookie.Value
		f.ask(200, "GET "+link, "", basic(linkPassword))
		f.Server = New(f.opts)
		f.ask(200, "GET "+link, "", ticket)
		f.ask(401, "GET /", "", ticket, basic(linkPassword))
	}
	f.tree("party", "party/a")
}

func TestGuessingALinksPasswordLocksOnlyThatLink(t *testing.T) {
	testenv.NeedAll(t, "it hashes many passwords")
	f := newFixture(t)
	link, other := f.protectedLink(access.Folder, "."), f.protectedLink(access.Folder, ".")

	for i := range perAddressLimit.burst {
		f.ask(401, "GET "+link, "", basic(fmt.Sprint("guess", i)))
	}

	f.ask(429, "GET "+link, "", basic(linkPassword))
	f.says(f.ask(429, "POST "+link, "password="+url.QueryEscape(linkPassword), asForm), "<form", "again in 60 s")
	f.ask(200, "GET /", "")
	f.ask(200, "GET "+other, "", basic(linkPassword))

	f.now = f.now.Add(perAddressLimit.interval)
	f.ask(207, "PROPFIND "+link, "", basic(linkPassword), "Depth: 1")
	if log := f.log.String(); strings.Contains(log, "guess") || strings.Contains(log, access.SecretOf(link)) {
		t.Error(log)
	}
}

func TestABadPasswordMakesNoOpenLink(t *testing.T) {
	f := newFixture(t)
	f.table()
	const add = "POST /.dfs-page/links/?until=2999-01-01T00:00:00Z"
	for _, text := range []string{"", "short", "+++++++++", "%zz", strings.Repeat("x", 9000)} {
		f.ask(400, add, "password="+text, asForm)
	}
	f.ask(400, add, `{"password": "long enough"}`)
	f.ask(400, add+"&password=long+enough", "")
	f.ask(200, add, "password=long+enough", asForm)
	f.says(f.ask(200, "GET /.dfs-page/links/", ""), `"protected":true`, `!"protected":false`)
}
