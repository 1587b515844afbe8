package control

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"time"
	"unicode/utf8"

	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	heartbeatInterval = time.Second // to a client that has ended its text and waits
	framingAdvice     = "the 4 bytes before a message are its length in bytes, most significant first"
)

var byteOrderMark = []byte("\uFEFF")

// jsonRequestStreamReader reads the messages of a client. They come in frames, or as plain JSON text; the first byte
// tells which, because a frame that began like a text would be longer than frameMax.
type jsonRequestStreamReader struct {
	conn       net.Conn
	in         *bufio.Reader // reads conn
	largeSlots chan struct{} // one slot for each large message in memory

	plainText      bool // the client sends text, and gets a line for each answer
	formatKnown    bool
	queuedRequests []parsedJSONRequest // further objects of the last frame
}

// parsedJSONRequest is a JSON object that a client has sent, or the reason why its bytes are not such an object.
type parsedJSONRequest struct {
	values   map[string]any
	body     []byte
	parseErr error
}

// read reads a message. An error of kind fault.Other means that the client has gone. Other errors are for the client,
// and nothing more can be read from it. A client that holds something may be silent for as long as it lives.
func (r *jsonRequestStreamReader) read(trusted, holdsGrants bool) (parsedJSONRequest, error) {
	if len(r.queuedRequests) > 0 {
		next := r.queuedRequests[0]
		r.queuedRequests = r.queuedRequests[1:]
		return next, nil
	}

	r.conn.SetReadDeadline(time.Now().Add(gateIdleTimeout))
	if holdsGrants {
		r.conn.SetReadDeadline(time.Time{})
	}
	first, err := r.in.Peek(1)
	if err != nil {
		return parsedJSONRequest{}, fault.WrapKind("plane", fault.Other, err)
	}

	if !r.formatKnown {
		const noText = 0xF5 // no UTF-8 text has this byte, or one above it
		r.formatKnown = true
		r.plainText = first[0] > frameMax>>24 && first[0] < noText
	}

	limit := int64(frameMax)
	if !trusted {
		limit = unauthenticatedMax
	}
	if r.plainText {
		return r.readText(int(limit))
	}

	body, err := r.readFrame(limit)
	if err != nil {
		return parsedJSONRequest{}, err
	}
	messages := parseMessages(body)
	r.queuedRequests = messages[1:]
	return messages[0], nil
}

func (r *jsonRequestStreamReader) readFrame(limit int64) ([]byte, error) {
	var head [4]byte
	r.conn.SetReadDeadline(time.Now().Add(partTimeout))
	if _, err := io.ReadFull(r.in, head[:]); err != nil {
		return nil, fault.WrapKind("plane", fault.Other, err)
	}

	size := int64(binary.BigEndian.Uint32(head[:]))
	switch reversed := binary.LittleEndian.Uint32(head[:]); {
	case size > frameMax, size > limit && reversed <= unauthenticatedMax: // probably no length, or a reversed one
		return nil, fault.Advise(tooLongError(size, limit), framingAdvice)
	case size > limit:
		return nil, tooLongError(size, limit)
	}

	if size > requestBytesMax {
		r.largeSlots <- struct{}{}
		defer func() { <-r.largeSlots }()
	}
	return r.readBody(size)
}

// tooLongError is the error of a message of size bytes.
func tooLongError(size, limit int64) error {
	err := fault.New("plane", fault.TooBig, "a message of %d bytes, at most %d", size, limit)
	if limit == unauthenticatedMax && size <= frameMax {
		err = fault.Advise(err, "send the token in a small message first")
	}
	return err
}

// readBody reads the size bytes of a message. Its memory grows with the bytes that arrive.
func (r *jsonRequestStreamReader) readBody(size int64) (body []byte, err error) {
	for left := size; left > 0; left = size - int64(len(body)) {
		r.conn.SetReadDeadline(time.Now().Add(partTimeout))
		part, err := io.ReadAll(io.LimitReader(r.in, min(left, partBytes)))
		if err != nil || len(part) == 0 {
			return nil, fault.New("plane", fault.Other, "the client has gone")
		}
		body = append(body, part...)
	}
	return body, nil
}

// readText reads the next object of a text. The text may break it over lines, or have several on one. Text that is no
// object ends the connection: so no web page can send messages inside an HTTP request.
func (r *jsonRequestStreamReader) readText(limit int) (parsedJSONRequest, error) {
	if err := r.skipSeparators(); err != nil {
		return parsedJSONRequest{}, fault.WrapKind("plane", fault.Other, err)
	}

	parts := 0
	body, err := readObject(r.in, limit, func() {
		r.conn.SetReadDeadline(time.Now().Add(partTimeout))
		parts++
		if parts == 2 {
			r.largeSlots <- struct{}{}
		}
	})
	if parts > 1 {
		defer func() { <-r.largeSlots }()
	}

	switch {
	case errors.Is(err, errNoObject):
		return parsedJSONRequest{}, fault.Advise(fault.New("plane", fault.Unsupported, "%v", err),
			"send JSON objects as text, or in frames: "+framingAdvice)
	case errors.Is(err, errTooLong):
		return parsedJSONRequest{}, tooLongError(int64(limit)+1, int64(limit))
	case err != nil:
		return parsedJSONRequest{}, fault.WrapKind("plane", fault.Other, err)
	}
	return parseMessages(body)[0], nil
}

