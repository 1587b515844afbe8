package admin

import "context"

// LossAccepter is implemented by nodes that know the files whose ends a power cut has taken.
type LossAccepter interface {
	// AcceptShortened returns those at and below a path. With yes, the status no longer names them.
	AcceptShortened(ctx context.Context, path string, yes bool) (Shortened, error)
}

// Shortened lists such files. It is a part of the status, and the output of `dfsctl repair accept`.
type Shortened struct {
	Schema int    `json:"schema,omitempty"`
	Count  int    `json:"count"`
	Files  []Path `json:"files"` // in the status: the first ones that the Caller may see
}

func (c *control) acceptShortened(ctx context.Context, q question) (any, error) {
	return withSchema(optional(c.node, func(a LossAccepter) (Shortened, error) {
		return a.AcceptShortened(ctx, string(q.Path), q.Yes)
	}))
}

var _ LossAccepter = (*Client)(nil)

func (c *Client) AcceptShortened(ctx context.Context, path string, yes bool) (s Shortened, err error) {
	return s, c.askNewer(ctx, "accept", question{Path: Path(path), Yes: yes}, &s)
}
