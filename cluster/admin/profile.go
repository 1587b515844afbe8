package admin

import (
	"context"
	"io"
	"net/http"
	"net/http/pprof"
	"runtime"
	"sync"

	"dfs/net/fault"
)

// serveProfiles lets the owner of the control socket profile the daemon with Go's own tools: curl --unix-socket
// DATA/control.sock http://dfs/debug/pprof/profile?seconds=5 > cpu.
func serveProfiles(mux *http.ServeMux) {
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	mux.Handle("GET /debug/pprof/mutex", mutexProfile)
	mux.Handle("GET /debug/pprof/block", blockProfile)
}

// blockSampleNanos is the average waiting time for each sample of the block profile.
const blockSampleNanos = 10_000

// The runtime has one sampling rate of each kind, so all sockets share these handlers.
var (
	mutexProfile = &sampledProfile{name: "mutex", rate: 1, setRate: func(n int) { runtime.SetMutexProfileFraction(n) }}
	blockProfile = &sampledProfile{name: "block", rate: blockSampleNanos, setRate: runtime.SetBlockProfileRate}
)

// sampledProfile serves a profile whose samples cost processor time. The runtime takes them only during a request.
type sampledProfile struct {
	name    string
	rate    int
	setRate func(int)

	mu       sync.Mutex
	requests int // in progress
}

func (p *sampledProfile) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Without a duration the profile would be empty. The default is that of the CPU profile. A text profile (debug)
	// cannot have a duration, and shows the samples of all earlier requests.
	if query := r.URL.Query(); query.Get("seconds") == "" && query.Get("debug") == "" {
		query.Set("seconds", "30")
		r = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
	}

	p.addRequests(1)
	defer p.addRequests(-1)
	pprof.Handler(p.name).ServeHTTP(w, r)
}

// addRequests changes the number of requests, and turns the sampling on or off.
func (p *sampledProfile) addRequests(delta int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests += delta
	if p.requests > 0 {
		p.setRate(p.rate)
	} else {
		p.setRate(0)
	}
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
