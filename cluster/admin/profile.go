package admin

import (
	"context"
	"io"
	"net/http"
	"net/http/pprof"

	"dfs/net/fault"
)

// serveProfiles lets the owner of the control socket profile the daemon with Go's own tools: curl --unix-socket
// DATA/control.sock http://dfs/debug/pprof/profile?seconds=5 > cpu.
func serveProfiles(mux *http.ServeMux) {
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
}

// Goroutines returns what the daemon is doing now: the stacks of its goroutines, the frequent ones first.
func (c *Client) Goroutines(ctx context.Context) ([]byte, error) {
	text, _, err := c.rpc.Call(ctx, "fetch", http.MethodGet, "/debug/pprof/goroutine?debug=1", nil)
	return text, err
}

// Fetch reads a page, such as a peer's metrics.
func Fetch(ctx context.Context, address string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, fault.WrapKind("fetch", fault.Invalid, err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, fault.WrapKind("fetch", fault.Unreachable, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fault.New("fetch", fault.Refused, "%s", resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, replyBytesMax))
	return text, fault.Wrap("fetch", err)
}
