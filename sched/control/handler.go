package control

import (
	"context"
	"net/http"

	"dfs/net/localrpc"
	"dfs/sched/plane"
)

const requestBytesMax = 4 << 20 // bytes in a request

// Done answers verbs that have no result.
type Done struct {
	Schema int    `json:"schema"`
	Name   string `json:"name,omitempty"`
	Again  bool   `json:"again,omitempty"` // the request repeated an earlier one, and changed nothing
}

// handle registers fn for path. The JSON request is decoded into an A, and fn's result is sent back as JSON.
func handle[A, D any](mux *http.ServeMux, path string, fn func(context.Context, A) (D, error)) {
	handleUpTo(mux, path, requestBytesMax, fn)
}

// handleUpTo is like handle, but with a different limit on the bytes of a request.
func handleUpTo[A, D any](mux *http.ServeMux, path string, limit int64, fn func(context.Context, A) (D, error)) {
	handleRaw(mux, path, func(w http.ResponseWriter, r *http.Request) {
		var req A
		if _, err := localrpc.ReadRequest(w, r, "plane", limit, &req); err != nil {
			localrpc.WriteError(w, err)
			return
		}
		doc, err := fn(r.Context(), req)
		localrpc.WriteReply(w, doc, err)
	})
}

// handleRaw registers a function that reads the request and answers by itself.
func handleRaw(mux *http.ServeMux, path string, fn http.HandlerFunc) {
	mux.HandleFunc("POST /v1/"+path, fn)
}

// handleOp registers a handler that proposes one op. The function op returns that op and the Name for the answer.
func handleOp[A any](log stateClient, mux *http.ServeMux, path string, op func(A) (plane.Op, string)) {
	handle(mux, path, func(ctx context.Context, req A) (Done, error) {
		o, name := op(req)
		res, err := log.propose(ctx, o)
		return Done{Schema: Schema, Name: name, Again: res.Outcome == plane.Repeat}, err
	})
}
