package trust

import (
	"context"
	"encoding/json"
	"io"
	"net"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// Client is a sidecar's access to the OwnTaskRegistry. Safe for concurrent use.
type Client struct {
	dataDir   string
	watchConn *registryConn // stays open, to show the end of the OwnTaskRegistry
}

// Find returns a Client that lasts until ctx ends, or nil if no OwnTaskRegistry of this user serves the data directory.
func Find(ctx context.Context, dataDir string) *Client {
	watchConn, err := dial(ctx, dataDir)
	if err != nil {
		return nil
	}
	return &Client{dataDir, watchConn}
}

// Wait returns when the OwnTaskRegistry or the Client has ended.
func (c *Client) Wait() { _, _ = io.Copy(io.Discard, c.watchConn.conn) } // an error is an end, too

// Has reports whether the OwnTaskRegistry has a mark. A nil Client has none.
func (c *Client) Has(ctx context.Context, m Mark) (bool, error) {
	if c == nil {
		return false, nil
	}
	conn, err := dial(ctx, c.dataDir)
	if err != nil {
		return false, err
	}
	defer conn.close()
	return conn.send(verbAsk, m)
}

// Grant adds the marks that submit returns. Questions about them wait meanwhile.
func (c *Client) Grant(ctx context.Context, submit func() ([]Mark, error)) error {
	conn, err := dial(ctx, c.dataDir)
	if err != nil {
		return err
	}
	defer conn.close()

	// A peer may take a task before its mark is granted. The announcement makes that peer's question wait.
	if _, err := conn.send(verbAnnounce); err != nil {
		return err
	}

	marks, err := submit()
	if err == nil {
		_, _ = conn.send(verbGrant, marks...) // the tasks exist anyway, and then fail with an explanation
	}
	return err
}

// Lend adds a mark until end is called.
func (c *Client) Lend(ctx context.Context, m Mark) (end func(), err error) {
	conn, err := dial(ctx, c.dataDir)
	if err != nil {
		return nil, err
	}
	if _, err := conn.send(verbLend, m); err != nil {
		conn.close()
		return nil, err
	}
	return conn.close, nil
}

// registryConn is a connection that ends with its context at the latest.
type registryConn struct {
	conn    net.Conn
	decoder *json.Decoder
	close   context.CancelFunc
}

func dial(ctx context.Context, dataDir string) (*registryConn, error) {
	conn, err := localrpc.Dial(ctx, dataDir, socketName)
	if err != nil {
		return nil, fault.Wrap("dfsd dev", err)
	}
	if !SameUser(conn) {
		conn.Close()
		return nil, fault.New("dfsd dev", fault.Permission, "another user runs it")
	}

	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { conn.Close() })
	return &registryConn{conn, json.NewDecoder(conn), cancel}, nil
}

func (x *registryConn) send(verb string, marks ...Mark) (answer bool, err error) {
	if err = json.NewEncoder(x.conn).Encode(taskDigestRequest{verb, marks}); err == nil {
		err = x.decoder.Decode(&answer)
	}
	return answer, fault.WrapKind("dfsd dev", fault.Unreachable, err)
}
