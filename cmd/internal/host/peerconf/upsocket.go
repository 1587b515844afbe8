package peerconf

import (
	"context"
	"net"

	"dfs/net/localrpc"
)

// UpSocket is in the data directory. `dfsd up` answers there.
const UpSocket = "up.sock"

// UpClient returns a client of the `dfsd up` that runs in data.
func UpClient(data string) *localrpc.Client {
	return localrpc.NewClient(localrpc.Options{
		Host:      "dfsd",
		Server:    "dfsd up",
		AnswerMax: 1 << 20,
		Dial:      func(ctx context.Context) (net.Conn, error) { return localrpc.Dial(ctx, data, UpSocket) },
	})
}
