package webdav

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/cluster"
)

const password = "correct horse"

// fixture is a server for a directory, beside which lies the file "secret".
type fixture struct {
	*testing.T
	*Server
	dir string
	now time.Time
	log bytes.Buffer
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, dir: filepath.Join(t.TempDir(), "served"), now: time.Unix(1e9, 0)}
	f.must(os.Mkdir(f.dir, 0o755))
	f.writeFile("../secret", "secret bytes")
	f.Server = New(Options{
		Open:     func() (*os.Root, error) { return os.OpenRoot(f.dir) },
		Title:    "served",
		Password: password,
		Pending:  t.TempDir(),
		Log:      slog.New(slog.NewTextHandler(&f.log, nil)),
		Now:      func() time.Time { return f.now },
	})
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fixture) writeFile(name, text string) {
	f.Helper()
	f.must(os.MkdirAll(filepath.Dir(f.path(name)), 0o755))
	f.must(os.WriteFile(f.path(name), []byte(text), 0o644))
}

func (f *fixture) expectFile(name, want string) {
	f.Helper()
	if got, err := os.ReadFile(f.path(name)); string(got) != want || err != nil {
		f.Errorf("%s has %q (%v), want %q", name, got, err, want)
	}
}

// expectTree checks all names in the directory, and that no record of a staged name is left.
func (f *fixture) expectTree(want ...string) {
	f.Helper()
	var got []string
	f.must(fs.WalkDir(os.DirFS(f.dir), ".", func(name string, _ fs.DirEntry, err error) error {
		got = append(got, name)
		return err
	}))
	if records, _ := os.ReadDir(f.opts.Pending); !slices.Equal(got[1:], want) || len(records) > 0 {
		f.Errorf("the directory has %q, want %q; records: %v", got[1:], want, records)
	}
}

// requestWithBody sends "METHOD PATH" with headers "Name: value", and checks the status.
func (f *fixture) requestWithBody(want int, line string, body io.Reader, headers ...string) *httptest.ResponseRecorder {
	f.Helper()
	method, target, _ := strings.Cut(line, " ")
	r, w := httptest.NewRequest(method, target, body), httptest.NewRecorder()
	r.SetBasicAuth("anybody", password)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}

	f.ServeHTTP(w, r)
	if w.Code != want {
		f.Errorf("%s %q: %d %s, want %d", line, headers, w.Code, w.Body, want)
	}
	return w
}

func (f *fixture) request(want int, line, body string, headers ...string) *httptest.ResponseRecorder {
	f.Helper()
	return f.requestWithBody(want, line, strings.NewReader(body), headers...)
}

// expectBody checks that a response has the texts, and lacks those that begin with "!".
func (f *fixture) expectBody(w *httptest.ResponseRecorder, texts ...string) {
	f.Helper()
	for _, text := range texts {
		if part, negated := strings.CutPrefix(text, "!"); strings.Contains(w.Body.String(), part) == negated {
			f.Errorf("want %q in %s", text, w.Body)
		}
	}
	if w.Header().Get("Content-Type") == xmlContentType {
		if _, err := parseXML(w.Body.Bytes()); err != nil {
			f.Errorf("%v: %s", err, w.Body)
		}
	}
}

// bodyThenCall returns a body that calls callback after its text, before it ends.
func bodyThenCall(text string, callback func()) io.Reader {
	return io.MultiReader(strings.NewReader(text), readerFunc(func([]byte) (int, error) {
		callback()
		return 0, io.EOF
	}))
}

type readerFunc func([]byte) (int, error)

func (r readerFunc) Read(p []byte) (int, error) { return r(p) }

