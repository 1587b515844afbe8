package localrpc

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"

	"dfs/net/fault"
)

// Options describe a server to its clients.
type Options struct {
	Host      string // in the header of each request
	Server    string // in errors, such as "daemon"
	Slow      string // what the error of a time-out blames; "": Server
	Conns     int    // limit of connections; 0: none
	AnswerMax int64  // bytes

	Dial func(context.Context) (net.Conn, error)
	// Explain may replace the error of Dial, for the request op.
	Explain func(op string, err error) error
}

// Client sends requests to one server. It connects with the first one. Safe for concurrent use.
//
// An error of the server keeps its fault.Kind. After fault.Timeout or fault.Unreachable, the request may or may not
// have been carried out. The parameter op names a request in errors.
type Client struct {
	opts   Options
	http   *http.Client
	header http.Header
}

// NewClient returns a Client.
func NewClient(opts Options) *Client {
	return &Client{opts: opts, http: &http.Client{Transport: &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return opts.Dial(ctx) },
		DisableCompression:  true,
		MaxConnsPerHost:     opts.Conns,
		MaxIdleConnsPerHost: opts.Conns,
		IdleConnTimeout:     idleMax * 2 / 3, // so that no request meets the server's closing of the connection
	}}}
}

// WithHeader returns a Client that shares the connections of c, and adds one header to each request.
func (c *Client) WithHeader(name, value string) *Client {
	header := http.Header{}
	maps.Copy(header, c.header)
	header[name] = []string{value}
	return &Client{c.opts, c.http, header}
}

// PostJSON posts request as JSON to /v1/VERB. It decodes the answer into reply, unless reply is nil.
func (c *Client) PostJSON(ctx context.Context, verb string, request, reply any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return fault.WrapKind(verb, fault.Invalid, err)
	}
	answer, _, err := c.Call(ctx, verb, http.MethodPost, "/v1/"+verb, body)
	if err == nil && reply != nil {
		if err = json.Unmarshal(answer, reply); err != nil {
			return c.ExchangeError(ctx, verb, err)
		}
	}
	return err
}

// Call sends a request, and returns the whole answer or the error of a refusal.
func (c *Client) Call(ctx context.Context, op, method, path string, body []byte) ([]byte, http.Header, error) {
	resp, err := c.Send(ctx, op, method, path, body)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, nil, ReadError(op, resp)
	}
	answer, err := c.readAnswer(resp)
	if err != nil {
		return nil, nil, c.ExchangeError(ctx, op, err)
	}
	return answer, resp.Header, nil
}

// readAnswer returns the body of resp. If its length is known, that takes one allocation.
func (c *Client) readAnswer(resp *http.Response) ([]byte, error) {
	if resp.ContentLength < 0 || resp.ContentLength > c.opts.AnswerMax {
		return io.ReadAll(io.LimitReader(resp.Body, c.opts.AnswerMax))
	}
	answer := make([]byte, resp.ContentLength)
	_, err := io.ReadFull(resp.Body, answer)
	return answer, err
}

// Send sends a request, and returns the answer unread, whatever its status.
func (c *Client) Send(ctx context.Context, op, method, path string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.opts.Host+path, bytes.NewReader(body))
	if err != nil {
		return nil, fault.WrapKind(op, fault.Invalid, err)
	}
	maps.Copy(req.Header, c.header)
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.ExchangeError(ctx, op, err)
	}
	return resp, nil
}

// ExchangeError returns the error of an exchange that has ended with err, and without a whole answer.
func (c *Client) ExchangeError(ctx context.Context, op string, err error) error {
	dialErr, ok := errors.AsType[*fault.Error](err)
	switch {
	case ok && c.opts.Explain != nil:
		return c.opts.Explain(op, dialErr)
	case ok:
		return dialErr
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fault.New(op, fault.Timeout, "the %s did not answer in time", cmp.Or(c.opts.Slow, c.opts.Server))
	case ctx.Err() != nil:
		return fault.WrapKind(op, fault.Canceled, ctx.Err())
	}
	return fault.New(op, fault.Unreachable, "the %s ended before it answered", c.opts.Server)
}
