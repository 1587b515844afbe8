package control

import (
	"context"
	"encoding/json"
	"net/http"

	"dfs/sched/plane/link"
)

// partGrowth is how many times larger than the last part of an output the next one may be.
const partGrowth = 4

// OutputReader reads the output of a task. Its parts grow while it is behind the task. So the first lines arrive soon
// even on a thin link, and a large output takes few round trips.
type OutputReader struct {
	client   *Client
	lastPart int64 // bytes
}

// NewOutputReader returns an OutputReader.
func (c *Client) NewOutputReader() *OutputReader { return &OutputReader{client: c} }

// Next is like Ask for "task/output", but faster. A piece may have the output of several writes.
func (r *OutputReader) Next(ctx context.Context, req OutputAsk) (doc Output, err error) {
	ask, _ := json.Marshal(req) // it has only a string, numbers and a bool
	answer, err := r.client.askForOutput(ctx, "task/output", ask, partGrowth*r.lastPart)
	if err != nil {
		return doc, err
	}

	err = decodeOutput(answer, &doc)
	r.lastPart = max(0, doc.Next-req.From)
	return doc, err
}

// RelayOutput passes another peer's call of link.OutputFetcher to the sidecar, and returns the answer as it is.
func (c *Client) RelayOutput(ctx context.Context, ask []byte, limit int64) ([]byte, error) {
	return c.askForOutput(ctx, link.OutputVerb, ask, limit)
}

func (c *Client) askForOutput(ctx context.Context, verb string, ask []byte, limit int64) ([]byte, error) {
	answer, _, err := c.rpc.Call(ctx, verb, http.MethodPost, "/v1/"+verb+"?"+link.OutputQuery(limit), ask)
	return answer, err
}
