package localrpc

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"dfs/net/fault"
)

// A stream is a request whose question is followed by any number of bytes, and whose answer has any length. An error
// after the first byte of the answer travels in this trailer, as a refusal in base64.
const refusalTrailer = "Dfs-Refusal"

// ReadHead decodes the JSON object of at most limit bytes with which r begins, and returns the rest of r.
func ReadHead(r io.Reader, limit int64, head any) (rest io.Reader, err error) {
	d := json.NewDecoder(io.LimitReader(r, limit))
	err = d.Decode(head)
	return io.MultiReader(d.Buffered(), r), err
}

// Stream is the server's end of a stream. It reads the bytes after the question, and writes the answer.
type Stream struct {
	io.Reader
	w             http.ResponseWriter
	answerStarted bool
}

func (s *Stream) Write(p []byte) (int, error) {
	s.answerStarted = true
	return s.w.Write(p)
}

// Interrupt ends the waits for a client that has stalled. Writes get a second, in which the client can learn why.
func (s *Stream) Interrupt() {
	c := http.NewResponseController(s.w)
	_ = c.SetReadDeadline(time.Now()) // these fail only on a closed connection
	_ = c.SetWriteDeadline(time.Now().Add(time.Second))
}

// ServeStream decodes at most limit bytes into request, and then calls handle.
func ServeStream(w http.ResponseWriter, r *http.Request, limit int64, request any, handle func(*Stream) error) {
	c := http.NewResponseController(w)
	_ = c.EnableFullDuplex() // HTTP/1 supports it
	w.Header().Set("Connection", "close")
	w.Header().Set("Trailer", refusalTrailer)

	setRequestDeadline(w)
	rest, err := ReadHead(r.Body, limit, request)
	if err != nil {
		WriteError(w, fault.WrapKind("question", fault.Invalid, err))
		return
	}
	ClearDeadline(w)

	s := &Stream{Reader: rest, w: w}
	err = handle(s)
	switch {
	case err == nil:
	case s.answerStarted:
		text, _ := json.Marshal(newErrorResponse(err)) // it has only strings and a number
		w.Header().Set(refusalTrailer, base64.StdEncoding.EncodeToString(text))
	default:
		// A client that is still sending would see a broken pipe instead of the refusal, so let it hang up first.
		WriteError(w, err)
		_ = c.Flush()
		setRequestDeadline(w)
		_, _ = io.Copy(io.Discard, r.Body)
	}
}

// Stream posts request as JSON to /v1/VERB, followed by extraBody unless that is nil. The answer ends with io.EOF only
// if it is complete. The caller closes it, and ends a read of extraBody that may still wait.
func (c *Client) Stream(ctx context.Context, verb string, request any, extraBody io.Reader) (io.ReadCloser, error) {
	head, err := json.Marshal(request)
	if err != nil {
		return nil, fault.WrapKind(verb, fault.Invalid, err)
	}

	streamCtx, cancel := context.WithCancelCause(ctx)
	body := io.Reader(bytes.NewReader(head))
	if extraBody != nil {
		body = io.MultiReader(body, cancelingReader{extraBody, cancel})
	}
	s := &streamResponse{op: verb, cancel: cancel, wrapError: func(err error) error {
		return c.ExchangeError(ctx, verb, cmp.Or(context.Cause(streamCtx), err))
	}}

	s.resp, err = c.exchange(streamCtx, verb, body)
	switch {
	case err != nil:
		err = s.wrapError(err)
	case s.resp.StatusCode != http.StatusOK:
		err = ReadError(verb, s.resp)
	default:
		return s, nil
	}
	s.Close()
	return nil, err
}

// exchange sends a request on a connection of its own, which ends with ctx. An http.Client would not report the end of
// the server while a read of body waits.
func (c *Client) exchange(ctx context.Context, verb string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequest(http.MethodPost, "http://"+c.opts.Host+"/v1/"+verb, body)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, c.header)
	conn, err := c.opts.Dial(ctx)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	go req.Write(conn) // the answer, or its lack, tells the outcome
	return http.ReadResponse(bufio.NewReader(conn), req)
}

// cancelingReader ends a stream if its bytes cannot be read.
type cancelingReader struct {
	r      io.Reader
	cancel context.CancelCauseFunc
}

func (r cancelingReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if err != nil && err != io.EOF {
		r.cancel(fault.Wrap("send", err))
	}
	return n, err
}

// streamResponse is the answer of a stream.
type streamResponse struct {
	resp      *http.Response
	op        string
	cancel    context.CancelCauseFunc
	wrapError func(error) error
}

func (s *streamResponse) Close() error {
	s.cancel(nil)
	return nil
}

func (s *streamResponse) Read(p []byte) (int, error) {
	n, err := s.resp.Body.Read(p)
	if err == nil {
		return n, nil
	}
	if err != io.EOF {
		return n, s.wrapError(err)
	}

	// The trailer is known only after the body has ended.
	text := s.resp.Trailer.Get(refusalTrailer)
	if text == "" {
		return n, io.EOF
	}
	var refusal errorResponse
	if err := json.NewDecoder(base64.NewDecoder(base64.StdEncoding, strings.NewReader(text))).Decode(&refusal); err !=
		nil {
		return n, s.wrapError(err)
	}
	return n, refusal.asError(s.op)
}