func TestUnfinishedUploadKeepsOldFile(t *testing.T) {
	f := newFixture(t)
	f.request(201, "PUT /a", "old")

	longText := strings.Repeat("x", 2*chunkSize+1)
	f.requestWithBody(400, "PUT /a",
		io.MultiReader(bodyThenCall(longText, func() { f.expectFile("a", "old"); f.expectTree("a") }),
			iotest.ErrReader(io.ErrUnexpectedEOF)))
	f.requestWithBody(400, "PUT /b", iotest.ErrReader(io.ErrUnexpectedEOF))

	f.request(400, "PUT /a", "short", "X-Expected-Entity-Length: 6")
	f.request(400, "PUT /a", "x", "Content-Range: bytes 1-1/3")
	f.request(415, "PUT /a", "x", "Content-Encoding: gzip")
	f.request(409, "PUT /none/a", "x")
	f.request(409, "PUT /a/b", "x")
	f.request(405, "PUT /", "x")

	f.expectFile("a", "old")
	f.request(204, "PUT /a", longText)
	f.expectFile("a", longText)
	f.expectTree("a")
}

func TestPreconditionsAreRecheckedAtEndOfUpload(t *testing.T) {
	f := newFixture(t)
	firstETag := f.request(201, "PUT /a", "one", "If-None-Match: *", "X-OC-Mtime: 5").Header().Get("ETag")

	f.request(412, "PUT /a", "two", "If-None-Match: *")
	f.request(412, "PUT /b", "two", "If-Match: *")
	f.request(412, "PUT /a", "two", "If-Match: W/"+firstETag)
	f.request(412, "PUT /a", "two", "If-Unmodified-Since: Thu, 01 Jan 1970 00:00:04 GMT")
	f.request(304, "GET /a", "", "If-None-Match: "+firstETag)

	f.requestWithBody(412, "PUT /a",
		bodyThenCall("six", func() { f.request(204, "PUT /a", "two", "If-Match: "+firstETag, "X-OC-Mtime: 5") }),
		"If-Match: "+firstETag)
	for _, method := range []string{"DELETE", "MOVE", "COPY"} {
		f.request(412, method+" /a", "", "If-Match: "+firstETag, "Destination: /b")
	}
	f.expectFile("a", "two")
	secondETag := f.request(200, "HEAD /a", "").Header().Get("ETag")

	other, err := os.Open(f.path("a")) // as another server, in the midst of its replacement
	f.must(err)
	f.must(lockExclusive(other))
	f.request(423, "PUT /a", "six", "If-Match: "+secondETag)
	other.Close()

	f.requestWithBody(412, "PUT /a", bodyThenCall("six", func() { f.writeFile("a", "on the mount") }),
		`If-Match: "x", `+secondETag)
	f.requestWithBody(412, "PUT /b", bodyThenCall("six", func() { f.writeFile("b", "on the mount") }),
		"If-None-Match: *")
	f.expectFile("a", "on the mount")
	f.expectFile("b", "on the mount")
	f.expectTree("a", "b")
}

func TestReplacedFileKeepsItsAttributes(t *testing.T) {
	f := newFixture(t)
	f.writeFile("a", "old")
	if os.Geteuid() == 0 {
		f.must(os.Chown(f.path("a"), 12, 34))
	}
	f.must(os.Chmod(f.path("a"), 0o640|fs.ModeSetuid))
	f.must(unix.Setxattr(f.path("a"), "user.colour", []byte("red"), 0))

	var before, after unix.Stat_t
	f.must(unix.Stat(f.path("a"), &before))

	f.request(204, "PUT /a", "new", "X-OC-Mtime: 1234567890")
	f.must(unix.Stat(f.path("a"), &after))
	if _, err := unix.Getxattr(f.path("a"), "user.colour", nil); err != nil || after.Mode&0o7777 != 0o640 ||
		after.Uid != before.Uid || after.Gid != before.Gid || after.Mtim.Sec != 1234567890 {
		t.Errorf("%+v, %v", after, err)
	}
}

