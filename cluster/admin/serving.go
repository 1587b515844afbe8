package admin

import (
	"context"
	"errors"
	"net/http"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// ReadyNode is a Node that can tell whether it serves with less work than a Status takes.
type ReadyNode interface {
	// ReadyAt returns SelfStatus.Mount and SelfStatus.Ready.
	ReadyAt() (mount string, ready bool)
}

// Serving returns the daemon's Status.Self; while it is ready, perhaps only the fields Ready and Mount. Unlike Status,
// it can be called all the time, because it does not disturb an unused peer.
func (c *Client) Serving(ctx context.Context) (self SelfStatus, err error) {
	if err = c.ask(ctx, "serving", question{}, &self); errors.Is(err, fault.Unsupported) { // an earlier version
		st, err := c.Status(ctx)
		return st.Self, err
	}
	return self, err
}

func (c *control) serving(w http.ResponseWriter, r *http.Request) {
	if n, ok := c.node.(ReadyNode); ok {
		if mount, ready := n.ReadyAt(); ready {
			localrpc.Answer(w, SelfStatus{Ready: true, Mount: mount}, nil)
			return
		}
	}
	st, err := c.status(r.Context())
	localrpc.Answer(w, st.Self, err)
}