// skipSeparators skips what may stand between the objects of a text.
func (r *jsonRequestStreamReader) skipSeparators() error {
	for {
		next, err := r.in.Peek(1)
		if err != nil {
			return err
		}
		size := 1
		if next[0] == byteOrderMark[0] {
			size = len(byteOrderMark)
			if next, err = r.in.Peek(size); err != nil || !bytes.Equal(next, byteOrderMark) {
				return err
			}
		} else if !isSpace(next[0]) {
			return nil
		}
		r.in.Discard(size) // it was peeked at
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

var (
	errNoObject = errors.New(`the message is not a JSON object: it begins with {`)
	errTooLong  = errors.New("the object is too long")
)

// readObject reads a JSON object up to its closing brace, and at most limit bytes. It calls onPart whenever partBytes
// more are about to be read. The text between the braces may be invalid.
func readObject(in io.ByteReader, limit int, onPart func()) (body []byte, err error) {
	depth := 0
	quoted := false
	escaped := false

	for {
		if len(body)%partBytes == 0 {
			onPart()
		}
		c, err := in.ReadByte()
		if err != nil {
			return nil, err
		}
		if len(body) == 0 && c != '{' {
			return nil, errNoObject
		}
		if len(body) == limit {
			return nil, errTooLong
		}

		body = append(body, c)
		switch {
		case escaped:
			escaped = false
		case quoted:
			escaped, quoted = c == '\\', c != '"'
		case c == '"':
			quoted = true
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
			if depth == 0 {
				return body, nil
			}
		}
	}
}

// parseMessages returns the objects in the body of a frame, at least one. Mostly it is one.
func parseMessages(body []byte) (messages []parsedJSONRequest) {
	body = bytes.TrimPrefix(body, byteOrderMark)
	if !utf8.Valid(body) {
		return []parsedJSONRequest{{parseErr: fault.New("plane", fault.Unsupported, "the message is not UTF-8")}}
	}

	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber() // a float64 cannot hold all numbers
	for {
		begin := decoder.InputOffset()
		var values map[string]any
		err := decoder.Decode(&values)
		switch {
		case err == io.EOF && len(messages) > 0:
			return messages
		case err != nil || values == nil:
			return []parsedJSONRequest{{parseErr: notObjectError(err)}}
		}

		message := parsedJSONRequest{values: values}
		// The fields of larger messages are no small values.
		if end := decoder.InputOffset(); end-begin <= requestBytesMax {
			message.body = body[begin:end]
		}
		messages = append(messages, message)
	}
}

func notObjectError(err error) error {
	const what = "the message is not a JSON object"
	var syntax *json.SyntaxError
	switch {
	case errors.As(err, &syntax):
		return fault.New("plane", fault.Unsupported, "%s: %v, at byte %d", what, err, syntax.Offset)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fault.Advise(fault.New("plane", fault.Unsupported, "%s: it ends in the middle", what), framingAdvice)
	case err == io.EOF:
		return fault.New("plane", fault.Unsupported, "%s: it is empty", what)
	}
	return fault.New("plane", fault.Unsupported, what)
}

// parseObject returns a JSON object, nil if body is something else.
func parseObject(body []byte) map[string]any {
	if messages := parseMessages(body); len(messages) == 1 {
		return messages[0].values
	}
	return nil
}

// awaitClose waits until the client sends its next message or closes its connection, and reports whether it has closed
// the connection. awaitClose also returns when ctx ends. A client that sends text may close only its sending half, and
// still read the answers. To find out whether it does, awaitClose writes a space now and then, which JSON parsers
// ignore.
func (r *jsonRequestStreamReader) awaitClose(ctx context.Context) bool {
	if !r.plainText {
		_, err := r.in.Peek(1)
		return err != nil
	}
	if err := r.skipSeparators(); err != io.EOF {
		return err != nil
	}

	tick := time.NewTicker(heartbeatInterval)
	defer tick.Stop()
	for clock.Await(ctx, tick.C) {
		r.conn.SetWriteDeadline(time.Now().Add(partTimeout))
		if _, err := r.conn.Write([]byte{' '}); err != nil {
			return true
		}
	}
	return true
}
