package admin

import (
	"context"
	"net"

	"dfs/net/localrpc"
)

// Client sends questions to a daemon through its control socket. Its methods are those of the handlers. It is safe
// for concurrent use. Its methods belong to the released Go API, because sched/control names the type.
type Client struct {
	dataDir string
	rpc     *localrpc.Client
}

// NewClient returns a client for the daemon of a data directory. It connects at the first question.
func NewClient(dataDir string) *Client {
	return newClient(dataDir, func(ctx context.Context) (net.Conn, error) { return dial(ctx, dataDir) })
}

func newClient(dataDir string, connect func(context.Context) (net.Conn, error)) *Client {
	return &Client{dataDir,
		localrpc.NewClient(localrpc.Options{
			Host:      "control",
			Server:    "daemon",
			AnswerMax: replyBytesMax,
			Dial:      connect,
		})}
}

// Data returns the data directory.
func (c *Client) Data() string { return c.dataDir }