func TestSweepRemovesOnlyRecordedNames(t *testing.T) {
	f := newFixture(t)
	foreign := cluster.UploadPrefix + strings.Repeat("a", 26)
	f.writeFile(foreign, "of the dashboard")

	root, err := f.opts.Open()
	f.must(err)
	defer root.Close()
	staged, _, err := (&request{Server: f.Server, root: root}).newStagedName("dir/a")
	f.must(err)
	f.writeFile(staged+"/part", "of a copy")

	f.sweepStaged()
	f.expectFile(staged+"/part", "of a copy") // still in use
	f.expectBody(f.request(207, "PROPFIND /", "", "Depth: 1"), "!"+cluster.UploadPrefix)
	f.request(403, "GET /"+foreign, "")

	unmountedOpts := f.opts
	unmountedOpts.Open = func() (*os.Root, error) { return nil, syscall.ENOTCONN }
	New(unmountedOpts).sweepStaged()
	New(f.opts).sweepStaged()
	f.expectTree(foreign, "dir")
}

func TestNoRequestEscapesServedDirectory(t *testing.T) {
	f := newFixture(t)
	f.writeFile("dir/a", "inner")
	for name, target := range map[string]string{
		"up":       "..",
		"out":      "../secret",
		"absolute": f.path("../secret"),
		"loop":     "loop",
		"new":      "../made",
		"good":     "dir/a",
		"dir/back": "../../secret",
	} {
		f.must(os.Symlink(target, f.path(name)))
	}
	f.must(unix.Mkfifo(f.path("pipe"), 0o644))

	for status, targets := range map[int][]string{
		400: {"/../secret", "/%2e%2e/secret", "/dir/..%2f..%2fsecret", "/a%00"},
		403: {"/up/secret", "/up/made", "/out", "/absolute", "/loop", "/new", "/pipe", "/dir/back"},
	} {
		for _, target := range targets {
			for _, method := range []string{"GET", "PROPFIND", "PUT", "MKCOL", "DELETE", "COPY", "MOVE"} {
				f.expectBody(f.request(status, method+" "+target, "", "Destination: /got"), "!secret bytes", "!"+f.dir)
			}
			f.request(status, "LOCK "+target, lockBody("exclusive"))
			f.request(status, "PROPPATCH "+target, patchBody(`<x xmlns="y">z</x>`))
			f.request(status, "COPY /dir/a", "", "Destination: "+target)
			f.request(status, "MOVE /dir/a", "", "Destination: "+target)
		}
	}

	f.request(502, "MOVE /dir/a", "", "Destination: https://other.invalid/b")
	f.expectBody(f.request(200, "GET /good", ""), "inner")
	f.expectBody(f.request(207, "PROPFIND /", "", "Depth: 1"),
		"/good<", "/dir/<", "!/up", "!/out", "!/absolute", "!/loop", "!/new", "!/pipe")

	f.request(201, "COPY /dir", "", "Destination: /copy")
	f.request(403, "GET /copy/back", "")
	f.request(204, "DELETE /copy", "")

	f.expectFile("../secret", "secret bytes")
	if siblings, _ := os.ReadDir(f.path("..")); len(siblings) != 2 {
		t.Errorf("beside the directory: %v", siblings)
	}
}

func TestCopyAndMoveDestroyNothingByMistake(t *testing.T) {
	f := newFixture(t)
	f.writeFile("a/b/c", "deep")
	f.writeFile("file", "text")
	f.must(os.Symlink("a/b", f.path("link")))

	for _, method := range []string{"COPY", "MOVE"} {
		for _, pair := range [][2]string{
			{"/a/b", "/a"},
			{"/link/c", "/a"},
			{"/a", "/a/b"},
			{"/a", "/link/d"},
			{"/file", "/file"},
			{"/link/c", "/a/b/c"},
			{"/file", "/"},
			{"/", "/all"},
			{"/link", "/a"},
		} {
			f.request(403, method+" "+pair[0], "", "Destination: "+pair[1])
		}
		f.request(404, method+" /none", "", "Destination: /file")
		f.request(409, method+" /file", "", "Destination: /none/file")
		f.request(412, method+" /file", "", "Destination: /a", "Overwrite: F")
		f.request(400, method+" /file", "", "Destination: /a#1")
		f.request(400, method+" /file", "")
	}

	f.request(403, "DELETE /", "")
	f.request(204, "DELETE /link", "")
	f.expectTree("a", "a/b", "a/b/c", "file")

	f.request(201, "COPY /a/", "", "Destination: https://EXAMPLE.com:443/x%20y/")
	f.request(201, "COPY /a/", "", "Destination: /empty", "Depth: 0")
	f.request(204, "COPY /file", "", "Destination: /x%20y/b/c")
	f.request(204, "MOVE /x%20y", "", "Destination: /a")
	f.expectFile("a/b/c", "text")
	f.expectTree("a", "a/b", "a/b/c", "empty", "file")
}

