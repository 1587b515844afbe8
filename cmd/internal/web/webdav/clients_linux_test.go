package webdav

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"
	"unicode/utf16"

	"dfs/net/clock/clocktest"
)

func TestMacClientGetsAdaptedResponses(t *testing.T) {
	const agent = "WebDAVFS/3.0.0 (03008000) Darwin/24.4.0"
	f := newFixture(t)
	f.expectBody(f.request(207, "PROPFIND /", `<propfind xmlns="DAV:"><prop><quota-available-bytes/></prop></propfind>`,
		"Depth: 0", "User-Agent: "+agent), "!</D:quota-available-bytes>")
	f.request(409, "PUT /none/a", "x", "User-Agent: "+agent)

	r, w := httptest.NewRequest("MOVE", "/a", nil), httptest.NewRecorder()
	r.Header.Set("User-Agent", agent)
	(&request{Server: f.Server, w: &deadlineWriter{ResponseWriter: w}, r: r}).fail(statusError{409, "use mv"})
	f.expectBody(w, "use mv")
	if w.Code != 403 {
		t.Errorf("status %d for a refused move", w.Code)
	}

	f.must(os.Remove(f.dir))
	defer func() {
		if got := recover(); got != http.ErrAbortHandler {
			t.Errorf("the connection was not cut: %v", got)
		}
	}()
	f.request(0, "GET /a", "", "User-Agent: "+agent)
}

func TestPropfindAcceptsUTF16(t *testing.T) {
	f := newFixture(t)
	const text = `<?xml version="1.0" encoding="UTF-16"?><propfind xmlns="DAV:"><prop><größe/></prop></propfind>`
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		body, err := binary.Append(nil, order, utf16.Encode([]rune("\uFEFF"+text)))
		f.must(err)
		f.expectBody(f.request(207, "PROPFIND /", string(body), "Depth: 0"), "größe")
		f.request(400, "PROPFIND /", string(body[:len(body)-1]), "Depth: 0")
	}
}

func TestETagChangesDespiteEqualSizeAndMtime(t *testing.T) {
	f := newFixture(t)
	tag := f.request(201, "PUT /a", "one", "X-OC-Mtime: 5").Header().Get("ETag")
	currentVersion := func() inodeCtimeCacheKey {
		info, err := os.Stat(f.path("a"))
		f.must(err)
		return versionOf(info)
	}

	for before := currentVersion(); currentVersion() == before; { // the clock of a local file system is coarse
		f.writeFile("a", "two")
		f.must(os.Chtimes(f.path("a"), time.Time{}, time.Unix(5, 0)))
	}

	f.request(412, "PUT /a", "six", "If-Match: "+tag)
	f.expectFile("a", "two")
}

// pipeListener accepts connections that work on a fake clock.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { close(l); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func TestTLSPortRedirectsHTTPAndAwaitsSlowClient(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newFixture(t)
		listener := make(pipeListener)
		file := filepath.Join(t.TempDir(), "private.pem")
		reloader := &TLSCertificateReloader{File: file, KeyFile: file, Now: time.Now, Hosts: func() []string {
			return []string{"nas"}
		}}
		_, err := reloader.Load()
		f.must(err)
		f.opts.TLS = reloader.Config()

		ctx, cancel := context.WithCancel(t.Context())
		serveErr := make(chan error)
		go func() { serveErr <- f.Serve(ctx, listener) }()
		defer func() { cancel(); <-serveErr }()

		dial := func() net.Conn {
			client, server := net.Pipe()
			listener <- server
			return client
		}
		expectResponse := func(conn net.Conn, header string, status int, location string) {
			t.Helper()
			defer conn.Close()
			_, err := io.WriteString(conn, "PROPFIND /a%20b?c HTTP/1.1\r\nHost: nas:7422\r\n"+header+"\r\n")
			f.must(err)
			got, err := http.ReadResponse(bufio.NewReader(conn), nil)
			f.must(err)
			if got.StatusCode != status || got.Header.Get("Location") != location {
				t.Errorf("%s %v, want %d %s", got.Status, got.Header, status, location)
			}
		}

		expectResponse(dial(), "", 307, "https://nas:7422/a%20b?c")
		expectResponse(dial(), "Authorization: Basic YTpi\r\n", 400, "")

		tlsConn := tls.Client(dial(), &tls.Config{InsecureSkipVerify: true})
		f.must(tlsConn.Handshake())
		time.Sleep(time.Minute) // the user compares the fingerprint
		expectResponse(tlsConn, "", 401, "")
	})
}
