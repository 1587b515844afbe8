package admin

import (
	"context"
	"errors"
	"net/http"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

var servingVerb = describe(spec[SelfStatus]{name: "serving", serve: (*control).serving})

// Serving returns the daemon's Status.Self; while it is ready, perhaps only the fields Ready and Mount. Unlike Status,
// it can be called all the time, because it does not disturb an unused peer.
func (c *Client) Serving(ctx context.Context) (SelfStatus, error) {
	self, err := servingVerb.ask(ctx, c, question{})
	if errors.Is(err, fault.Unsupported) { // an earlier version
		st, err := c.Status(ctx)
		return st.Self, err
	}
	return self, err
}

func (c *control) serving(w http.ResponseWriter, r *http.Request) {
	if mount, ready := c.node.ReadyAt(); ready {
		localrpc.Answer(w, SelfStatus{Ready: true, Mount: mount}, nil)
		return
	}
	st, err := c.status(r.Context())
	localrpc.Answer(w, st.Self, err)
}

var statusVerb = describe(spec[Status]{
	name: "status", access: everybody,
	answer: func(r request) (Status, error) { return r.status(r.ctx) },
})

func (c *Client) Status(ctx context.Context) (Status, error) {
	return statusVerb.ask(ctx, c, question{})
}

var unmountVerb = describe(spec[none]{
	name: "unmount", passive: always,
	answer: func(r request) (none, error) { return nil, r.node.Unmount(r.ctx) },
})

func (c *Client) Unmount(ctx context.Context) error { return unmountVerb.send(ctx, c, question{}, nil) }

var stopVerb = describe(spec[none]{
	name: "stop", passive: always,
	answer: func(r request) (none, error) {
		r.stop()
		return nil, nil
	},
})

// Stop asks the daemon to end, like SIGTERM. It returns before the daemon has ended.
func (c *Client) Stop(ctx context.Context) error { return stopVerb.send(ctx, c, question{}, nil) }
