package dashboard

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cmd/internal/web/filepage"
	"dfs/net/clock/clocktest"
)

// echoCommand prints its arguments and its input as JSON.
func echoCommand(_ context.Context, args []string, in io.Reader, out, stderr io.Writer) int {
	text, _ := io.ReadAll(in)
	if args[0] == "fails" {
		fmt.Fprintln(stderr, "dfsctl: no\nnext: dfsctl status")
		return 3
	}
	_ = json.NewEncoder(out).Encode(map[string]any{"args": args, "in": string(text)})
	return 0
}

// pageFixture is a served dashboard with the browser of a user who opened its link.
type pageFixture struct {
	*testing.T
	server *Server
	url    string
	drive  string
	client *http.Client
}

func startDashboard(t *testing.T, opts Options) pageFixture {
	p := pageFixture{T: t, drive: t.TempDir()}
	if opts.Command == nil {
		opts.Command = echoCommand
	}
	if opts.Mount == nil {
		opts.Mount = func() (string, error) { return p.drive, nil }
	}

	p.server = New(opts)
	httpServer := httptest.NewServer(p.server.handler)
	t.Cleanup(httpServer.Close)
	p.url = httpServer.URL

	jar, _ := cookiejar.New(nil)
	p.client = &http.Client{Jar: jar}
	if code, _ := p.request(http.MethodGet, p.server.NewLoginLink(), ""); code != http.StatusOK {
		t.Fatalf("the link does not open: %d", code)
	}
	return p
}

func (p pageFixture) request(method, path, body string, headers ...string) (int, string) {
	p.Helper()
	r, err := http.NewRequest(method, p.url+path, strings.NewReader(body))
	if err != nil {
		p.Fatal(err)
	}

	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}

	res, err := p.client.Do(r)
	if err != nil {
		p.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		p.Fatal(err)
	}
	return res.StatusCode, string(text)
}

func TestAccessNeedsSessionFromOneTimeLink(t *testing.T) {
	p := startDashboard(t, Options{})
	if code, text := p.request(http.MethodGet, "/", ""); code != http.StatusOK || !strings.Contains(text, "app.js") {
		t.Errorf("with a session: %d", code)
	}

	link := p.server.NewLoginLink()
	p.request(http.MethodGet, link, "")
	stranger := p
	stranger.client = &http.Client{}
	for _, path := range []string{"/", "/app.js", "/list/", "/whole/a", "/live?doc=status"} {
		if code, _ := stranger.request(http.MethodGet, path, ""); code != http.StatusUnauthorized {
			t.Errorf("%s without a session: %d", path, code)
		}
	}

	if code, _ := stranger.request(http.MethodPost, "/run", `{"args":["status"]}`); code != http.StatusUnauthorized {
		t.Errorf("a command without a session: %d", code)
	}
	if code, text := stranger.request(http.MethodGet, link, ""); code != http.StatusForbidden ||
		!strings.Contains(text, "was used") {
		t.Errorf("a link for the second time: %d %s", code, text)
	}
}

func TestCrossOriginRequestsAreRefused(t *testing.T) {
	p := startDashboard(t, Options{})
	for _, c := range []struct {
		method  string
		headers []string
		want    int
	}{
		{http.MethodPost, nil, http.StatusOK},
		{http.MethodPost, []string{"Origin", "http://example.com"}, http.StatusForbidden},
		{http.MethodPost, []string{"Sec-Fetch-Site", "cross-site"}, http.StatusForbidden},
		{http.MethodPost, []string{"Host", "example.com"}, http.StatusMisdirectedRequest},
	} {
		if code, text := p.request(c.method, "/run", `{"args":["status"]}`, c.headers...); code != c.want {
			t.Errorf("%v: %d %s, want %d", c.headers, code, text, c.want)
		}
	}
}

func TestEmbeddedAssetsStayUnderSizeLimit(t *testing.T) {
	total := int64(0)
	add := func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		total += info.Size()
		return err
	}
	err := errors.Join(fs.WalkDir(pages, ".", add), fs.WalkDir(filepage.Assets, ".", add))
	if err != nil || total > 320_000 || total == 0 {
		t.Errorf("%d bytes, %v", total, err)
	}
}

