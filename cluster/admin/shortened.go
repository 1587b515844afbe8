package admin

import "context"

// Shortened lists the files whose ends a power cut has taken. It is a part of the status, and the output of
// `dfsctl repair accept`.
type Shortened struct {
	Schema int    `json:"schema,omitempty"`
	Count  int    `json:"count"`
	Files  []Path `json:"files"` // in the status: the first ones that the CallerCredentials may see
}

// ShortenedHandler manages the files that a power cut has truncated.
type ShortenedHandler interface {
	// AcceptShortened returns the files at and below a path whose ends a power cut has taken. With yes, the status no
	// longer names them.
	AcceptShortened(ctx context.Context, path string, yes bool) (Shortened, error)
}

var acceptVerb = registerVerb(verbSpec[ShortenedHandler, Shortened]{
	name: "accept",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "repair accept", target: q.path()}, q.Yes
	},
	answer: func(h ShortenedHandler, r verbCall) (Shortened, error) {
		return h.AcceptShortened(r.ctx, r.path(), r.Yes)
	},
})

func (c *Client) AcceptShortened(ctx context.Context, path string, yes bool) (Shortened, error) {
	return acceptVerb.call(ctx, c, verbArgs{Path: Path(path), Yes: yes})
}
