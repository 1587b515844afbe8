//go:build !windows

package localrpc

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// Listen opens a unix socket called name in dir with mode 0600. On Linux the path of dir may have any length.
func Listen(dir, name string) (net.Listener, error) {
	path := filepath.Join(dir, name)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, oserr.Wrap("control socket", err)
	}

	short, done, err := shortSocketPath(dir, name)
	if err != nil {
		return nil, err
	}
	defer done()
	l, err := net.Listen("unix", short)
	if err != nil {
		return nil, fault.WrapKind("control socket", fault.Other, err)
	}

	// The directory has mode 0700. The socket's mode is set before a connection is accepted.
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		return nil, oserr.Wrap("control socket", err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // its short name may refer to another file by then
	return &socketListener{Listener: l, path: path}, nil
}

// Dial connects to the unix socket called name in dir. It returns fault.NotExist when there is no socket,
// fault.Unreachable when no process serves it, and fault.Permission.
func Dial(ctx context.Context, dir, name string) (net.Conn, error) {
	short, done, err := shortSocketPath(dir, name)
	if err != nil {
		return nil, err
	}
	defer done()
	d := net.Dialer{Timeout: dialTimeout}
	c, err := d.DialContext(ctx, "unix", short)
	if err != nil {
		return nil, dialError(dir, err)
	}
	return c, nil
}
