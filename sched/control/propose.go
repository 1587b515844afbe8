package control

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

const (
	opTimeout         = 30 * time.Second       // time limit of an op or a query, if the client sets none
	cleanupTimeout    = 5 * time.Second        // time limit for cleaning up after a client that has gone
	proposeRetryDelay = 200 * time.Millisecond // between the tries of proposeUntilKnown
)

// stateClient adds time limits and retries to the connection to the daemon.
type stateClient struct {
	link.State
	logger *slog.Logger
}

// propose proposes op once, with the time limit opTimeout.
func (c stateClient) propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	return c.Propose(ctx, op)
}

// proposeUntilKnown proposes op again until its outcome is known. A repetition of op must be harmless.
func (c stateClient) proposeUntilKnown(ctx context.Context, op plane.Op) (plane.Result, error) {
	res, _, err := c.proposeRepeatedly(ctx, op)
	return res, err
}

// proposeRepeatedly is like proposeUntilKnown. pending reports whether a try with an unknown outcome may still reach
// the log.
func (c stateClient) proposeRepeatedly(ctx context.Context, op plane.Op) (res plane.Result, pending bool, err error) {
	for {
		res, err = c.Propose(ctx, op)
		if !outcomeUnknown(err) || ctx.Err() != nil {
			return res, pending || outcomeUnknown(err), err
		}
		pending = true
		clock.Sleep(ctx, proposeRetryDelay)
	}
}

// askFresh reads the current state of the cluster. It needs a quorum.
func (c stateClient) askFresh(ctx context.Context, ask plane.Ask) (plane.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	r, _, err := c.Ask(ctx, ask, true)
	return r, err
}

// findMember returns the name of the member with this name, ignoring case if there is no exact match.
func (c stateClient) findMember(ctx context.Context, op, name string) (string, error) {
	r, err := c.askFresh(ctx, plane.Ask{What: plane.AskWork})
	if err != nil {
		return "", err
	}

	var names, caseMatches []string
	for _, report := range r.Reports {
		if report.Peer == name {
			return name, nil
		}
		names = append(names, report.Peer)
		if strings.EqualFold(report.Peer, name) {
			caseMatches = append(caseMatches, report.Peer)
		}
	}

	if len(caseMatches) == 1 {
		return caseMatches[0], nil
	}
	return "", fault.Advise(fault.New(op, fault.NotExist, "no member is called %q: there are %s", name,
		strings.Join(names, ", ")), "dfsctl peer list")
}

// cleanUp proposes an op that cleans up after a client. A failure is only logged, because the client's grants and
// messages also expire by themselves.
func (c stateClient) cleanUp(op plane.Op) {
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if _, err := c.Propose(ctx, op); err != nil {
		c.logger.Warn("cannot clean up after a client: left to expire", "err", err)
	}
}

// outcomeUnknown reports whether an op that failed with err may still have been carried out.
func outcomeUnknown(err error) bool {
	return errors.Is(err, fault.Unreachable) || errors.Is(err, fault.Timeout)
}

// withClientTimeout limits ctx to the time that the client gives; 0 means no limit.
func withClientTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return context.WithTimeout(ctx, timeout)
	}
	return context.WithCancel(ctx)
}

// withTimeoutOrDefault is like withClientTimeout, but 0 means opTimeout.
func withTimeoutOrDefault(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout <= 0 {
		timeout = opTimeout
	}
	return context.WithTimeout(ctx, timeout)
}
