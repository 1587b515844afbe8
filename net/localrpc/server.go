package localrpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"dfs/net/fault"
)

// ReadRequest decodes the JSON body of r into request, and reports whether more than white space follows. The body has
// at most limit bytes, and must arrive within RequestTimeout. The answer may take any time. The parameter op begins the
// errors.
func ReadRequest(w http.ResponseWriter, r *http.Request, op string, limit int64, request any) (more bool, err error) {
	setRequestDeadline(w)
	body := http.MaxBytesReader(w, r.Body, limit)
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	var rest []byte
	if err = d.Decode(request); err == nil {
		// The server notices that a client has gone only after the body was read to its end.
		rest, err = io.ReadAll(io.MultiReader(d.Buffered(), body))
	}

	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return false, fault.New(op, fault.TooBig, "a request has at most %d bytes", limit)
	}
	if err != nil {
		return false, fault.WrapKind(op, fault.Invalid, err)
	}
	ClearDeadline(w)
	return len(bytes.TrimSpace(rest)) > 0, nil
}

// WriteReply sends reply as JSON, or a refusal if err is not nil.
func WriteReply(w http.ResponseWriter, reply any, err error) {
	if err != nil {
		WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(reply) // an error means that the client has gone
}

// WriteBytes sends parts as one answer of known length.
func WriteBytes(w http.ResponseWriter, parts ...[]byte) {
	length := 0
	for _, part := range parts {
		length += len(part)
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(length))
	for _, part := range parts {
		w.Write(part) // an error means that the client has gone
	}
}

// Serve runs each server on its listener until ctx ends or one fails. Requests then have one second to finish.
func Serve(ctx context.Context, servers []*http.Server, listeners []net.Listener) error {
	serveErrs := make(chan error, len(servers))
	for i, srv := range servers {
		go func() { serveErrs <- srv.Serve(listeners[i]) }()
	}

	var firstErr error
	running := len(servers)
	select {
	case <-ctx.Done():
	case firstErr = <-serveErrs:
		running--
	}

	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	for _, srv := range servers {
		if srv.Shutdown(shutdownCtx) != nil {
			srv.Close()
		}
	}

	for range running {
		if err := <-serveErrs; firstErr == nil {
			firstErr = err
		}
	}
	if errors.Is(firstErr, http.ErrServerClosed) {
		return nil
	}
	return firstErr
}
