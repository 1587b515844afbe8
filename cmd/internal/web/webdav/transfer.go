package webdav

import (
	"cmp"
	"io"
	"net/http"
	"sync"
	"time"

	"dfs/net/localrpc"
)

const (
	idleTimeout = 2 * time.Minute // a transfer ends if the client neither sends nor takes bytes for this time
	chunkSize   = 256 << 10       // bytes of one call to the drive

	// The limits for the rest of an upload to a link that was refused.
	discardTimeout = 10 * time.Second
	discardMax     = 64 << 20
)

var chunkPool = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// copyInChunks copies in whole chunks, because each call to the drive costs a trip to the daemon.
func copyInChunks(to io.Writer, from io.Reader) (total int64, err error) {
	buffer := chunkPool.Get().(*[chunkSize]byte)
	defer chunkPool.Put(buffer)
	for err == nil {
		filled := 0
		for n := 0; filled < chunkSize && err == nil; filled += n { // io.ReadFull would hide a body that was cut off
			n, err = from.Read(buffer[filled:])
		}
		if filled > 0 {
			if _, err := to.Write(buffer[:filled]); err != nil {
				return total, err
			}
			total += int64(filled)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return total, err
}

// deadlineBody is the body of a request, with a time limit for each read. Its errors are the client's fault.
type deadlineBody struct {
	io.ReadCloser
	controller *http.ResponseController
	readBytes  int64
	started    bool
	reachedEOF bool
	broken     bool
}

// limitBody returns r with such a body. The short first limit applies to bodies that no handler reads.
func limitBody(w http.ResponseWriter, r *http.Request) *http.Request {
	if r.ContentLength == 0 {
		return r
	}
	b := &deadlineBody{ReadCloser: r.Body, controller: http.NewResponseController(w)}
	_ = b.controller.SetReadDeadline(time.Now().Add(localrpc.RequestTimeout)) // fails only without deadlines
	limited := *r
	limited.Body = b
	return &limited
}

func (b *deadlineBody) Read(p []byte) (int, error) {
	if b.reachedEOF { // net/http now watches the connection, and a deadline would cancel the request
		return 0, io.EOF
	}
	_ = b.controller.SetReadDeadline(time.Now().Add(idleTimeout))
	n, err := b.ReadCloser.Read(p)
	b.started = true
	b.readBytes += int64(n)
	b.reachedEOF = err == io.EOF
	if err != nil && !b.reachedEOF {
		b.broken = true
		err = badRequest("the request was interrupted")
	}
	return n, err
}

// refuseUpload answers with err, and reads the rest of the upload. Many clients read the answer only after their last
// byte, and would see nothing but a broken connection.
func (q *request) refuseUpload(err error) {
	b, ok := q.r.Body.(*deadlineBody)
	switch {
	case !ok, b.reachedEOF, b.broken:
		q.fail(err)
	case !b.started && q.r.Header.Get("Expect") != "": // the client sends nothing unless it is asked
		q.fail(err)
	case q.urlPrefix != "": // anybody may know a link
		b.discardWithinLimits(q.r.ContentLength)
		q.fail(err)
	default: // the answer goes first, so that a client that listens can stop
		_ = b.controller.EnableFullDuplex()
		q.fail(err)
		_ = b.controller.Flush()
		_, _ = io.Copy(io.Discard, b) // ends when the client stops, or after idleTimeout without a byte
	}
}

// discardWithinLimits reads the rest of a body of this length, unless the limits would cut it off anyway.
func (b *deadlineBody) discardWithinLimits(length int64) {
	if length-b.readBytes <= discardMax {
		_ = b.controller.SetReadDeadline(time.Now().Add(discardTimeout))
		_, _ = io.CopyN(io.Discard, b.ReadCloser, discardMax) // net/http closes the connection if bytes remain
	}
}

// deadlineWriter is an answer with a time limit for each write.
type deadlineWriter struct {
	http.ResponseWriter
	conn            *writeBatchingConn // nil without TLS
	responseStarted bool
	clientGone      bool  // the client has gone
	readFromErr     error // of ReadFrom, which http.ServeContent does not return
}

func (w *deadlineWriter) extendDeadline() {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(idleTimeout))
}

func (w *deadlineWriter) Write(p []byte) (int, error) {
	w.responseStarted = true
	w.extendDeadline()
	send := func() error { return nil }
	if w.conn != nil {
		send = w.conn.beginBatch()
	}
	n, err := w.ResponseWriter.Write(p)
	err = cmp.Or(err, send())
	w.clientGone = err != nil
	return n, err
}

// ReadFrom copies the bytes. With sendfile they would stay in the file's cache until the client takes them, so a later
// truncation would put zeros into a complete answer.
func (w *deadlineWriter) ReadFrom(from io.Reader) (n int64, _ error) {
	w.responseStarted = true
	n, w.readFromErr = copyInChunks(w, from)
	return n, w.readFromErr
}
