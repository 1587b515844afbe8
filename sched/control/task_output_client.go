package control

import (
	"context"
	"encoding/json"
	"net/http"

	"dfs/sched/plane/link"
)

// partGrowth is how many times larger than the last part of an output the next one may be.
const partGrowth = 4

// OutputReader reads the output of a task. Its parts grow while it is behind the task, so the first lines arrive soon
// even on a thin link. Far behind, it keeps several requests under way, so that the link does not rest.
type OutputReader struct {
	client     *Client
	lastPart   int64                       // bytes
	prefetched map[OutputAsk]<-chan Output // at most 1+partsAhead; a request that has failed yields no pieces
}

// NewOutputReader returns an OutputReader.
func (c *Client) NewOutputReader() *OutputReader { return &OutputReader{client: c} }

// Next is like Ask for "task/output", but faster. A piece may have the output of several writes. Requests for later
// parts may outlast the call, and end with ctx.
func (r *OutputReader) Next(ctx context.Context, req OutputAsk) (doc Output, err error) {
	if answer := r.prefetched[prefetchRequest(req.ID, req.Attempt, req.From)]; answer != nil {
		select {
		case doc = <-answer:
		case <-ctx.Done():
		}
	}
	if len(doc.Pieces) == 0 {
		doc, err = r.client.readOutput(ctx, req, partGrowth*r.lastPart)
	}

	r.lastPart = max(0, doc.Next-req.From)
	r.prefetchAfter(ctx, req.ID, doc)
	return doc, err
}

func prefetchRequest(id string, attempt uint64, from int64) OutputAsk {
	return OutputAsk{ID: id, Attempt: attempt, From: from, Now: true}
}

// prefetchAfter makes sure that the parts after doc are on their way, if doc says where they begin. It forgets
// the answers that cannot be next.
func (r *OutputReader) prefetchAfter(ctx context.Context, id string, doc Output) {
	earlier := r.prefetched
	r.prefetched = map[OutputAsk]<-chan Output{}
	for _, from := range append([]int64{doc.Next}, doc.Ahead...) {
		req := prefetchRequest(id, doc.Attempt, from)
		if earlier[req] != nil {
			r.prefetched[req] = earlier[req]
		} else if len(doc.Ahead) > 0 {
			r.prefetched[req] = r.client.prefetchOutput(ctx, req)
		}
	}
}

// prefetchOutput returns a channel that yields the answer once, and then empty ones.
func (c *Client) prefetchOutput(ctx context.Context, req OutputAsk) <-chan Output {
	answer := make(chan Output, 1)
	go func() {
		defer close(answer)
		if doc, err := c.readOutput(ctx, req, link.OutputPartMax); err == nil { // otherwise Next asks again
			answer <- doc
		}
	}()
	return answer
}

func (c *Client) readOutput(ctx context.Context, req OutputAsk, limit int64) (doc Output, err error) {
	ask, _ := json.Marshal(req) // it has only a string, numbers and a bool
	answer, err := c.askForOutput(ctx, "task/output", ask, limit)
	if err == nil {
		err = decodeOutput(answer, &doc)
	}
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
