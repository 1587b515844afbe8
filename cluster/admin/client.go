package admin

import (
	"context"
	"net"
	"time"

	"dfs/net/localrpc"
)

// Client sends questions to a daemon through its control socket. Its methods are those of Node. It is safe for
// concurrent use.
type Client struct {
	data string
	rpc  *localrpc.Client
}

// NewClient returns a client for the daemon of a data directory. It connects at the first question.
func NewClient(data string) *Client {
	return newClient(data, func(ctx context.Context) (net.Conn, error) { return dial(ctx, data) })
}

func newClient(data string, connect func(context.Context) (net.Conn, error)) *Client {
	return &Client{data, localrpc.NewClient(localrpc.Options{Host: "control", Server: "daemon", AnswerMax: answerMax,
		Dial: connect})}
}

// Data returns the data directory.
func (c *Client) Data() string { return c.data }

func (c *Client) Status(ctx context.Context) (s Status, err error) {
	return s, c.ask(ctx, "status", question{}, &s)
}

func (c *Client) Where(ctx context.Context, path string) (Where, error) {
	return AllOf(func(from int64) (w Where, err error) {
		return w, c.ask(ctx, "where", question{Path: Path(path), From: from}, &w)
	})
}

func (c *Client) Stat(ctx context.Context, path string) (s FileStat, err error) {
	return s, c.ask(ctx, "stat", question{Path: Path(path)}, &s)
}

func (c *Client) Layout(ctx context.Context, path string) (l Layout, err error) {
	return l, c.ask(ctx, "layout", question{Path: Path(path)}, &l)
}

func (c *Client) SetLayout(ctx context.Context, path, text string) (l Layout, err error) {
	return l, c.ask(ctx, "setlayout", question{Path: Path(path), Text: text}, &l)
}

func (c *Client) CreateToken(ctx context.Context, a TokenAsk) (t Token, err error) {
	return t, c.ask(ctx, "token", question{Token: &a}, &t)
}

func (c *Client) Tokens(ctx context.Context) (ts []Token, err error) {
	return ts, c.ask(ctx, "tokens", question{}, &ts)
}

func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.ask(ctx, "revoke", question{Text: id}, nil)
}

func (c *Client) Durable(ctx context.Context, path string) (ok bool, err error) {
	return ok, c.ask(ctx, "durable", question{Path: Path(path)}, &ok)
}

// Wait returns once the daemon is ready, the cluster is healthy, or path is durable. It returns fault.Timeout after
// timeout; 0 waits for ever.
func (c *Client) Wait(ctx context.Context, what, path string, timeout time.Duration) error {
	return c.ask(ctx, "wait", question{Text: what, Path: Path(path), Timeout: timeout}, nil)
}

func (c *Client) Locks(ctx context.Context, path string) (l Locks, err error) {
	return l, c.ask(ctx, "locks", question{Path: Path(path)}, &l)
}

func (c *Client) Sessions(ctx context.Context) (s Sessions, err error) {
	return s, c.ask(ctx, "sessions", question{}, &s)
}

func (c *Client) EvictSession(ctx context.Context, id string, yes bool) (s Session, err error) {
	return s, c.ask(ctx, "evict", question{Text: id, Yes: yes}, &s)
}

func (c *Client) Users(ctx context.Context, path string) (u Users, err error) {
	return u, c.ask(ctx, "users", question{Path: Path(path)}, &u)
}

func (c *Client) Unmount(ctx context.Context) error { return c.ask(ctx, "unmount", question{}, nil) }

func (c *Client) Leave(ctx context.Context) error { return c.ask(ctx, "leave", question{}, nil) }

func (c *Client) RemovePeer(ctx context.Context, ask RemoveAsk) (r Removal, err error) {
	return r, c.ask(ctx, "remove", question{Remove: &ask}, &r)
}

func (c *Client) PeerInfo(ctx context.Context, peer string) (p PeerInfo, err error) {
	return p, c.ask(ctx, "peer", question{Text: peer}, &p)
}

// Stop asks the daemon to end, like SIGTERM. It returns before the daemon has ended.
func (c *Client) Stop(ctx context.Context) error { return c.ask(ctx, "stop", question{}, nil) }

// ask sends q and decodes the answer into doc, unless doc is nil. Errors keep the kind that they had in the daemon.
func (c *Client) ask(ctx context.Context, verb string, q question, doc any) error {
	return c.rpc.Ask(ctx, verb, q, doc)
}
