package admin

import (
	"context"
	"net/http"

	"dfs/net/localrpc"
)

var servingVerb = registerVerb(verbSpec[SelfStatus]{name: "serving", serve: (*controlServer).handleServing})

// Serving returns the daemon's Status.Self; while it is ready, perhaps only the fields Ready and Mount. Unlike Status,
// it can be called all the time, because it does not disturb an unused peer.
func (c *Client) Serving(ctx context.Context) (SelfStatus, error) {
	return servingVerb.call(ctx, c, verbArgs{})
}

func (c *controlServer) handleServing(w http.ResponseWriter, r *http.Request) {
	if mount, ready := c.node.ReadyAt(); ready {
		localrpc.WriteReply(w, SelfStatus{Ready: true, Mount: mount}, nil)
		return
	}
	status, err := c.status(r.Context())
	localrpc.WriteReply(w, status.Self, err)
}

var statusVerb = registerVerb(verbSpec[Status]{
	name:   "status",
	access: everybody,
	answer: func(r verbCall) (Status, error) { return r.status(r.ctx) },
})

func (c *Client) Status(ctx context.Context) (Status, error) {
	return statusVerb.call(ctx, c, verbArgs{})
}

var unmountVerb = registerVerb(verbSpec[noReply]{
	name:      "unmount",
	isPassive: always,
	answer:    func(r verbCall) (noReply, error) { return nil, r.node.Unmount(r.ctx) },
})

func (c *Client) Unmount(ctx context.Context) error {
	return unmountVerb.send(ctx, c, verbArgs{}, nil)
}

var stopVerb = registerVerb(verbSpec[noReply]{
	name:      "stop",
	isPassive: always,
	answer: func(r verbCall) (noReply, error) {
		r.stop()
		return nil, nil
	},
})

// Stop asks the daemon to end, like SIGTERM. It returns before the daemon has ended.
func (c *Client) Stop(ctx context.Context) error {
	return stopVerb.send(ctx, c, verbArgs{}, nil)
}