func TestRunRouteExecutesOnlyAllowedCommands(t *testing.T) {
	p := startDashboard(t, Options{})
	code, text := p.request(http.MethodPost, "/run", `{"args":["kv","set","--","a b","<b>"],"in":"x"}`)
	if want := `{\"args\":[\"kv\",\"set\",\"--\",\"a b\",\"\\u003cb\\u003e\"],\"in\":\"x\"}`; code != http.StatusOK ||
		!strings.Contains(text, want) {
		t.Errorf("%d %s", code, text)
	}

	if _, text := p.request(http.MethodPost, "/run", `{"args":["fails"]}`); !strings.Contains(text, `"code":3`) ||
		!strings.Contains(text, "next: dfsctl status") {
		t.Errorf("a command that fails: %s", text)
	}

	for _, badBody := range []string{``, `{}`, `{"args":["dashboard"]}`, `{"args":["lab"]}`, `{"what":1}`} {
		if code, _ := p.request(http.MethodPost, "/run", badBody); code != http.StatusBadRequest {
			t.Errorf("%s: %d", badBody, code)
		}
	}
}

func TestLabOnlyServerOffersNoOtherRoutes(t *testing.T) {
	s := New(Options{Command: echoCommand})
	httpServer := httptest.NewServer(s.handler)
	defer httpServer.Close()
	p := pageFixture{T: t, server: s, url: httpServer.URL, client: &http.Client{}}

	if code, text := p.request(http.MethodPost, "/lab",
		`{"kind":"sched","trace":"A 0 3","flags":{"discipline":"rr"}}`); code != 200 ||
		!strings.Contains(text, `"--trace=-","--discipline=rr"`) {
		t.Errorf("a problem: %d %s", code, text)
	}

	for _, path := range []string{"/run", "/list/", "/file/x", "/live"} {
		if code, _ := p.request(http.MethodPost, path, `{"args":["status"]}`); code < 400 {
			t.Errorf("%s: %d", path, code)
		}
		if code, _ := p.request(http.MethodGet, path, ""); code != http.StatusNotFound {
			t.Errorf("GET %s: %d", path, code)
		}
	}

	for _, flags := range []string{`"svg":"/tmp/x"`, `"trace":"/etc/passwd"`, `"quantum":"1 --svg=/tmp/x\n"`} {
		if code, text := p.request(http.MethodPost, "/lab",
			`{"kind":"sched","flags":{`+flags+`}}`); code != http.StatusBadRequest {
			t.Errorf("%s: %d %s", flags, code, text)
		}
	}
}

func TestOtherMachinesNeedThePassword(t *testing.T) {
	s := New(Options{
		Command:  echoCommand,
		Mount:    func() (string, error) { return t.TempDir(), nil },
		Password: "secret",
	})

	send := func(method, path, body, password string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, "http://192.0.2.1"+path, strings.NewReader(body))
		r.RemoteAddr = "192.0.2.7:4000"
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		s.handler.ServeHTTP(w, r)
		return w
	}

	link := s.NewLoginLink()
	if w := send(http.MethodGet, link, "", ""); w.Code != 200 || len(w.Result().Cookies()) != 0 {
		t.Errorf("the link alone: %d %v", w.Code, w.Result().Cookies())
	}
	if w := send(http.MethodPost, link, "password=wrong", ""); w.Code != http.StatusForbidden ||
		len(w.Result().Cookies()) != 0 {
		t.Errorf("a wrong password: %d", w.Code)
	}
	if w := send(http.MethodPost, link, "password=secret", ""); w.Code != 200 || len(w.Result().Cookies()) != 1 {
		t.Errorf("the password: %d", w.Code)
	}

	link = s.NewLoginLink()
	for range wrongPasswordsMax {
		send(http.MethodPost, link, "password=wrong", "")
	}
	if w := send(http.MethodPost, link, "password=secret", ""); w.Code != http.StatusForbidden {
		t.Errorf("after %d wrong passwords the link still works: %d", wrongPasswordsMax, w.Code)
	}
}

func TestFileRoutesUploadReplaceAndDownload(t *testing.T) {
	p := startDashboard(t, Options{})
	oddName := "<b>ü &?#%.html"
	route := "/file/" + url.PathEscape(oddName)
	if code, text := p.request(http.MethodPut, route, "hello"); code != http.StatusCreated {
		t.Fatalf("upload: %d %s", code, text)
	}
	if got, err := os.ReadFile(filepath.Join(p.drive, oddName)); err != nil || string(got) != "hello" {
		t.Errorf("%q %v", got, err)
	}

	if code, _ := p.request(http.MethodPut, route, "other"); code != http.StatusConflict {
		t.Errorf("an upload over a file: %d", code)
	}
	if code, _ := p.request(http.MethodPut, route+"?replace", "other"); code != http.StatusCreated {
		t.Errorf("a replacement: %d", code)
	}

	if code, text := p.request(http.MethodGet, route, "", "Range", "bytes=1-2"); code != http.StatusPartialContent ||
		text != "th" {
		t.Errorf("a part: %d %q", code, text)
	}

	res, err := p.client.Get(p.url + route + "?show")
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if contentType := res.Header.Get("Content-Type"); contentType != "text/plain; charset=utf-8" ||
		!strings.HasPrefix(res.Header.Get("Content-Security-Policy"), "sandbox;") {
		t.Errorf("a page of a user is shown as %s, %v", contentType, res.Header)
	}

	if names, err := os.ReadDir(p.drive); err != nil || len(names) != 1 {
		t.Errorf("uploads left something behind: %v %v", names, err)
	}

	if code, _ := p.request(http.MethodPost, "/folder/new", ""); code != http.StatusCreated {
		t.Errorf("a folder: %d", code)
	}
	for _, path := range []string{"/file/new", "/file/none", "/list/none"} {
		if code, _ := p.request(http.MethodGet, path, ""); code != http.StatusNotFound {
			t.Errorf("%s: %d", path, code)
		}
	}
}

