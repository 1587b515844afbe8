package admin

import (
	"context"
	"net/http"

	"dfs/net/localrpc"
)

var servingVerb = registerVerb(verbSpec[ManagedPeer, SelfStatus]{
	name:  "serving",
	serve: (*controlServer).handleServing,
})

// Serving returns the daemon's Status.Self; while it is ready, perhaps only the fields Ready and Mount. Unlike Status,
// it can be called all the time, because it does not disturb an unused peer.
func (c *Client) Serving(ctx context.Context) (SelfStatus, error) {
	return servingVerb.call(ctx, c, verbArgs{})
}

func (c *controlServer) handleServing(h ManagedPeer, w http.ResponseWriter, r *http.Request) {
	if mount, ready := h.ReadyAt(); ready {
		localrpc.WriteReply(w, SelfStatus{Ready: true, Mount: mount}, nil)
		return
	}
	status, err := c.status(r.Context())
	localrpc.WriteReply(w, status.Self, err)
}

var statusVerb = registerVerb(verbSpec[ManagedPeer, Status]{
	name:   "status",
	access: everybody,
	answer: func(_ ManagedPeer, r verbCall) (Status, error) { return r.status(r.ctx) },
})

func (c *Client) Status(ctx context.Context) (Status, error) {
	return statusVerb.call(ctx, c, verbArgs{})
}

// MountHandler ends the mount of this peer.
type MountHandler interface {
	// Unmount flushes dirty data and unmounts the drive. The peer continues to serve the others. Without a mount
	// Unmount succeeds.
	Unmount(ctx context.Context) error
}

var unmountVerb = registerVerb(verbSpec[MountHandler, noReply]{
	name:      "unmount",
	isPassive: always,
	answer:    func(h MountHandler, r verbCall) (noReply, error) { return nil, h.Unmount(r.ctx) },
})

func (c *Client) Unmount(ctx context.Context) error {
	return unmountVerb.send(ctx, c, verbArgs{}, nil)
}

var stopVerb = registerVerb(verbSpec[ManagedPeer, noReply]{
	name:      "stop",
	isPassive: always,
	answer: func(_ ManagedPeer, r verbCall) (noReply, error) {
		r.stop()
		return nil, nil
	},
})

// Stop asks the daemon to end, like SIGTERM. It returns before the daemon has ended.
func (c *Client) Stop(ctx context.Context) error {
	return stopVerb.send(ctx, c, verbArgs{}, nil)
}
