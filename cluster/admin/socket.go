package admin

import (
	"context"
	"errors"
	"net"
	"path/filepath"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// SocketName is the control socket's name in the data directory.
const SocketName = "control.sock"

// ListenSocket opens the control socket of data with mode 0600. It replaces a socket that a killed daemon left. The
// caller holds the lock of the data directory, so no other process serves that socket.
func ListenSocket(data string) (net.Listener, error) { return localrpc.Listen(data, SocketName) }

// dial connects to the control socket of data, or to the public socket if data belongs to another user.
func dial(ctx context.Context, data string) (net.Conn, error) {
	c, err := localrpc.Dial(ctx, data, SocketName)
	if errors.Is(err, fault.Permission) {
		dir, name := filepath.Split(PublicSocket(data))
		if c, err := localrpc.Dial(ctx, dir, name); err == nil {
			return c, nil
		}
	}
	return c, err
}
