package control

import (
	"bytes"
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"slices"

	"dfs/net/localrpc"
)

// stdinRequest is a pointer to a request that embeds a worker.StdinChunk.
type stdinRequest[A any] interface {
	*A
	setData([]byte)
}

func (a *FeedAsk) setData(data []byte) { a.Data = data }

func (a *forwardStdinRequest) setData(data []byte) { a.Data = data }

// handleStdin is handle for requests with standard input. Their field "data" bypasses encoding/json, whose scanner
// would take most of the time of a transfer.
func handleStdin[A any, P stdinRequest[A], D any](
	mux *http.ServeMux, path string, fn func(context.Context, A) (D, error),
) {
	handleRaw(mux, path, func(w http.ResponseWriter, r *http.Request) {
		var body bytes.Buffer
		body.Grow(int(min(max(r.ContentLength, 0), requestBytesMax)) + bytes.MinRead)
		_, _ = body.ReadFrom(io.LimitReader(r.Body, requestBytesMax)) // ReadRequest refuses a body that is cut

		rest, data := cutDataField(body.Bytes())
		r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(rest), r.Body))

		var req A
		if _, err := localrpc.ReadRequest(w, r, "plane", requestBytesMax, &req); err != nil {
			localrpc.WriteError(w, err)
			return
		}
		if len(data) > 0 {
			P(&req).setData(data)
		}

		doc, err := fn(withSender(r), req)
		localrpc.WriteReply(w, doc, err)
	})
}

// cutDataField returns a JSON object with an empty field "data", and the bytes that the field had. If the field is not
// written as encoding/json writes it, the object stays as it is.
func cutDataField(object []byte) (rest, data []byte) {
	const opening = `"data":"`
	before, value, _ := bytes.Cut(object, []byte(opening))
	value, after, found := bytes.Cut(value, []byte(`"`))
	data, err := base64.StdEncoding.AppendDecode(nil, value)
	if !found || err != nil {
		return object, nil
	}
	return slices.Concat(before, []byte(opening+`"`), after), data
}
