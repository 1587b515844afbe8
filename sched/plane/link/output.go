package link

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
)

// OutputVerb asks a sidecar for the output of a task that has run on its peer.
const OutputVerb = SidecarVerb + "output"

// The limits of one part of a task's output.
const (
	// OutputPartMin is small enough for the connection that carries the leases.
	OutputPartMin = 256 << 10
	// OutputPartMax takes a sixth of a second on 100 Mbit/s, which is longer than most round trips.
	OutputPartMax = 2 << 20
)

// outputLimitParameter is in the URL of a request whose sender reads output as plain bytes. Others get JSON.
const outputLimitParameter = "bytes"

// OutputFetcher gets the output of tasks from other peers.
type OutputFetcher interface {
	// FetchOutput is Relay for OutputVerb. The answer may have up to limit bytes of output, as plain bytes after the
	// JSON document. With a limit above OutputPartMin, ask must not wait for output.
	FetchOutput(ctx context.Context, peer string, ask []byte, limit int64) ([]byte, error)
}

var _ OutputFetcher = (*Remote)(nil)

// FetchOutput implements OutputFetcher.
func (r *Remote) FetchOutput(ctx context.Context, peer string, ask []byte, limit int64) ([]byte, error) {
	path := relayPath(peer, OutputVerb) + "&" + OutputQuery(limit)
	b, _, err := r.outputRPC.Call(ctx, "plane", http.MethodPost, path, ask)
	return b, err
}

// OutputQuery returns the query of a URL that asks for up to limit bytes of output, as plain bytes.
func OutputQuery(limit int64) string {
	return outputLimitParameter + "=" + strconv.FormatInt(limit, 10)
}

// OutputLimit returns the limit for the answer to a query, and whether the query asks for plain bytes.
func OutputLimit(query url.Values) (limit int64, isPlain bool) {
	limit, err := strconv.ParseInt(query.Get(outputLimitParameter), 10, 64)
	if err != nil {
		return OutputPartMin, false
	}
	return min(max(limit, OutputPartMin), OutputPartMax), true
}
