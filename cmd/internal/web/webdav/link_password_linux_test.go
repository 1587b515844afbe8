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
	linkPassword    = "grüne Wiese"
	formContentType = "Content-Type: application/x-www-form-urlencoded"
)

func (f *fixture) addProtectedLink(kind access.GrantKind, name string) string {
	_, secret, err := f.credentials().AddLink(access.Credential{
		Kind:    kind,
		Path:    admin.Path(f.path(name)),
		Account: access.CurrentAccount(),
		Until:   f.now.Add(time.Hour),
		Limit:   1 << 20,
	}, access.Credential{}, linkPassword, f.now)
	f.must(err)
	return access.LinkPath(secret)
}

func TestLinkPasswordGuardsEveryRoute(t *testing.T) {
	f := newFixture(t)
	f.writeFile("party/a", "cake")
	ticket := "Cookie: " + ticketCookie + "=" // holds the previous link's ticket in later rounds
	for kind, name := range map[access.GrantKind]string{
		access.Folder: "party",
		access.File:   "party/a",
		access.Upload: "party",
	} {
		if kind != access.Folder && !testenv.All() {
			continue // passwords are slow
		}

		link := f.addProtectedLink(kind, name)
		lines := []string{"OPTIONS " + link, "GET " + link + filepage.Routes + "style.css/../file/a"}
		for method := range writerMethods {
			lines = append(lines, method+" "+link+"a")
		}
		for _, pattern := range filepage.Patterns() {
			lines = append(lines, strings.Replace(pattern, " /", " "+link+filepage.Routes, 1)+"a")
		}

		f.expectBody(f.request(403, "GET "+link, "", "Accept: text/html"), "<form", "!party", "!alert")
		f.request(200, "GET "+link+filepage.Routes+"style.css", "")
		f.expectBody(f.request(403, "POST "+link, "password=", formContentType), "<form", "not the password")
		typed := "password=" + url.QueryEscape("gru\u0308ne Wiese ")
		f.request(403, "POST "+link, typed, formContentType, "Sec-Fetch-Site: cross-site")
		w := f.request(303, "POST "+link+"a?b", typed, formContentType)

		for _, line := range lines {
			f.request(401, line, "", noPassword)
			f.request(401, line, "", ticket) // and with the server's own password
			f.request(403, line, "", "Sec-Fetch-Site: same-origin")
		}

		cookie, err := http.ParseSetCookie(w.Header().Get("Set-Cookie"))
		f.must(err)
		if !cookie.HttpOnly || cookie.Path+"/" != link || w.Header().Get("Location") != link+"a?b" {
			t.Error(w.Header())
		}

		ticket = "Cookie: " + ticketCookie + "=" + cookie.Value
		f.request(200, "GET "+link, "", basicAuthHeader(linkPassword))
		f.Server = New(f.opts)
		f.request(200, "GET "+link, "", ticket)
		f.request(401, "GET /", "", ticket, basicAuthHeader(linkPassword))
	}
	f.expectTree("party", "party/a")
}

func TestGuessingLinkPasswordLocksOnlyThatLink(t *testing.T) {
	testenv.NeedAll(t, "it hashes many passwords")
	f := newFixture(t)
	link, other := f.addProtectedLink(access.Folder, "."), f.addProtectedLink(access.Folder, ".")

	for i := range perAddressLimit.burst {
		f.request(401, "GET "+link, "", basicAuthHeader(fmt.Sprint("guess", i)))
	}

	f.request(429, "GET "+link, "", basicAuthHeader(linkPassword))
	f.expectBody(f.request(429, "POST "+link, "password="+url.QueryEscape(linkPassword), formContentType),
		"<form", "again in 60 s")
	f.request(200, "GET /", "")
	f.request(200, "GET "+other, "", basicAuthHeader(linkPassword))

	f.now = f.now.Add(perAddressLimit.interval)
	f.request(207, "PROPFIND "+link, "", basicAuthHeader(linkPassword), "Depth: 1")
	if log := f.log.String(); strings.Contains(log, "guess") || strings.Contains(log, access.SecretOf(link)) {
		t.Error(log)
	}
}

func TestInvalidPasswordCreatesNoUnprotectedLink(t *testing.T) {
	f := newFixture(t)
	f.credentials()
	const add = "POST /.dfs-page/links/?until=2999-01-01T00:00:00Z"
	for _, text := range []string{"", "short", "+++++++++", "%zz", strings.Repeat("x", 9000)} {
		f.request(400, add, "password="+text, formContentType)
	}
	f.request(400, add, `{"password": "long enough"}`)
	f.request(400, add+"&password=long+enough", "")
	f.request(200, add, "password=long+enough", formContentType)
	f.expectBody(f.request(200, "GET /.dfs-page/links/", ""), `"protected":true`, `!"protected":false`)
}
