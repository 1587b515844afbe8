package control

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

// SocketName is the sidecar's socket in the data directory.
const SocketName = "plane.sock"

const answerBytesMax = 256 << 20

// Client asks the sidecar of a data directory. Safe for concurrent use.
type Client struct {
	rpc *localrpc.Client
}

// dial connects to the sidecar's socket, or to that for members if dataDir belongs to another user. A member cannot
// tell a restarting sidecar from one without a task group, so wasMember remembers an earlier success.
func dial(ctx context.Context, dataDir string, wasMember *atomic.Bool) (net.Conn, error) {
	c, err := localrpc.Dial(ctx, dataDir, SocketName)
	if !errors.Is(err, fault.Permission) {
		return c, err
	}

	dir, name := filepath.Split(MemberSocket(dataDir))
	c, memberErr := localrpc.Dial(ctx, dir, name)
	if memberErr != nil && !wasMember.Load() {
		return nil, err
	}
	wasMember.Store(true)
	return c, memberErr
}

// NewClient returns a client, which connects when it sends its first request.
func NewClient(dataDir string) *Client {
	var wasMember atomic.Bool
	return &Client{localrpc.NewClient(localrpc.Options{
		Host:      "plane",
		Server:    "control plane",
		AnswerMax: answerBytesMax,
		Dial:      func(ctx context.Context) (net.Conn, error) { return dial(ctx, dataDir, &wasMember) },
		Explain: func(verb string, err error) error {
			if !errors.Is(err, fault.NotExist) && !errors.Is(err, fault.Unreachable) {
				return err
			}
			return fault.Advise(fault.New(verb, fault.Unreachable, "no control plane runs on %s", dataDir),
				"dfsd up --data %s (without --plane off)", dataDir)
		},
	})}
}

// Ask sends the request verb, such as "task/info", and decodes the answer into answer. An error has the fault.Kind that
// the sidecar gave it. After fault.Timeout or fault.Unreachable, the request may or may not have been carried out.
func (c *Client) Ask(ctx context.Context, verb string, request, answer any) error {
	body, isEncoded := request.(json.RawMessage)
	if !isEncoded || len(body) == 0 {
		return c.rpc.PostJSON(ctx, verb, request, answer)
	}
	return c.askEncoded(ctx, verb, "/v1/"+verb, body, answer)
}

// Relay is like Ask, for the encoded request of a peer that the daemon has authenticated.
func (c *Client) Relay(ctx context.Context, sender cluster.PeerID, verb string, body []byte, answer any) error {
	return c.askEncoded(ctx, verb, "/v1/"+verb+"?"+senderParameter+"="+sender.String(), body, answer)
}

// askEncoded leaves it to the sidecar to check body. json.Marshal would do so too, which is slow for a task's standard
// input.
func (c *Client) askEncoded(ctx context.Context, verb, url string, body []byte, answer any) error {
	text, _, err := c.rpc.Call(ctx, verb, http.MethodPost, url, body)
	if err != nil || answer == nil {
		return err
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return c.rpc.ExchangeError(ctx, verb, err)
	}
	return nil
}