func lockBody(scope string) string {
	return `<lockinfo xmlns="DAV:"><lockscope><` + scope + `/></lockscope><locktype><write/></locktype>` +
		`<owner><href>ann &amp; co</href></owner></lockinfo>`
}

func patchBody(properties string) string {
	return `<D:propertyupdate xmlns:D="DAV:" xmlns:Z="urn:schemas-microsoft-com:"><D:set><D:prop>` + properties +
		`</D:prop></D:set></D:propertyupdate>`
}

// The requests with which Explorer and Finder store a file.
func TestSaveSequencesOfExplorerAndFinderSucceed(t *testing.T) {
	f := newFixture(t)
	header := map[string][]string(f.request(200, "OPTIONS /", "").Header()) // the names in their exact case
	if header["DAV"][0] != "1, 2" || header["MS-Author-Via"][0] != "DAV" {
		t.Error(header)
	}

	f.expectBody(f.request(207, "PROPFIND /",
		`<propfind xmlns="DAV:"><prop><quota-available-bytes/><quota/></prop></propfind>`,
		"Depth: 0"), "</D:quota-available-bytes>", "<D:quota/></D:prop><D:status>HTTP/1.1 404")
	f.request(403, "PROPFIND /", "")
	f.request(404, "PROPFIND /._a", "", "Depth: 0")

	f.request(201, "PUT /a", "")
	token := f.request(200, "LOCK /a", lockBody("exclusive"), "Timeout: Infinite, Second-4100000000").
		Header().Get("Lock-Token")
	f.requestWithBody(204, "PUT /a", iotest.OneByteReader(strings.NewReader("text")), "If: ("+token+")",
		"X-Expected-Entity-Length: 4")
	f.expectBody(f.request(207, "PROPFIND /", "", "Depth: 1"), "!Win32")

	const date = "Wed, 20 Feb 2019 10:00:00 GMT"
	f.expectBody(f.request(207, "PROPPATCH /a", patchBody("<Z:Win32LastModifiedTime>"+date+"</Z:Win32LastModifiedTime>"+
		"<Z:Win32FileAttributes>00000020</Z:Win32FileAttributes>"), "If: <https://example.com/a> ("+token+")"),
		"200 OK", "!40")
	f.expectBody(f.request(207, "PROPFIND /", "", "Depth: 1"), date, ">00000020<", "ann &amp; co", "Second-3600")

	f.request(204, "UNLOCK /a", "", "Lock-Token: "+strings.Trim(token, "<>"))
	f.expectBody(f.request(207, "PROPPATCH /a", patchBody("<D:getetag>x</D:getetag><Z:New>1</Z:New>")), "403", "424")
	f.request(201, "COPY /a", "", "Destination: /b")
	f.expectBody(f.request(207, "PROPFIND /b", ""), ">00000020<", "!New")
	if w := f.request(206, "GET /a", "", "Range: bytes=1-2"); w.Body.String() != "ex" {
		t.Error(w.Body)
	}
}

