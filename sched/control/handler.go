package control

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"dfs/cluster/fault"
	"dfs/net/localrpc"
	"dfs/sched/plane"
)

const askMax = 4 << 20 // bytes in a request

// Done answers verbs that have no result.
type Done struct {
	Schema int    `json:"schema"`
	Name   string `json:"name,omitempty"`
	Again  bool   `json:"again,omitempty"` // the request repeated an earlier one, and changed nothing
}

// handle registers fn for path. The JSON request is decoded into an A, and fn's result is sent back as JSON.
func handle[A, D any](mux *http.ServeMux, path string, fn func(context.Context, A) (D, error)) {
	handleUpTo(mux, path, askMax, fn)
}

// handleUpTo is like handle, but with a different limit on the bytes of a request.
func handleUpTo[A, D any](mux *http.ServeMux, path string, most int64, fn func(context.Context, A) (D, error)) {
	mux.HandleFunc("POST /v1/"+path, func(w http.ResponseWriter, r *http.Request) {
		var a A
		if err := decode(w, r, most, &a); err != nil {
			localrpc.Refuse(w, err)
			return
		}
		localrpc.Asked(w)
		doc, err := fn(r.Context(), a)
		if err != nil {
			localrpc.Refuse(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(doc) // an error means that the client has gone
	})
}

// decode reads the JSON request into a. The parameter most limits the bytes of the request.
func decode(w http.ResponseWriter, r *http.Request, most int64, a any) error {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, most))
	d.DisallowUnknownFields()
	err := d.Decode(a)
	if err == nil {
		// The server notices that a client has gone only after the body was read to its end.
		_, err = io.Copy(io.Discard, r.Body)
	}
	if large := (*http.MaxBytesError)(nil); errors.As(err, &large) {
		return fault.New("plane", fault.TooBig, "a request has at most %d bytes", most)
	}
	return fault.Because("plane", fault.Invalid, err)
}

// handleOp registers a handler that proposes one op. The function op returns that op and the Name for the answer.
func handleOp[A any](log planeLog, mux *http.ServeMux, path string, op func(A) (plane.Op, string)) {
	handle(mux, path, func(ctx context.Context, a A) (Done, error) {
		o, name := op(a)
		res, err := log.propose(ctx, o)
		return Done{Schema: Schema, Name: name, Again: res.Outcome == plane.Repeat}, err
	})
}
