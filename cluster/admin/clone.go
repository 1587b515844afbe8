package admin

import (
	"context"

	"dfs/net/fault"
)

// CloneSource names the bytes that a clone of a file would get. It is zero if the file had better be copied.
type CloneSource struct {
	Ino     uint64 `json:"ino,omitempty"`
	Written uint64 `json:"written,omitempty"` // see Writing
}

var cloneSourceVerb = registerVerb(verbSpec[WriterHandler, CloneSource]{
	name:   "clone-source",
	access: checkedByNode,
	answer: func(h WriterHandler, r verbCall) (CloneSource, error) {
		if len(r.Paths) != 2 {
			return CloneSource{}, fault.New("clone-source", fault.Invalid, "%d paths instead of two", len(r.Paths))
		}
		return h.CloneSource(r.ctx, string(r.Paths[0]), string(r.Paths[1]))
	},
})

// CloneSource asks whether one file may be cloned into another.
func (c *Client) CloneSource(ctx context.Context, from, to string) (CloneSource, error) {
	return cloneSourceVerb.call(ctx, c, verbArgs{Paths: []Path{Path(from), Path(to)}})
}