func TestNegativePropertyCacheExpiresForNewFiles(t *testing.T) {
	info, err := os.Stat(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	var cache propertyNegativeCache
	changed := time.Unix(0, versionOf(info).ctime)
	later := changed.Add(time.Hour)
	cache.add(info, changed)
	if !cache.has(info, changed) || cache.has(info, later) {
		t.Error("the answer for a new file is not kept, or kept for ever")
	}
	cache.add(info, later)
	if !cache.has(info, later) {
		t.Error("the answer for an old file is not kept")
	}
}

func TestLocksBlockWritesUntilTheyExpire(t *testing.T) {
	f := newFixture(t)
	f.writeFile("dir/other", "")
	ifHeader := "If: (" + f.request(201, "LOCK /dir/a", lockBody("exclusive"), "Timeout: Second-60").Header().
		Get("Lock-Token") + ")"

	f.request(423, "PUT /dir/a", "x")
	f.request(423, "DELETE /dir", "")
	f.request(423, "MOVE /dir/other", "", "Destination: /dir/a")
	f.request(423, "LOCK /", lockBody("shared"))
	f.request(412, "PUT /dir/a", "x", "If: (<opaquelocktoken:x>)")
	f.request(400, "PUT /dir/a", "x", "If: (")

	f.now = f.now.Add(59 * time.Second)
	f.request(200, "LOCK /dir/a", "", ifHeader, "Timeout: Second-60")
	f.now = f.now.Add(59 * time.Second)
	f.request(204, "MOVE /dir/other", "", "Destination: /dir/a", ifHeader)
	f.request(423, "PUT /dir/a", "x")

	f.now = f.now.Add(time.Second)
	f.request(412, "LOCK /dir/a", "", ifHeader)
	f.requestWithBody(423, "PUT /dir/a", bodyThenCall("x", func() { f.request(200, "LOCK /dir", lockBody("shared")) }))

	sharedToken := f.request(200, "LOCK /dir", lockBody("shared")).Header().Get("Lock-Token")
	f.request(423, "MKCOL /dir/new", "")
	f.request(204, "DELETE /dir", "", "If: ("+sharedToken+")")
	f.request(201, "MKCOL /dir", "")
}

func TestUsersFilesNeverRunAsScript(t *testing.T) {
	f := newFixture(t)
	const hostile = `<img src=x onerror="alert(1)">&'` + "\n\xff"
	for _, name := range []string{"a.html", "a.svg", "a.js", "a.xml", "a.pdf", "a"} {
		f.writeFile(hostile+"/"+name, "<script>alert(1)</script>")
		header := f.request(200, "GET "+href(hostile+"/"+name, false), "").Header()
		if header.Get("Content-Type") != "application/octet-stream" ||
			header.Get("X-Content-Type-Options") != "nosniff" ||
			!strings.HasPrefix(header.Get("Content-Disposition"), "attachment") ||
			!strings.HasPrefix(header.Get("Content-Security-Policy"), "sandbox") {
			t.Errorf("%s: %v", name, header)
		}
	}

	f.must(unix.Setxattr(f.path(hostile), propertiesAttr, []byte("</D:prop><img"), 0))
	for _, target := range []string{"/", href(hostile, true)} {
		f.expectBody(f.request(200, "GET "+target, "", acceptsHTML), "!<img", "%0A%FF/", "webdav.js")
		f.expectBody(f.request(207, "PROPFIND "+target, "", "Depth: 1"), "%0A%FF/", "!<img")
	}
	f.request(403, "PUT /b", "x", "Sec-Fetch-Site: cross-site")
	f.request(405, "POST /b", "x")
}

func TestReadOnlyOrMissingDriveRefusesRequests(t *testing.T) {
	f := newFixture(t)
	f.writeFile("a", "text")
	f.opts.ReadOnly = true
	for _, method := range []string{"PUT", "MKCOL", "DELETE", "COPY", "MOVE", "PROPPATCH", "LOCK"} {
		f.request(403, method+" /a", "", "Destination: /b")
	}

	f.expectBody(f.request(200, "GET /", ""), "writes&#34;:false")
	f.expectBody(f.request(200, "GET /.dfs-page/list/", ""), `"name":"a"`)
	f.expectTree("a")

	f.must(os.Rename(f.dir, f.dir+".away"))
	f.expectBody(f.request(503, "PROPFIND /", "", "Depth: 1"), "!"+f.dir)
}

func TestFailedResponseAbortsConnection(t *testing.T) {
	f := newFixture(t)
	req := &request{
		Server: f.Server,
		w:      &deadlineWriter{ResponseWriter: httptest.NewRecorder()},
		r:      httptest.NewRequest("GET", "/", nil),
	}

	defer func() {
		if v := recover(); v != http.ErrAbortHandler || !strings.Contains(f.log.String(), "input/output error") {
			t.Errorf("%v, log: %s", v, &f.log)
		}
	}()

	_, err := req.w.ReadFrom(io.MultiReader(strings.NewReader("part"), iotest.ErrReader(syscall.EIO)))
	req.fail(err)
}

// A client that closes its connection early, with a length or with chunks.
func TestTruncatedRequestKeepsOldFile(t *testing.T) {
	f := newFixture(t)
	f.writeFile("a", "old")

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	ctx, stop := context.WithCancel(t.Context())
	serveErr := make(chan error)
	go func() { serveErr <- f.Serve(ctx, listener) }()

	for _, rest := range []string{"Content-Length: 9\r\n\r\nnew", "Transfer-Encoding: chunked\r\n\r\n3\r\nnew\r\n"} {
		conn, err := net.Dial("tcp", listener.Addr().String())
		f.must(err)
		fmt.Fprintf(conn, "PUT /a HTTP/1.1\r\nHost: x\r\n%s\r\n%s", basicAuthHeader(password), rest)
		f.must(conn.(*net.TCPConn).CloseWrite())
		response, err := io.ReadAll(conn)
		conn.Close()
		if !bytes.HasPrefix(response, []byte("HTTP/1.1 400")) {
			t.Errorf("%q: %s, %v", rest, response, err)
		}
	}

	stop()
	f.must(<-serveErr)
	f.expectFile("a", "old")
	f.expectTree("a")
}

func TestSubtreeLockBlocksAncestorsAndDescendants(t *testing.T) {
	var locks pathSubtreeLocks
	release, _ := locks.acquire(t.Context(), "a/b")
	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel()

	for name, waits := range map[string]bool{".": true, "a": true, "a/b": true, "a/b/c": true, "a/bc": false} {
		if _, err := locks.acquire(canceledCtx, name); errors.Is(err, context.Canceled) != waits {
			t.Errorf("%s: %v", name, err)
		}
	}

	go release()
	if _, err := locks.acquire(t.Context(), "a/b/c"); err != nil {
		t.Error(err)
	}
}

func FuzzRequest(f *testing.F) {
	f.Add(`<https://h/a> (<x:y> Not ["z"]) (["a"])`)
	f.Add("/a/./b//%2e%2e/\xff")
	f.Add(lockBody("shared"))
	f.Add(patchBody(`<a xmlns="" xml:lang="en" Z:b="&quot;">&#65536;<Z:c/></a>`))
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseIf(text)
		_, _ = parseTime(text)
		if d := lockDuration(text); d <= 0 || d > lockDurationMax {
			t.Errorf("a lock of %v", d)
		}
		if name, err := nameOfPath(text); err == nil && (!filepath.IsLocal(name) ||
			strings.ContainsAny(href(name, false), `<>&"`)) {
			t.Errorf("the name %q", name)
		}
		if element, _ := parseXML([]byte(text)); element != nil && len(text) < elementsMax {
			reparsed, err := parseXML(encodeProperties([]storedProperty{{xml: element.String()}}))
			if err != nil || reparsed.content() != element.String() {
				t.Errorf("%s becomes %s, %v", element, reparsed.content(), err)
			}
		}
	})
}
