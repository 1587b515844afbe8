package link

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/plane"
)

const (
	connsMax       = 64
	answerBytesMax = 256 << 20
	lineBytesMax   = 1 << 20
)

// Remote is a Daemon in another process.
type Remote struct {
	rpc            *localrpc.Client
	outputRPC      *localrpc.Client // has its own connections, so that readers of output cannot hold up leases
	cachedPeerName atomic.Pointer[string]
}

var _ Daemon = (*Remote)(nil)

// Dial returns the daemon of a data directory. It connects with the first question.
func Dial(dataDir string) *Remote {
	return DialWith(func(ctx context.Context) (net.Conn, error) { return localrpc.Dial(ctx, dataDir, SocketName) })
}

// DialWith is like Dial, for a daemon that dial reaches.
func DialWith(dial func(context.Context) (net.Conn, error)) *Remote {
	opts := localrpc.Options{
		Host:      "machine",
		Server:    "daemon",
		Slow:      "cluster",
		Conns:     connsMax,
		AnswerMax: answerBytesMax,
		Dial:      dial,
		Explain: func(op string, err error) error {
			if errors.Is(err, fault.NotExist) {
				return fault.New(op, fault.Unreachable, "the daemon does not run, or is just starting")
			}
			return err
		},
	}
	return &Remote{rpc: localrpc.NewClient(opts), outputRPC: localrpc.NewClient(opts)}
}

// Propose implements Daemon.
func (r *Remote) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	return r.propose(ctx, "/propose", op)
}

// ProposeAt implements Daemon.
func (r *Remote) ProposeAt(ctx context.Context, peer string, op *plane.Commit) (plane.Result, error) {
	return r.propose(ctx, "/propose?peer="+url.QueryEscape(peer), op)
}

func (r *Remote) propose(ctx context.Context, path string, op plane.Op) (plane.Result, error) {
	if err := plane.Check(op); err != nil {
		return plane.Result{}, err
	}
	b, _, err := r.post(ctx, path, plane.Encode(op))
	if err != nil {
		return plane.Result{}, err
	}
	return plane.DecodeResult(b)
}

// Ask implements Daemon.
func (r *Remote) Ask(ctx context.Context, ask plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	path := "/ask"
	if fresh {
		path += "?fresh"
	}
	return r.ask(ctx, path, ask)
}

// AskAt implements Daemon.
func (r *Remote) AskAt(ctx context.Context, peer string, question plane.Ask) (plane.Reply, error) {
	reply, _, err := r.ask(ctx, "/ask?peer="+url.QueryEscape(peer), question)
	return reply, err
}

func (r *Remote) ask(ctx context.Context, path string, question plane.Ask) (plane.Reply, time.Duration, error) {
	b, h, err := r.post(ctx, path, plane.EncodeAsk(question))
	if err != nil {
		return plane.Reply{}, 0, err
	}
	age, _ := strconv.ParseInt(h.Get(ageHeader), 10, 64) // 0 if the header is missing
	reply, err := plane.DecodeReply(b)
	return reply, time.Duration(age), err
}

// post sends a question and returns the answer.
func (r *Remote) post(ctx context.Context, path string, body []byte) ([]byte, http.Header, error) {
	return r.rpc.Call(ctx, "plane", http.MethodPost, path, body)
}

// ReportCapacity implements Daemon.
func (r *Remote) ReportCapacity(ctx context.Context, report plane.Report) error {
	_, _, err := r.post(ctx, "/tell", plane.EncodeReport(report))
	return err
}

// Relay implements Daemon.
func (r *Remote) Relay(ctx context.Context, peer, verb string, ask []byte) ([]byte, error) {
	b, _, err := r.post(ctx, relayPath(peer, verb), ask)
	return b, err
}

func relayPath(peer, verb string) string {
	return "/relay?" + url.Values{"peer": {peer}, "verb": {verb}}.Encode()
}

// Self implements Daemon. It returns "" while the daemon does not answer.
func (r *Remote) Self() string {
	if s := r.cachedPeerName.Load(); s != nil {
		return *s
	}

	b, _, err := r.rpc.Call(context.Background(), "plane", http.MethodGet, "/self", nil)
	name := string(b)
	if err == nil {
		r.cachedPeerName.Store(&name)
	}
	return name
}

// Follow implements Daemon.
func (r *Remote) Follow(ctx context.Context, fn func([]string)) error {
	// The socket is local, so the kernel reports the end of the daemon, and heartbeats are not needed.
	resp, err := r.rpc.Send(ctx, "plane", http.MethodGet, "/news", nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return localrpc.ReadError("plane news", resp)
	}

	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, lineBytesMax)
	for lines.Scan() {
		var notice changeNotice
		if err := json.Unmarshal(lines.Bytes(), &notice); err != nil {
			return fault.WrapKind("plane news", fault.Invalid, err)
		}
		if notice.All {
			fn(nil)
		} else if len(notice.Topics) > 0 {
			fn(notice.Topics)
		}
	}
	return r.rpc.ExchangeError(ctx, "plane", lines.Err())
}
