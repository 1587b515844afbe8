// Package client speaks the JSON protocol of a cluster, which docs/json-protocol.md explains. It imports the standard
// library only, so that a program outside this tree can copy it.
//
//	c, err := client.Dial(ctx, "127.0.0.1:9000", token)
//	result, err := c.Run(ctx, client.Task{Program: source, Function: "main", Args: []any{5}})
//
// A Client has one connection. When the connection ends, the cluster takes back what the client holds, such as permits
// of semaphores. Package sched/control serves the protocol. dfs.py beside this file is the same client for Python.
package client

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	answerBytesMax   = 256 << 20 // bytes
	preLoginBytesMax = 64 << 10  // bytes of a message before the cluster knows the token
)

// Fields are those of a message, by their names in docs/json-protocol.md.
type Fields map[string]any

// Error is the cluster's refusal of a message.
type Error struct {
	Of   string // type of the message
	Text string `json:"error"`
	Kind string // for programs, such as "does not exist"
	Next string // a step to try
}

func (e *Error) Error() string {
	if e.Of == "" { // the cluster has not read the message
		return e.Text
	}
	return e.Of + ": " + e.Text
}

// Client is a connection to a cluster. Safe for concurrent use: calls follow one another.
type Client struct {
	conn     net.Conn
	token    string
	connLock chan struct{} // has a value while a call uses conn
	connErr  error         // why conn cannot be used any more
	loggedIn bool          // the cluster has accepted a message, and so the token
}

// Token returns the token in the data directory of a peer of this machine.
func Token(data string) (string, error) {
	text, err := os.ReadFile(filepath.Join(data, "plane.token"))
	return strings.TrimSpace(string(text)), err
}

// Dial connects to the HOST:PORT of a peer. The token is "" if the port is open to all.
func Dial(ctx context.Context, address, token string) (*Client, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return New(conn, token), nil
}

// New returns a client on a connection, such as one with TLS.
func New(conn net.Conn, token string) *Client {
	return &Client{conn: conn, token: token, connLock: make(chan struct{}, 1)}
}

// Close ends the connection. The cluster takes back what the client holds.
func (c *Client) Close() error { return c.conn.Close() }

// Ask sends a message and decodes its answer, unless that is nil. A refusal is an *Error. Other errors end the
// connection, and so does an end of ctx while the client waits.
func (c *Client) Ask(ctx context.Context, kind string, f Fields, answer any) error {
	text, err := c.encodeMessage(kind, f)
	if err != nil {
		return err
	}

	select {
	case c.connLock <- struct{}{}:
		defer func() { <-c.connLock }()
	case <-ctx.Done():
		return ctx.Err()
	}

	// The cluster accepts a large message only after it has seen the token.
	if len(text) > preLoginBytesMax && !c.loggedIn {
		login, err := c.encodeMessage("GET_MEM", Fields{"key": "login"}) // any small message shows the token
		if err == nil {
			_, err = c.roundTrip(ctx, login)
		}
		if err != nil {
			return err
		}
	}

	reply, err := c.roundTrip(ctx, text)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(reply, answer)
}

func (c *Client) encodeMessage(kind string, f Fields) ([]byte, error) {
	message := maps.Clone(f)
	if message == nil {
		message = Fields{}
	}
	message["type"] = kind
	message["token"] = c.token
	return json.Marshal(message)
}

// roundTrip sends a message and returns its answer. A refusal is an *Error. The caller holds connLock.
func (c *Client) roundTrip(ctx context.Context, text []byte) ([]byte, error) {
	if c.connErr != nil {
		return nil, c.connErr
	}

	reply, err := c.exchange(ctx, text)
	if err != nil {
		c.connErr = fmt.Errorf("the connection has ended: %w", errors.Join(ctx.Err(), err))
		c.conn.Close()
		return nil, c.connErr
	}

	var header struct{ Type string }
	if err := json.Unmarshal(reply, &header); err != nil {
		return nil, err
	}
	if header.Type == "ERROR" {
		refusal := &Error{}
		if err := json.Unmarshal(reply, refusal); err != nil {
			return nil, err
		}
		return nil, refusal
	}

	c.loggedIn = true
	return reply, nil
}

func (c *Client) exchange(ctx context.Context, text []byte) ([]byte, error) {
	stop := context.AfterFunc(ctx, func() { c.conn.SetDeadline(time.Now()) })
	defer stop()
	if _, err := c.conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)); err != nil {
		return nil, err
	}

	var head [4]byte
	if _, err := io.ReadFull(c.conn, head[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > answerBytesMax {
		return nil, fmt.Errorf("an answer of %d bytes", size)
	}

	reply := make([]byte, size)
	_, err := io.ReadFull(c.conn, reply)
	return reply, err
}
