package admin

import (
	"context"
	"errors"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

// Conditions for Wait.
const (
	WaitReady   = "ready"
	WaitHealthy = "healthy"
	WaitDurable = "durable"
)

const waitPollInterval = 100 * time.Millisecond

var durableVerb = registerVerb(verbSpec[ReplicaHandler, bool]{
	name:   "durable",
	access: fileOwner,
	answer: withPath(ReplicaHandler.Durable),
})

func (c *Client) Durable(ctx context.Context, path string) (bool, error) {
	return durableVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var waitVerb = registerVerb(verbSpec[ManagedPeer, noReply]{
	name:   "wait",
	access: everybody,
	answer: func(_ ManagedPeer, r verbCall) (noReply, error) { return nil, r.wait(r.ctx, r.verbArgs) },
})

// Wait returns once the daemon is ready, the cluster is healthy, or path is durable. It returns fault.Timeout after
// timeout; 0 waits for ever.
func (c *Client) Wait(ctx context.Context, what, path string, timeout time.Duration) error {
	return waitVerb.send(ctx, c, verbArgs{Text: what, Path: Path(path), Timeout: timeout}, nil)
}

// wait returns when the condition in req is true. It checks every waitPollInterval. The conditions depend on many
// sources, and a delay of a tenth of a second is short enough for people and scripts.
func (c *controlServer) wait(ctx context.Context, req verbArgs) error {
	if req.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, req.Timeout)
		defer cancel()
	}

	tick := time.NewTicker(waitPollInterval)
	defer tick.Stop()
	for lastReason, lastAdvice := "", ""; ; {
		ok, reason, advice, err := c.checkCondition(ctx, req)
		if lastReason == "" || ctx.Err() == nil { // an interrupted try does not know the reason
			lastReason = reason
			lastAdvice = advice
		}

		if ok {
			return nil
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
		if !clock.Await(ctx, tick.C) {
			err := error(fault.New("wait "+req.Text, fault.Timeout, "%s", lastReason))
			if lastAdvice != "" {
				err = fault.Advise(err, "%s", lastAdvice)
			}
			return err
		}
	}
}

// checkCondition reports whether the condition in req is true. If not, why gives the reason. The result next is the
// command to run if the condition will not become true by itself.
func (c *controlServer) checkCondition(
	ctx context.Context, req verbArgs,
) (ok bool, why, next string, err error) {
	if req.Text == WaitDurable {
		h, err := handlerOf[ReplicaHandler](c.node)
		if err != nil {
			return false, "", "", err
		}
		if ok, err = h.Durable(ctx, string(req.Path)); errors.Is(err, fault.Busy) { // as just after a join
			return false, fault.Text(err), fault.NextStep(err), nil
		}
		why = string(req.Path) + " is not yet synced on the peers, machines and zones that its layout asks for"
		return ok, why, "dfsctl status; a peer or disk that is offline must come back, or be removed; " +
			"one that is behind needs time (--timeout 0); for a new layout, see dfsctl layout convert --help", err
	}

	status, err := c.status(ctx)
	switch {
	case err != nil:
		return false, err.Error(), "", err
	case req.Text == WaitReady:
		return status.Self.Ready, joinReason("the mount does not serve yet", status.Self.Reason), status.Self.Next, nil
	case req.Text == WaitHealthy:
		return status.Cluster.Health == Healthy,
			joinReason("the cluster is "+status.Cluster.Health, status.Cluster.Reason),
			status.Self.Next,
			nil
	}
	return false, "", "", fault.New("wait", fault.Invalid, "%q: wait for ready, healthy or durable PATH", req.Text)
}

func joinReason(a, b string) string {
	if a == "" {
		return b
	}
	return a + ": " + b
}