func TestFileRoutesCannotEscapeTheDrive(t *testing.T) {
	p := startDashboard(t, Options{})
	outside := t.TempDir()
	if err := os.WriteFile(filepath.Join(outside, "secret"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, filepath.Join(p.drive, "way")); err != nil {
		t.Skip("no symlinks here: ", err)
	}

	for _, path := range []string{
		"/file/way/secret", "/list/way", "/file/..%2f" + filepath.Base(outside) + "%2fsecret",
	} {
		if code, text := p.request(http.MethodGet, path, ""); code < 400 {
			t.Errorf("%s: %d %s", path, code, text)
		}
	}
	if code, _ := p.request(http.MethodPut, "/file/way/new", "x"); code < 400 {
		t.Errorf("an upload through a link: %d", code)
	}
}

// File names may be invalid UTF-8, and JSON carries only text.
func TestCommandGetsDecodedPathInsideDrive(t *testing.T) {
	var gotArgs []string
	p := startDashboard(t, Options{Command: func(_ context.Context, args []string, _ io.Reader, _, _ io.Writer) int {
		gotArgs = args
		return 0
	}})
	for link, want := range map[string]string{
		"dir/" + url.PathEscape("a+b & \xff\n"): "dir/a+b & \xff\n",
		"../../etc/%2e%2e/x":                    "x",
		"":                                      "",
	} {
		code, text := p.request(http.MethodPost, "/run", `{"args":["where","{}","--json"],"file":"`+link+`"}`)
		if code != http.StatusOK || !slices.Equal(gotArgs, []string{"where", filepath.Join(p.drive, want), "--json"}) {
			t.Errorf("%s: %d %s, asked %q", link, code, text, gotArgs)
		}
	}
}

func TestFilesFromSpreadsheetsBecomeText(t *testing.T) {
	p := startDashboard(t, Options{})
	code, text := p.request(http.MethodPost, "/text", "\xff\xfei\x00d\x00\t\x00\xfc\x00\r\x00\n\x00")
	if code != http.StatusOK || text != "id\tü\n" {
		t.Errorf("UTF-16: %d %q", code, text)
	}
	if code, text := p.request(http.MethodPost, "/text", "PK\x03\x04..."); code != http.StatusBadRequest ||
		!strings.Contains(text, "CSV") {
		t.Errorf("a workbook: %d %q", code, text)
	}
}

func TestDocumentsAreSentWhenTheyChange(t *testing.T) {
	var calls atomic.Int64
	p := startDashboard(t, Options{Command: func(_ context.Context, _ []string, _ io.Reader, out, _ io.Writer) int {
		fmt.Fprintf(out, `{"n":%d}`, calls.Add(1)/3) // the same twice, then another
		return 0
	}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/live?doc=status", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := p.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	var got []string
	for lines := bufio.NewScanner(res.Body); len(got) < 2 && lines.Scan(); {
		if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
			got = append(got, data)
		}
	}
	if len(got) != 2 || !strings.Contains(got[0], `{\"n\":0}`) || !strings.Contains(got[1], `{\"n\":1}`) {
		t.Errorf("%q", got)
	}

	for _, doc := range []string{"secrets", "secrets:x", "status:x"} {
		if code, _ := p.request(http.MethodGet, "/live?doc="+doc, ""); code != http.StatusBadRequest {
			t.Errorf("the unknown document %s: %d", doc, code)
		}
	}
}

// The document of a directory changes when somebody creates a file in it, and keys can be limited to a prefix.
func TestFeedTopicsTakeDirectoryOrKeyPrefix(t *testing.T) {
	p := startDashboard(t, Options{})
	if err := os.Mkdir(filepath.Join(p.drive, "a b"), 0o700); err != nil {
		t.Fatal(err)
	}

	dir, _ := parseTopic("directory:a%20b")
	before, _ := p.server.feeds.get(t.Context(), dir)
	if err := os.Chtimes(filepath.Join(p.drive, "a b"), time.Unix(1, 0), time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if after := p.server.feeds.fetch(t.Context(), dir); before.Code != 0 || after.Out == before.Out ||
		after.Out != "1000000000" {
		t.Errorf("before %v, after %v", before, after)
	}

	keys, ok := parseTopic("keys:-a:b")
	if got, _ := p.server.feeds.get(t.Context(), keys); !ok || !strings.Contains(got.Out, `"--json","--","-a:b"`) {
		t.Errorf("keys: %v %v", ok, got)
	}
}

// The page shows no stale document for long: not while the daemon hangs, and not after it has answered slowly once.
func TestSlowDaemonLeavesNoStaleDocument(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var delay time.Duration
		var health string
		s := New(Options{Command: func(ctx context.Context, _ []string, _ io.Reader, out, _ io.Writer) int {
			select {
			case <-time.After(delay):
				fmt.Fprint(out, health)
				return 0
			case <-ctx.Done():
				return 1
			}
		}})

		canceledCtx, cancel := context.WithCancel(t.Context())
		cancel()
		delay = time.Second
		s.feeds.get(canceledCtx, feedTopic{name: "status"}) // the next page does not get the error of this one

		for _, c := range []struct {
			delay  time.Duration
			health string
			want   commandResult
		}{
			{0, "healthy", commandResult{Out: "healthy"}},
			{time.Hour, "healthy", commandResult{Code: 1, Err: "No answer within 10s."}},
			{8 * time.Second, "unavailable", commandResult{Out: "unavailable"}},
			{0, "degraded", commandResult{Out: "degraded"}},
		} {
			delay = c.delay
			health = c.health
			if got, _ := s.feeds.get(t.Context(), feedTopic{name: "status"}); got != c.want {
				t.Errorf("%v, want %v", got, c.want)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestTaskOutputIsStreamedAsValidUTF8(t *testing.T) {
	p := startDashboard(t, Options{
		Command: func(_ context.Context, _ []string, _ io.Reader, out, stderr io.Writer) int {
			for _, b := range []byte("ü😀\xff.") { // pieces may end within a character
				_, _ = out.Write([]byte{b})
			}
			fmt.Fprint(stderr, "warning\xc3")
			return 0
		},
	})

	_, text := p.request(http.MethodGet, "/follow?what=logs&of=1", "")
	got := ""
	for event := range strings.SplitSeq(text, "\n\n") {
		if data, ok := strings.CutPrefix(event, "event: out\ndata: "); ok {
			var piece string
			if err := json.Unmarshal([]byte(data), &piece); err != nil {
				t.Fatal(err)
			}
			got += piece
		}
	}

	if want := "ü😀\uFFFD.warning\uFFFD"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestUploadKeepsModeOfReplacedFile(t *testing.T) {
	p := startDashboard(t, Options{})
	name := strings.Repeat("長", 85) // 255 bytes, the longest name
	path := filepath.Join(p.drive, name)
	if err := os.WriteFile(path, nil, 0o700); err != nil {
		t.Fatal(err)
	}
	before, _ := os.Stat(path)

	route := "/file/" + url.PathEscape(name)
	if code, text := p.request(http.MethodPut, route+"?replace", "new"); code != http.StatusCreated {
		t.Fatalf("%d %s", code, text)
	}
	if after, err := os.Stat(path); err != nil || after.Mode() != before.Mode() || after.Size() != 3 {
		t.Errorf("%v %v", after, err)
	}
}

func TestInterruptedUploadLeavesNoFile(t *testing.T) {
	p := startDashboard(t, Options{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, interrupt := context.WithCancel(t.Context())
	serveErr := make(chan error)
	go func() { serveErr <- p.server.Serve(ctx, listener) }()
	p.url = "http://" + listener.Addr().String()
	p.request(http.MethodGet, p.server.NewLoginLink(), "")

	body, bodyWriter := io.Pipe()
	defer bodyWriter.Close()
	r, err := http.NewRequest(http.MethodPut, p.url+"/file/large", body)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		if res, err := p.client.Do(r); err == nil {
			res.Body.Close()
		}
	}()

	for names := []os.DirEntry(nil); len(names) == 0; names, _ = os.ReadDir(p.drive) {
		if _, err := bodyWriter.Write(make([]byte, 4096)); err != nil {
			t.Fatal(err)
		}
	}

	interrupt()
	if err := <-serveErr; err != nil {
		t.Error(err)
	}
	if names, err := os.ReadDir(p.drive); err != nil || len(names) > 0 {
		t.Errorf("left: %v %v", names, err)
	}
}
