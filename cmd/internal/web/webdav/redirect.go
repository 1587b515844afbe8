package webdav

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"dfs/net/localrpc"
)

const plainRequestMax = 64 << 10 // bytes that are read of a request without TLS

// httpsRedirectConn lies beneath TLS, and sends a client that speaks plain HTTP to the same address with https.
type httpsRedirectConn struct {
	net.Conn
	sawFirstByte bool
}

func (c *httpsRedirectConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.sawFirstByte || n == 0 {
		return n, err
	}

	c.sawFirstByte = true
	if p[0] < 'A' || p[0] > 'Z' { // TLS begins with the byte 22, and HTTP with a method
		return n, err
	}

	_ = c.SetDeadline(time.Now().Add(localrpc.RequestTimeout)) // fails only without deadlines
	whole := io.MultiReader(bytes.NewReader(p[:n]), c.Conn)
	r, err := http.ReadRequest(bufio.NewReader(io.LimitReader(whole, plainRequestMax)))
	if err != nil {
		return 0, err
	}
	if r.Host == "" {
		r.Host = c.LocalAddr().String()
	}

	if redirectResponse(r).Write(c.Conn) == nil {
		_, _ = io.Copy(io.Discard, r.Body) // a close with unread bytes could discard the answer
	}
	return 0, io.EOF
}

// redirectResponse returns the answer to a request without TLS. It refuses one with a password, because that client
// would seem to work, and reveal the password with each request.
func redirectResponse(r *http.Request) *http.Response {
	to := url.URL{Scheme: "https", Host: r.Host, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
	status := http.StatusTemporaryRedirect
	text := "use https:// in the address\n"
	h := http.Header{"Content-Type": {"text/plain"}}
	if r.Header.Get("Authorization") != "" {
		status = http.StatusBadRequest
		text = "the password was sent without encryption: " + text
	} else {
		h.Set("Location", to.String())
	}
	return &http.Response{
		StatusCode:    status,
		ProtoMajor:    1,
		ProtoMinor:    1,
		Request:       r,
		Header:        h,
		Close:         true,
		ContentLength: int64(len(text)),
		Body:          io.NopCloser(strings.NewReader(text)),
	}
}
