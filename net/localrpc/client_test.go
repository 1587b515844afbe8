package localrpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"dfs/net/fault"
)

// newClientWithRawServer returns a Client of a server that reads each request, passes on its bytes, and answers with
// raw bytes.
func newClientWithRawServer(t *testing.T, answer string) (c *Client, requests chan string) {
	dir := t.TempDir()
	requests = make(chan string, 1)
	l, err := Listen(dir, "s")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })

	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		var raw strings.Builder
		if r, err := http.ReadRequest(bufio.NewReader(io.TeeReader(conn, &raw))); err == nil {
			io.Copy(io.Discard, r.Body)
		}
		requests <- raw.String()
		io.WriteString(conn, answer)
	}()

	return NewClient(Options{
		Host:      "control",
		Server:    "daemon",
		AnswerMax: 100,
		Dial:      func(ctx context.Context) (net.Conn, error) { return Dial(ctx, dir, "s") },
	}), requests
}

// Programs of different releases share the sockets.
func TestWireFormatIsStable(t *testing.T) {
	const refusalFormat = `{"kind":%d,"op":"stat","detail":"/a: gone","next":"ls"}` + "\n"
	sentErr := fault.Advise(&fault.Error{Op: "stat", Kind: fault.NotExist, Detail: "/a", Err: errors.New("gone")}, "ls")

	w := httptest.NewRecorder()
	WriteReply(w, nil, sentErr)
	if want := fmt.Sprintf(refusalFormat, fault.NotExist); w.Code != 422 || w.Body.String() != want {
		t.Errorf("refusal %d %s, want %s", w.Code, w.Body, want)
	}

	c, requests := newClientWithRawServer(t, "HTTP/1.1 422 No\r\n\r\n"+w.Body.String())
	err := c.WithHeader("Dfs-Through", "dashboard").PostJSON(t.Context(), "stat", map[string]string{"path": "/a"}, nil)
	if !errors.Is(err, fault.NotExist) || fault.NextStep(err) != "ls" || !strings.Contains(err.Error(), "/a: gone") {
		t.Errorf("got %v, want %v", err, sentErr)
	}

	const want = "POST /v1/stat HTTP/1.1\r\nHost: control\r\nUser-Agent: Go-http-client/1.1\r\nContent-Length: 13\r\n" +
		"Dfs-Through: dashboard\r\n\r\n" + `{"path":"/a"}`
	if got := <-requests; got != want {
		t.Errorf("request %q, want %q", got, want)
	}
}

func TestTruncatedAnswerIsUnreachableError(t *testing.T) {
	for _, answer := range []string{"", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{", "HTTP/1.1 200 OK\r\n\r\n{"} {
		c, _ := newClientWithRawServer(t, answer)
		if err := c.PostJSON(t.Context(), "stat", nil, new(any)); !errors.Is(err, fault.Unreachable) {
			t.Errorf("%q: %v", answer, err)
		}
	}
}

func TestReadRequest(t *testing.T) {
	for body, want := range map[string]struct {
		more bool
		err  error
	}{
		"{\"A\":1} \n":    {},
		`{"A":1}{}`:       {more: true},
		`{"B":1}`:         {err: fault.Invalid},
		"":                {err: fault.Invalid},
		`{"A":123456789}`: {err: fault.TooBig},
		`{"A":1}        `: {err: fault.TooBig},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
		more, err := ReadRequest(httptest.NewRecorder(), r, "op", 10, &struct{ A int }{})
		if more != want.more || !errors.Is(err, want.err) {
			t.Errorf("%q: %v, %v; want %+v", body, more, err, want)
		}
	}
}
