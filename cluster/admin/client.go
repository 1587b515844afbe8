package admin

import (
	"context"
	"net"

	"dfs/net/localrpc"
)

// Client sends questions to a daemon through its control socket. Its methods are those of Node. It is safe for
// concurrent use. Its methods belong to the released Go API, because sched/control names the type.
type Client struct {
	data string
	rpc  *localrpc.Client
}

// NewClient returns a client for the daemon of a data directory. It connects at the first question.
func NewClient(data string) *Client {
	return newClient(data, func(ctx context.Context) (net.Conn, error) { return dial(ctx, data) })
}

func newClient(data string, connect func(context.Context) (net.Conn, error)) *Client {
	return &Client{data,
		localrpc.NewClient(localrpc.Options{Host: "control", Server: "daemon", AnswerMax: replyBytesMax,
			Dial: connect})}
}

// Data returns the data directory.
func (c *Client) Data() string { return c.data }
