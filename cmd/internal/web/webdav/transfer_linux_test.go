package webdav

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"dfs/cmd/internal/web/webdav/access"
)

// Like cadaver, the client reads the answer only after it has sent its last byte.
func TestClientCanReadRefusalOfLargeUpload(t *testing.T) {
	f := newFixture(t)
	server := httptest.NewServer(f.Server)
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	f.must(err)
	defer conn.Close()

	const size = 2 * discardMax
	_, err = fmt.Fprintf(conn, "PUT /none/a HTTP/1.1\r\nHost: nas\r\n%s\r\nContent-Length: %d\r\n\r\n%s",
		basicAuthHeader(password), size, make([]byte, size))
	f.must(err)

	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	f.must(err)
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusConflict {
		t.Errorf("got %s, want 409", answer.Status)
	}
}

// Like curl, the client stops sending when an error arrives.
func TestRefusalArrivesBeforeEndOfUpload(t *testing.T) {
	f := newFixture(t)
	server := httptest.NewServer(f.Server)
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	f.must(err)
	defer conn.Close()
	f.must(conn.SetDeadline(time.Now().Add(idleTimeout / 2)))

	_, err = fmt.Fprintf(conn, "PUT /none/a HTTP/1.1\r\nHost: nas\r\n%s\r\nContent-Length: 1000\r\n\r\nthe start",
		basicAuthHeader(password))
	f.must(err)

	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	f.must(err)
	defer answer.Body.Close()
	if text, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusConflict {
		t.Errorf("got %s %q, %v; want 409", answer.Status, text, err)
	}
}

func TestRefusedUploadIsDiscardedWithinLimits(t *testing.T) {
	f := newFixture(t)
	reader := f.addLogin(access.Reader, "reader", ".", "")
	link := f.addLink(access.Folder, ".", 0)

	for _, tc := range []struct {
		status       int
		line, header string
		wantBytes    int
	}{
		{403, "PUT /a", reader, 2 * discardMax},
		{403, "PUT " + link + "a", noPassword, discardMax},
		{403, "PATCH /a?upload", reader, 2 * discardMax},
		{409, "PUT /none/a", "Expect: 100-continue", 0},
		{401, "PUT /a", noPassword, 0},
		{404, "PUT " + access.LinkPath(strings.Repeat("a", 26)) + "a", noPassword, 0},
	} {
		readBytes := 0
		body := io.LimitReader(readerFunc(func(p []byte) (int, error) {
			readBytes += len(p)
			return len(p), nil
		}), 2*discardMax)

		f.requestWithBody(tc.status, tc.line, body, tc.header)
		if readBytes != tc.wantBytes {
			t.Errorf("%s with %q: read %d bytes, want %d", tc.line, tc.header, readBytes, tc.wantBytes)
		}
	}
}
